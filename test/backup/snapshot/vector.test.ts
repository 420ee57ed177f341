/**
 * Reads a stored snapshot of format version 1, which every later release must open. Two daemons
 * saved it, with three keys and two versions of one file. Never regenerate it after a release.
 */
import { execFileSync } from 'node:child_process';
import { verify } from 'node:crypto';
import {
  cpSync,
  linkSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { privateKeyFromProtobuf } from '@libp2p/crypto/keys';
import type { Ed25519PrivateKey } from '@libp2p/interface';
import { bech32 } from '@scure/base';
import { Encrypter } from 'age-encryption';
import { unpackTar } from 'modern-tar';
import { afterAll, describe, expect, it, onTestFinished } from 'vitest';
import { decodeHostState } from '../../../src/backup/host-state.ts';
import { hostEntries } from '../../../src/backup/snapshot/contents.ts';
import { entryName } from '../../../src/backup/snapshot/files.ts';
import { ArchiveReader, ArchiveWriter, type Entry } from '../../../src/backup/snapshot/format.ts';
import { openSnapshot, readRestorable } from '../../../src/backup/snapshot/read.ts';
import { lostByReplacing } from '../../../src/backup/snapshot/restorable.ts';
import { storeSnapshot } from '../../../src/backup/snapshot/save.ts';
import type { PeerId } from '../../../src/base/brands.ts';
import { contentPin } from '../../../src/base/codec.ts';
import { createSigner } from '../../../src/base/envelope.ts';
import { assert } from '../../../src/base/errors.ts';
import { run } from '../../../src/cli/run.ts';
import { BlockDisk } from '../../../src/dht/blocks/block-disk.ts';
import { publicPem } from '../../../src/mpc/keys/public-formats.ts';
import { RecoveryKey } from '../../../src/mpc/protection/recovery-key.ts';
import { ageSealer } from '../../../src/mpc/protection/seal.ts';
import type { KeyInfo } from '../../../src/mpc/types.ts';
import { openStore } from '../../../src/storage/store.ts';
import { systemRandom } from '../../../src/system/system.ts';
import { x25519Suite } from '../../../src/threshold/suites/decryption.ts';
import { inProcess, type Ran } from '../../cli/harness.ts';
import { lacks } from '../../support/programs.ts';
import { quietLogger as log, testSigner } from '../../support/world.ts';
import { all } from '../contents.ts';

const home = mkdtempSync(join(tmpdir(), 'bzzz-snapshot-'));
afterAll(() => rmSync(home, { recursive: true }));
cpSync(join(import.meta.dirname, 'vectors'), home, { recursive: true });
const at = (name: string): string => join(home, name);
writeFileSync(at('wrong.key'), RecoveryKey.generate(systemRandom).toFile('n1'));

/** `@name` is a file in the test's directory. */
const bzzz = (line: string, input: Uint8Array | string = ''): Promise<Ran> =>
  inProcess(line.replaceAll('@', `${home}/`).split(' '), { home, input });

const original = readFileSync(at('lab.snap'));
const snapshot = await openSnapshot(at('lab.snap'));
const reader = new ArchiveReader(Readable.from([original]), 'lab.snap');
const head = await reader.head();
const entries = await all(reader.entries());
const manifest = (await unpackTar(new Uint8Array(original))).at(-2);
const outcome = JSON.parse(new TextDecoder().decode(manifest?.data));
const hostSeal = snapshot.hostSeals.get(head.savedBy);
assert(hostSeal !== undefined, 'n1 has a host seal');
const { identity } = await decodeHostState(
  await ageSealer.open(RecoveryKey.parse(readFileSync(at('n1.key'), 'utf8')), hostSeal.seal),
);
const saver = createSigner(privateKeyFromProtobuf(identity) as Ed25519PrivateKey);

/** Signs other entries as a complete snapshot, as a faulty host could. */
function signed(contents: readonly Entry[], signer = saver, files = outcome.files): Buffer {
  const writer = new ArchiveWriter({ ...head, savedBy: signer.peerId });
  const parts = [writer.start(), ...contents.map((entry) => writer.add(entry))];
  return Buffer.concat([...parts, writer.finish({ ...outcome, files }, signer).bytes]);
}
const without = (pattern: RegExp): Entry[] => entries.filter(({ name }) => !pattern.test(name));

function keyOf(name: string): KeyInfo {
  const found = [...snapshot.keys.values()].find(({ entry }) => entry.key.name === name);
  assert(found !== undefined, `the vector has key ${name}`);
  return found.entry.key;
}

describe('the stored snapshot', () => {
  it('is reproduced byte for byte from its entries', () => {
    expect(signed(entries).equals(original)).toBe(true);
  });

  it('is refused if its rows have a newer data format', async () => {
    const start = new ArchiveWriter({ ...head, dataFormat: 99 }).start();
    await expect(new ArchiveReader(Readable.from([start]), 'new.snap').head()).rejects.toThrow(
      'snapshot new.snap uses unsupported data format 99',
    );
  });

  it.skipIf(lacks('age') || lacks('tar'))('can be read with tar and age', () => {
    const listed = execFileSync('tar', ['-tf', at('lab.snap')], { encoding: 'utf8' });
    expect(listed.split('\n').slice(1, -3)).toEqual(entries.map(({ name }) => name));
    const { keyId } = keyOf('release');
    const input = execFileSync('tar', ['-xOf', at('lab.snap'), `keys/${keyId}/set-0/1.age`]);
    const json = execFileSync('age', ['-d', '-i', at('n1.key'), '-i', at('n2.key')], { input });
    expect(JSON.parse(json.toString())).toMatchObject({ keyId, index: 1 });
  });

  it('yields its files again, unless it was replaced', async () => {
    writeFileSync(at('copy.snap'), original);
    const copy = await openSnapshot(at('copy.snap'));
    expect(
      Buffer.concat((await all(copy.files())).map(({ bytes }) => bytes)).includes('first draft'),
    ).toBe(true);
    writeFileSync(at('copy.snap'), signed(without(/^network/)));
    await expect(all(copy.files())).rejects.toThrow('was replaced');
  });
});

describe('replacing a snapshot', () => {
  const lacksKey = signed(without(new RegExp(`^keys/${keyOf('release').keyId}`)));
  const store = (name: string, bytes: Buffer) =>
    storeSnapshot(at(name), Readable.from([bytes]), head);

  it('keeps each earlier file that restores more, even if it has a hard link', async () => {
    await store('nightly.snap', original);
    linkSync(at('nightly.snap'), at('hard-link.snap'));
    for (const name of ['nightly.snap.earlier', 'nightly.snap.earlier-2']) {
      expect((await store('nightly.snap', original)).earlier).toBeUndefined();
      expect(await store('nightly.snap', lacksKey)).toMatchObject({
        isComplete: true,
        file: at('nightly.snap'),
        earlier: { file: at(name), reasons: ['it restores key release, and the new one cannot'] },
      });
      expect(readFileSync(at(name)).equals(original)).toBe(true);
      expect(readFileSync(at('nightly.snap')).equals(lacksKey)).toBe(true);
    }
  });

  it('does not keep a file whose keys are damaged', async () => {
    writeFileSync(at('cut.snap'), original.subarray(0, 2_048));
    expect((await store('cut.snap', lacksKey)).earlier).toBeUndefined();
  });

  it('counts spare holders and host seals, but not retirements or other holders', async () => {
    const both = await readRestorable(at('lab.snap'));
    const { keyId } = keyOf('release');
    expect(both.keys.get(keyId)).toEqual({ name: 'release', threshold: 2, holders: 2 });
    const withQuorum = (threshold: number, holders: number) => ({
      ...both,
      keys: new Map([[keyId, { name: 'release', threshold, holders }]]),
    });
    const hosts = new Map([...both.hosts, ['third' as PeerId, 'office']]);
    expect(lostByReplacing({ ...withQuorum(2, 3), hosts }, both)).toEqual([
      'it restores key release with any 2 of 3 recovery keys, and the new one needs 2 of 2',
      'it has the host seal of office, which the new one lacks',
    ]);
    expect(lostByReplacing(withQuorum(2, 3), withQuorum(3, 3))).toHaveLength(1);
    expect(lostByReplacing(withQuorum(2, 3), withQuorum(3, 4))).toEqual([]);
    const retired = { ...both, keys: new Map(), retired: new Set([keyId]) };
    expect(lostByReplacing(withQuorum(2, 3), retired)).toEqual([]);
  });
});

describe('snapshot restore', () => {
  it('takes a piped key, shows the plan without a terminal, and restores with --yes', async () => {
    const line = 'snapshot restore @lab.snap --data-dir @piped -i - --hosts n1,n2';
    const key = readFileSync(at('n1.key'));
    const review = await bzzz(line, key);
    expect(review.code).toBe(2);
    expect(review.stderr).toMatch(
      /purged after the snapshot returns.*repeat the command with --yes/s,
    );
    const { code, stderr } = await bzzz(`${line} --yes ${head.clusterName}`, key);
    expect([code, stderr]).toEqual([0, expect.stringContaining('next: restore the other hosts')]);
    expect(stderr).not.toContain('delete the file');
  });

  it('says to delete a key file, although the host has no node yet', async () => {
    const { stderr } = await bzzz(
      'snapshot restore @lab.snap --data-dir @new -i @n1.key --hosts n1,n2',
    );
    expect(stderr).toMatch(/n1.key is a recovery key on a cluster host.*delete the file/);
  });

  it.each([
    ['-i @n1.key --recovery-list -', 'standard input lists no hosts'],
    ['-i - --recovery-list -', 'only one input can come from stdin'],
  ])('refuses %s with an empty list', async (options, message) => {
    const ran = await bzzz(`snapshot restore @lab.snap --data-dir @new ${options}`, '# none\n');
    expect(ran).toMatchObject({ code: 2, stderr: expect.stringContaining(message) });
  });
});

describe('the blocks of a restore', () => {
  const SIZE = 1_048_576;
  const blocks = [1, 2, 3, 4, 5].map((n) => new Uint8Array(SIZE).fill(n));
  const withBlocks = (all: readonly Uint8Array[]): Buffer =>
    signed(
      [...entries, ...all.map((bytes, n) => ({ name: entryName(n + 1, 'block'), bytes }))],
      saver,
      { ...outcome.files, bytes: outcome.files.bytes + all.length * SIZE },
    );
  const verified = withBlocks(blocks);

  /** Overwrites the file with `later` when the plan is shown, which is between the two passes. */
  async function restore(dir: string, later: Uint8Array) {
    writeFileSync(at('blocks.snap'), verified);
    let text = '';
    const write = (part: string | Uint8Array): void => {
      if (String(part).includes('age1')) writeFileSync(at('blocks.snap'), later);
      text += part;
    };
    const line = `snapshot restore ${at('blocks.snap')} --data-dir ${at(dir)} -i - --hosts n1,n2 --yes ${head.clusterName}`;
    const { code } = await run(line.split(' '), {
      out: { write },
      err: { write },
      stdin: Readable.from([readFileSync(at('n1.key'))]),
      env: { HOME: home, BZZZ_GROUP_SOCKET: 'off' },
    });
    return { code, text };
  }

  it('are stored under their own CIDs', async () => {
    const { code, text } = await restore('unchanged', verified);
    expect(code, text).toBe(0);
    const store = await openStore(at('unchanged/db'), 'existing');
    onTestFinished(() => store.close());
    const deps = { disk: store.root.sub('blocks'), files: store.blockFiles, log, onLost() {} };
    const disk = new BlockDisk(deps);
    await disk.open(() => true);
    for (const bytes of blocks) expect((await disk.read(contentPin(bytes)))?.[0]).toBe(bytes[0]);
  });

  it.each([
    ['replaced', withBlocks(blocks.toReversed())],
    ['modified', verified.with(2 * SIZE, 0)],
    ['truncated', withBlocks(blocks.toReversed()).subarray(0, 5 * SIZE)],
  ])('are discarded if the file is %s after its verification', async (change, later) => {
    const dir = `changed-${change[0]}`;
    const { code, text } = await restore(dir, later);
    expect(code).not.toBe(0);
    expect(text).toMatch(new RegExp(`(is|was) ${change}`));
    expect(readdirSync(at(dir))).toEqual([]);
  });
});

describe('snapshot verify', () => {
  it('lists the cluster, hosts, keys, files and recovery keys', async () => {
    const { code, stdout, stderr } = await bzzz('snapshot verify - -i @n2.key', original);
    expect([code, stderr]).toEqual([0, '']);
    for (const line of [
      head.clusterId,
      /files +1 \(2 versions/,
      '2 shares and the host seal of n2',
      new RegExp(`n1 .* proven +${hostSeal.recipient}`),
      /release .* ok +2 of n1, n2/,
      /old .* retired/,
    ]) {
      expect(stdout).toMatch(line);
    }
  });

  it('reports a modified byte in any block', async () => {
    for (let block = 1; block < original.length / 512; block++) {
      const offset = block * 512 + block;
      const { code, stderr } = await bzzz(
        'snapshot verify -',
        original.with(offset, ~original.readUInt8(offset)),
      );
      expect([code, stderr]).toEqual([2, expect.stringContaining('is damaged or was modified')]);
    }
  });

  const empty = new Uint8Array();
  it.each([
    ['too few seals', 5, without(/set-0/)],
    ['too few holders have a host seal', 5, without(/^hosts/)],
    ['expected 2 versions', 2, without(/^files/)],
    ['unexpected entry keys/', 2, without(/state/)],
    ['duplicate entry', 2, [...entries, ...entries]],
    [
      'differs from the original seal',
      2,
      entries.map((one) => (one.name.endsWith('/1.age') ? { ...one, bytes: empty } : one)),
    ],
  ])('reports "%s" despite a valid signature', async (text, code, contents) => {
    const ran = await bzzz('snapshot verify -', signed(contents));
    expect(ran).toMatchObject({ code, stderr: expect.stringContaining(text) });
  });

  it('rejects a signer that is not in the roster', async () => {
    const { stderr } = await bzzz('snapshot verify -', signed(entries, await testSigner('other')));
    expect(stderr).toContain('signer is not in its roster');
  });

  it('finds a wrong host seal by the receipts, or else by opening it', async () => {
    const { host, recipient } = hostSeal;
    const wrong = hostEntries({ host, recipient, seal: await ageSealer.seal(recipient, empty) });
    const disputed = signed([...without(new RegExp(host)), ...wrong]);
    expect((await bzzz('snapshot verify -', disputed)).stderr).toContain('not match the receipts');
    const unproven = signed([...without(/^keys|^hosts/), ...wrong]);
    expect((await bzzz('snapshot verify -', unproven)).code).toBe(0);
    expect((await bzzz('snapshot verify - -i @n1.key', unproven)).stderr).toContain(
      '1 invalid seal from n1',
    );
  });
});

describe('offline', () => {
  const from = '--from @lab.snap -i @n1.key -i @n2.key -';

  it('signs with a snapshot', async () => {
    const { bytes, stderr } = await bzzz(`offline sign release ${from} --out -`, 'hello');
    const pem = publicPem('ed25519', keyOf('release').groupKey);
    expect(verify(null, Buffer.from('hello'), pem, bytes), stderr).toBe(true);
  });

  it('decrypts with a snapshot', async () => {
    const age = new Encrypter();
    age.addRecipient(
      bech32.encodeFromBytes('age', x25519Suite.publicKeyBytes(keyOf('box').groupKey)),
    );
    expect((await bzzz(`offline decrypt box ${from}`, await age.encrypt('hello'))).stdout).toBe(
      'hello',
    );
  });
});

const SIGN = 'offline sign release - --from @lab.snap';
it.each([
  ['snapshot verify @lab.snap -i @wrong.key', 2, 'wrong.key does not open'],
  ['snapshot verify @n1.key', 2, 'not a bzzz snapshot'],
  ['snapshot verify @absent', 4, 'cannot read snapshot'],
  ['snapshot verify - -i -', 2, 'only one input'],
  ['snapshot save - --json', 2, 'both the snapshot and JSON'],
  [SIGN, 2, 'needs recovery keys'],
  [`${SIGN} -i -`, 2, 'only one input'],
  [`${SIGN} -i @n1.key -i @wrong.key`, 2, 'wrong.key does not open'],
  [`${SIGN} -i @n1.key -i @n1.key`, 5, 'add the recovery key (-i) or a backup of n2'],
  [`${SIGN} -i @n1.key -i @n2.key --out @lab.snap`, 8, 'which the command reads'],
  [`${SIGN} -i @n1.key -i @n2.key --out @n2.key`, 8, 'which the command reads'],
])('rejects `%s`', async (line, expected, text) => {
  const { code, stdout, stderr } = await bzzz(line, 'hello');
  expect([code, stdout + stderr]).toEqual([expected, expect.stringContaining(text)]);
});

it('refuses to write a snapshot to a terminal', async () => {
  let text = '';
  const out = { isTTY: true, write: (part: string | Uint8Array) => (text += part) };
  const env = { HOME: home, BZZZ_GROUP_SOCKET: 'off' };
  await run(['snapshot', 'save', '-'], { out, err: out, stdin: Readable.from([]), env });
  expect(text).toContain('refusing to write a snapshot to a terminal');
});
