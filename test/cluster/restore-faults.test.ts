/** Runs `restore` and `snapshot restore` with bad input, on a full disk, and killed at each step. */

import { createHash, randomBytes } from 'node:crypto';
import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statfsSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { fileSource } from '../../src/backup/file-io.ts';
import { hostEntries } from '../../src/backup/snapshot/contents.ts';
import { ArchiveReader, ArchiveWriter } from '../../src/backup/snapshot/format.ts';
import { openSnapshot } from '../../src/backup/snapshot/read.ts';
import { openHostSeal } from '../../src/backup/snapshot/restore-host.ts';
import type { PeerId } from '../../src/base/brands.ts';
import { encode } from '../../src/base/codec.ts';
import { createSigner } from '../../src/base/envelope.ts';
import { Keystore } from '../../src/mpc/keys/keystore.ts';
import { readRecoveryList } from '../../src/mpc/protection/protection.ts';
import { RecoveryKey } from '../../src/mpc/protection/recovery-key.ts';
import { ageSealer } from '../../src/mpc/protection/seal.ts';
import { loadGenesis } from '../../src/storage/cluster.ts';
import { dataDirPaths } from '../../src/storage/datadir.ts';
import { loadIdentity, loadPeerId } from '../../src/storage/identity.ts';
import { keySource } from '../../src/storage/shares.ts';
import { openStore } from '../../src/storage/store.ts';
import { systemRandom as random } from '../../src/system/system.ts';
import { backUp } from '../support/backups.ts';
import { bzzzPath, Cluster, projectRoot, run, type TestNode } from '../support/cluster.ts';
import { protect } from '../support/recovery.ts';
import { mountDisk, unmountDisk, whyNoDisk } from '../support/small-disk.ts';

let cluster: Cluster;
let a: TestNode;

const SNAPSHOT = 'snapshot restore lab.snap -i n1.key';
const BACKUP = 'restore n1.backup --passphrase-file pass';

const file = (name: string): string => join(cluster.home, name);
const emptyDir = (): string => mkdtempSync(file('data-'));

function usedDir(dir = emptyDir()): string {
  cpSync(a.dataDir, dir, { recursive: true });
  return dir;
}

const bzzz = (dir: string, line: string, env: NodeJS.ProcessEnv = {}) =>
  run(bzzzPath, line.split(' '), {
    cwd: cluster.home,
    env: { ...a.env, BZZZ_DATA_DIR: dir, ...env },
  });

const contentsOf = (dir: string): string[] =>
  readdirSync(dir, { recursive: true, encoding: 'utf8' }).map((name) => {
    const bytes = statSync(join(dir, name)).isFile() ? readFileSync(join(dir, name)) : '';
    return `${name} ${createHash('sha256').update(bytes).digest('hex')}`;
  });

async function expectRefused(dir: string, line: string, reason: RegExp): Promise<void> {
  const before = contentsOf(dir);
  const { code, stderr } = await bzzz(dir, line);
  expect(stderr).toMatch(reason);
  expect(code).toBeGreaterThan(0);
  expect(contentsOf(dir)).toEqual(before);
}

/** Checks that the identity, the genesis, the key file and the database belong together. */
async function expectWhole(dir: string): Promise<void> {
  const paths = dataDirPaths(dir);
  const [self, { clusterId }] = [(await loadPeerId(paths))!, (await loadGenesis(paths))!];
  const store = await openStore(paths.db, 'existing');
  try {
    const [kv, source] = [store.root.sub('shares'), keySource(paths, undefined, random)];
    const keystore = await Keystore.open({ kv, clusterId, self, random, source });
    expect(await keystore.share((await keystore.activeKeys())[0]!)).toBeDefined();
  } finally {
    await store.close();
  }
}

beforeAll(async () => {
  cluster = await Cluster.start(2);
  a = cluster.founder;
  await protect(cluster);
  await a.post('/v1/keys', { name: 'release', suite: 'ed25519', threshold: 2, parties: 2 });
  writeFileSync(file('large'), randomBytes(500_000));
  await a.json(['put', 'notes/large', '--file', file('large')]);
  writeFileSync(file('pass'), 'a long enough passphrase', { mode: 0o600 });
  await a.json(['snapshot', 'save', file('lab.snap')]);
  await backUp(a, file('n1.backup'), file('pass'));
  expect((await bzzz(a.dataDir, `${SNAPSHOT} --force`)).stderr).toMatch(/locked by another/);
  await Promise.all(cluster.nodes.map((node) => node.kill('SIGTERM')));
  for (const name of readdirSync(a.dataDir))
    if (name.endsWith('.sock')) rmSync(join(a.dataDir, name));

  for (const name of ['lab.snap', 'n1.backup']) {
    const bytes = readFileSync(file(name));
    const middle = bytes.length >> 1;
    writeFileSync(file(`short-${name}`), bytes.subarray(0, middle));
    writeFileSync(file(`flipped-${name}`), bytes.with(middle, bytes[middle]! ^ 1));
  }
  writeFileSync(file('other.key'), RecoveryKey.generate(random).toFile('n1'), { mode: 0o600 });
});
afterAll(() => cluster?.stop());

describe('changes nothing, even with --force,', () => {
  it.concurrent.each([
    ['snapshot restore short-lab.snap -i n1.key', /damaged|truncated/],
    ['snapshot restore flipped-lab.snap -i n1.key', /damaged/],
    ['snapshot restore lab.snap -i other.key', /other.key does not open/],
    ['snapshot restore lab.snap -i n2.key', /belongs to another host/],
    [`${SNAPSHOT} --hosts n2 --yes lab`, /n1, which is not in --hosts/],
    [`${SNAPSHOT} --hosts n1,n9 --yes lab`, /"n9" not found/],
    [`${SNAPSHOT} --hosts n1,n2`, /recover key release[\s\S]*2 of n1, n2[\s\S]*--yes lab/],
    ['restore short-n1.backup --passphrase-file pass', /error.*backup/],
    ['restore flipped-n1.backup --passphrase-file pass', /error.*backup/],
  ])('for %s', (line, reason) => expectRefused(usedDir(), `${line} --force`, reason));

  it('in the directory of another cluster with the same name', async () => {
    const dir = emptyDir();
    await bzzz(dir, 'init --cluster lab');
    await expectRefused(dir, `${SNAPSHOT} --force`, /belongs to another cluster/);
  });

  it.skipIf(whyNoDisk()).each([
    [SNAPSHOT, 0],
    [SNAPSHOT, 200_000],
    [BACKUP, 32_768],
  ])('for %s with %i bytes free', async (line, free) => {
    const disk = emptyDir();
    mountDisk(disk, 'size=8m');
    try {
      mkdirSync(join(disk, 'data'), { mode: 0o700 });
      const dir = usedDir(join(disk, 'data'));
      const { bavail, bsize } = statfsSync(disk);
      writeFileSync(join(disk, 'filler'), new Uint8Array(bavail * bsize - free));
      await expectRefused(dir, `${line} --force`, /not enough disk space/);
    } finally {
      unmountDisk(disk);
    }
  });
});

it('refuses a forged host seal, unless the owner supplies the recovery list', async () => {
  const host = a.peerId as PeerId;
  const key = RecoveryKey.parse(readFileSync(file('n1.key'), 'utf8'));
  const { peerId: _, ...state } = await openHostSeal(await openSnapshot(file('lab.snap')), host, [
    key,
  ]);
  const { passKey } = RecoveryKey.generate(random);
  const genuine = readRecoveryList(state.recoveryList);
  const list = genuine.map((one) => (one.peerId === host ? one : { ...one, passKey }));
  const plain = encode({ v: 1, ...state, recoveryList: [['list', encode(list)]] });
  const { recipient } = key;
  const forged = hostEntries({ host, recipient, seal: await ageSealer.seal(recipient, plain) });

  await using reader = new ArchiveReader(fileSource(file('lab.snap'))(), 'lab.snap');
  const writer = new ArchiveWriter(await reader.head());
  const parts = [writer.start()];
  for await (const entry of reader.entries())
    parts.push(writer.add(forged.find(({ name }) => name === entry.name) ?? entry));
  const { problems, warnings, keys, files } = await reader.manifest();
  const signer = createSigner((await loadIdentity(dataDirPaths(a.dataDir)))!);
  parts.push(writer.finish({ problems, warnings, keys, files }, signer).bytes);
  writeFileSync(file('forged.snap'), Buffer.concat(parts));

  const [dir, line] = [emptyDir(), 'snapshot restore forged.snap -i n1.key'];
  await expectRefused(dir, line, /cannot trust the recovery list[\s\S]*--recovery-list/);
  expect((await bzzz(dir, `${line} --recovery-list hosts.txt`)).stderr).toContain('may be forged');
  await expectWhole(dir);
  const store = await openStore(dataDirPaths(dir).db, 'existing');
  const stored = await store.root.sub('recovery').get('list');
  await store.close();
  expect(new Set(readRecoveryList([['list', stored!]]))).toEqual(new Set(genuine));
});

it.concurrent.each([`${SNAPSHOT} --hosts n1,n2 --yes lab --force`, BACKUP])(
  '%s can be repeated after a kill at any step',
  async (line) => {
    const NODE_OPTIONS = `--import=${join(projectRoot, 'test/support/kill-at-rename.mjs')}`;
    const isForced = line.endsWith('--force');
    // The even steps follow each rename.
    for (let step = 2; ; step += 2) {
      const dir = isForced ? usedDir() : emptyDir();
      const { code } = await bzzz(dir, line, { NODE_OPTIONS, TEST_KILL_AT: String(step) });
      if (code !== null) return expect([code, step > 10]).toEqual([0, true]);
      // A daemon would start on any directory that has an identity.
      if (existsSync(dataDirPaths(dir).identityKey)) await expectWhole(dir);
      expect(await bzzz(dir, line), `step ${step}`).toMatchObject({ code: 0 });
      await expectWhole(dir);
      expect(readdirSync(dir).filter((name) => name.startsWith('restore.'))).toEqual([]);
      if (!isForced) continue;
      await expectWhole(join(dir, 'replaced-1'));
      expect(readFileSync(join(dir, 'replaced-1/share.key'))).toEqual(
        readFileSync(join(a.dataDir, 'share.key')),
      );
    }
  },
  600_000,
);
