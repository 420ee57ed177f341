/** `backup verify` and `offline`, on backups of an in-process cluster at several points in time. */
import { createPublicKey, hash, randomBytes, verify } from 'node:crypto';
import { once } from 'node:events';
import {
  linkSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { ed25519 } from '@noble/curves/ed25519.js';
import { schnorr } from '@noble/curves/secp256k1.js';
import { bech32 } from '@scure/base';
import { Encrypter, generateX25519Identity, identityToRecipient } from 'age-encryption';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import type { BackupItem } from '../../../src/backup/contents.ts';
import { encode } from '../../../src/base/codec.ts';
import { derivePublicKey } from '../../../src/client/wallets/addresses.ts';
import { encodeParts } from '../../../src/mpc/certificate/encoding.ts';
import type { KeyEntry } from '../../../src/mpc/keys/key-entry.ts';
import { putEntry } from '../../../src/mpc/keys/key-rows.ts';
import { publicPem } from '../../../src/mpc/keys/public-formats.ts';
import type { KeyInfo } from '../../../src/mpc/types.ts';
import { createGenesis } from '../../../src/roster/genesis.ts';
import { systemRandom } from '../../../src/system/system.ts';
import { encrypt } from '../../../src/threshold/decrypt/tdh2.ts';
import { deriveKey } from '../../../src/threshold/derivation/derive.ts';
import { Secret } from '../../../src/threshold/secret.ts';
import { FROST_SUITES, SUITES } from '../../../src/threshold/suite-names.ts';
import { verifyEcdsa } from '../../../src/threshold/suites/ecdsa.ts';
import { frostSuiteOf, suiteOf } from '../../../src/threshold/suites/index.ts';
import { head, passphrase } from '../../backup/contents.ts';
import { forever, TestCluster, until } from '../../mpc/service/cluster.ts';
import { backupItems, encryptBackup } from '../../support/backups.ts';
import { memoryKeyValue } from '../../support/world.ts';
import { inProcess, type Ran, start } from '../harness.ts';

const home = mkdtempSync(join(tmpdir(), 'bzzz-offline-'));
const at = (name: string): string => join(home, name);
const write = (name: string, bytes: string | Uint8Array): void =>
  writeFileSync(at(name), bytes, { mode: 0o600 });
const unfinished = (): string[] => readdirSync(home).filter((name) => /\.(part|lock)$/.test(name));

/** In a command line, `@name` is a file in the test's directory. */
const argsOf = (line: string): string[] =>
  line.split(' ').map((word) => word.replace(/^@/, `${home}/`));
async function run(line: string, input: Uint8Array | string = ''): Promise<Ran> {
  const ran = await inProcess(argsOf(line), { home, input });
  return { ...ran, stderr: ran.stderr.replaceAll(`${home}/`, '') };
}
const from = (...files: readonly string[]): string =>
  `${files.map((file) => `--from @${file}`).join(' ')} --passphrase-file @pass`;
const AB = from('a0', 'b0');

async function check(files: string) {
  const { code, stdout, stderr } = await run(
    `backup verify ${files} --passphrase-file @pass --json`,
  );
  const report = JSON.parse(stdout);
  const key = (name: string) => report.keys.find((one: KeyInfo) => one.name === name);
  expect(report.valid, stderr).toBe(code === 0);
  return { code, stderr, key };
}

let cluster: TestCluster;
const keyOf = (name: string): KeyInfo => cluster.node(0).deps.keyring.get(name).key;

async function backupOf(host: number) {
  const { disk, deps, peerId, clock } = cluster.node(host);
  const salt = new Uint8Array(16);
  const genesis = createGenesis({ name: 'lab', salt, founder: peerId, founderName: `h${host}` });
  const { clusterId, clusterName } = cluster.roster();
  const own = { createdAtMs: clock.wallMs(), self: peerId, genesis: genesis.bytes };
  const items = await backupItems(memoryKeyValue(disk), deps.keystore);
  return { head: { ...head(), ...own, clusterId, clusterName }, items };
}

/** The active shares and current states in each file, whether or not its host had erased the others. */
const contents = new Map<string, readonly BackupItem[]>();
const sharesIn = (file: string) => (contents.get(file) ?? []).filter((item) => 'share' in item);
const rowsIn = (file: string) => (contents.get(file) ?? []).filter((item) => 'table' in item);
const isCurrent = (item: BackupItem): boolean =>
  'share' in item ? item.share.state === 'active' : !item.row[0].startsWith('o/');

/** Host 1 writes format version 2, and the others version 1. */
async function save(file: string, host: number, given?: readonly BackupItem[], words = passphrase) {
  const { head, items } = await backupOf(host);
  const saved = given ?? items.filter(isCurrent);
  contents.set(file, saved);
  write(file, await encryptBackup(head, saved, words, host === 1 ? 2 : 1));
}

beforeAll(async () => {
  cluster = await TestCluster.start(3);
  const { party } = cluster.node(0);
  const everywhere = (name: string, wanted: object): Promise<void> =>
    vi.waitFor(() => {
      for (const node of cluster.nodes) expect(node.party.key(name)).toMatchObject(wanted);
    }, 60_000);
  const participants = cluster.nodes.map(({ peerId }) => peerId);
  for (const suite of SUITES) {
    const threshold = suite === 'ecdsa-p256' ? 3 : 2;
    await party.createKey({ name: suite, suite, threshold, participants }, forever());
    await everywhere(suite, { status: 'active' });
  }
  write('pass', passphrase);
  await Promise.all([save('a0', 0), save('b0', 1), save('c0', 2)]);
  for (const epoch of [1, 2]) {
    await party.changeKey({ key: 'ed25519' }, forever());
    await everywhere('ed25519', { epoch, status: 'active' });
    await Promise.all([save(`a${epoch}`, 0), save(`b${epoch}`, 1)]);
  }
  await party.changeRules({ key: 'p256', limits: { perMinute: 1_000 } }, forever());
  await party.retireKey({ key: 'ecdsa-p256', wipe: true });
  await everywhere('ecdsa-p256', { status: 'retired' });
  await save('a3', 0);
}, 120_000);
afterAll(async () => {
  await cluster.stop();
  rmSync(home, { recursive: true });
});

async function expectSigns(
  suite: string,
  sources: string,
  message = randomBytes(32),
): Promise<Ran> {
  const ran = await run(`offline sign ${suite} ${sources} - --out -`, message);
  expect(frostSuiteOf(suite).verify(keyOf(suite).groupKey, message, ran.bytes), ran.stderr).toBe(
    true,
  );
  return ran;
}

describe('backup verify', () => {
  it('passes only if every key has a threshold of shares', async () => {
    expect(await check('@a0 @b0 @c0')).toMatchObject({ code: 0, stderr: '' });
    const { code, key, stderr } = await check('@a0 @b0');
    const missing = [cluster.node(2).peerId];
    expect(key('ecdsa-p256')).toMatchObject({
      status: 'insufficient',
      found: 2,
      needed: 3,
      missing,
    });
    expect(stderr).toContain('too few shares of key ecdsa-p256');
    expect([code, (await check('@a0 @b0 --key tdh2,x25519')).code]).toEqual([5, 0]);
  });

  it('counts a share once', async () => {
    const { key, stderr } = await check('@a0 @a0 @a1');
    expect(key('tdh2')).toMatchObject({ status: 'insufficient', found: 1 });
    expect(stderr).toContain('a0, a0 and a1 are from the same host, h0');
  });

  it('names the epoch of each file if they are mixed', async () => {
    const signed = await run(`offline sign ed25519 ${from('a1', 'b0')} --message hi`);
    for (const { code, stderr } of [await check('@a1 @b0'), signed]) {
      expect(stderr).toContain('a1 (h0) has a share of epoch 1; b0 (h1) has a share of epoch 0');
      expect(stderr).toMatch(/add a backup of .*h1.* from epoch 1, or .* another epoch/);
      expect(code).toBe(5);
    }
  });

  it.each(['sign ed25519 --from @a0 @b0', 'decrypt x25519 - --from @a0 @b0 @a1'])(
    'asks for --from before each backup in offline %s',
    async (line) => {
      const { code, stderr } = await run(`offline ${line}`);
      expect(stderr).toMatch(/unexpected argument b0[\s\S]*--from before each backup/);
      expect(code).toBe(2);
    },
  );

  it('needs no shares of a retired key, and warns about outdated rules', async () => {
    const { code, key, stderr } = await check('@b2 @a3');
    expect([code, key('ecdsa-p256')]).toMatchObject([0, { status: 'retired', found: 1 }]);
    expect(stderr).toContain('key p256: b2 has other rules');
    expect(stderr).toContain('key ecdsa-p256: b2 was made before the retirement');
  });

  it('does not count a wrong share', async () => {
    const signingShare = new Secret(new Uint8Array(32).fill(1));
    const wrong = sharesIn('a0').map(({ share }) => ({ share: { ...share, signingShare } }));
    await save('wrong', 0, [...rowsIn('a0'), ...wrong]);
    const { key, stderr } = await check('@wrong @b0');
    expect(SUITES.map((suite) => key(suite).found)).toEqual(SUITES.map(() => 1));
    expect(stderr).toContain('in wrong matches no certificate');
  });

  it('fails if a certificate has a wrong signature', async () => {
    const { key, linkBytes: bytes } = cluster.node(0).deps.keyring.get('p256');
    const forged = bytes.with(-5, (bytes.at(-5) ?? 0) ^ 1);
    const row = { v: 1, certificate: forged, createdAtMs: null, sinceMs: 0, retirement: null };
    await save('forged', 0, [{ table: 'keys', row: [`c/${key.keyId}`, encode(row)] }]);
    const { code, stderr } = await check('@forged');
    expect(stderr).toContain(`no file has a valid certificate of key ${key.keyId}`);
    expect(code).toBe(1);
  });

  const entryOf = (name: string): KeyEntry => cluster.node(0).deps.keyring.get(name);
  /** The row of a key's state, with parts that a faulty holder has replaced. */
  const crafted = (entry: KeyEntry, parts: Partial<KeyEntry['state']>): BackupItem[] =>
    putEntry({
      ...entry,
      isPortable: false,
      certificate: encodeParts({ ...entry.state, ...parts }),
    }).flatMap((op) => (op.type === 'put' ? [{ table: 'keys', row: [op.key, op.value] }] : []));

  it('refuses a name that two keys have, whichever the hosts received first', async () => {
    const other = await TestCluster.start(2);
    onTestFinished(() => other.stop());
    const { party, deps } = other.node(1);
    const participants = other.nodes.map(({ peerId }) => peerId);
    await party.createKey(
      { name: 'p256', suite: 'ed25519', threshold: 2, participants },
      forever(),
    );
    const twin = { ...deps.keyring.get('p256'), isShadowed: true };
    await save('twin', 0, crafted(twin, {}));
    const sources = from('a0', 'b0', 'twin');
    const signed = await run(`offline sign p256 ${sources} --message hello`);
    expect(signed).toMatchObject({ stdout: '', stderr: expect.stringContaining(twin.key.keyId) });
    expect(signed.stderr).toContain('2 keys are named p256');
    const verify = (key: string) =>
      run(`backup verify @a0 @b0 @twin --passphrase-file @pass --key ${key}`);
    expect((await verify('p256')).stderr).toContain('2 keys are named p256');
    expect((await verify(keyOf('p256').keyId)).stdout).toContain('p256');
    const byId = await run(`offline sign ${keyOf('p256').keyId} ${sources} --message hello`);
    expect(byId.code, byId.stderr).toBe(0);
  });

  it('does not count the shares of another key under a crafted certificate', async () => {
    const [real, other] = [entryOf('x25519'), entryOf('ed25519')];
    const shares = [...sharesIn('a2'), ...sharesIn('b2')]
      .filter(({ share }) => share.id === other.key.keyId)
      .map(({ share }) => ({ share: { ...share, id: real.key.keyId } }));
    const links = [...real.state.links, ...other.state.links.slice(-1)];
    await save('spliced', 0, [...crafted(real, { links }), ...shares]);
    const { code, key, stderr } = await check('@spliced @b0 --key x25519');
    expect([code, key('x25519').status]).toEqual([5, 'insufficient']);
    expect(stderr).toContain('the certificate in spliced is invalid');
  });

  it('does not skip a key because of a crafted retirement', async () => {
    const { changes } = entryOf('ecdsa-p256').state;
    await save('claimed', 0, crafted(entryOf('tdh2'), { changes }));
    const { code, key, stderr } = await check('@claimed @b0 --key tdh2');
    expect([code, key('tdh2').status]).toEqual([5, 'insufficient']);
    expect(stderr).toContain('claimed records a retirement');
  });

  it('takes one passphrase file for each backup, in any encoding', async () => {
    await save('other', 0, contents.get('a0'), Buffer.from('fünf andere Wörter'));
    write('utf16', Buffer.from('\ufefffünf andere Wörter\r\n', 'utf16le'));
    expect((await check('@other @b0 --key tdh2 --passphrase-file @utf16')).code).toBe(0);
  });

  it.each([
    ['@a0 --passphrase-file @text', /decrypt backup a0\nwhy: the passphrase in text is wrong/],
    ['@cut1 --passphrase-file @pass', /backup cut1 is truncated/],
    ['@cut2 --passphrase-file @pass', /backup cut2\nwhy: .* truncated/],
    ['@a0 @text', /text is not a bzzz backup/],
    ['@a0 @empty', /empty is not a bzzz backup\nwhy: the file is empty/],
    ['@a0 @.', /\. is not a regular file/],
    ['@a0 @none', /none not found/],
    ['@a0', /a passphrase is required for a0/],
    ['@a0 --passphrase-file @pass --passphrase-file @pass', /2 passphrase files for 1 backup/],
    ['@a0 --passphrase-file @pass --key ed', /key "ed" not found in a0/],
  ])('explains what is wrong with %s', async (args, error) => {
    write('text', 'some other text');
    write('empty', '');
    write('cut1', readFileSync(at('a0')).subarray(0, 5_000));
    write('cut2', readFileSync(at('b0')).subarray(0, 5_000));
    const { code, stderr } = await run(`backup verify ${args}`);
    expect(stderr).toMatch(error);
    expect(code).not.toBe(0);
  });
});

describe('shares that are not in use', () => {
  const asPending = (file: string): BackupItem[] =>
    sharesIn(file).map(({ share }) => ({
      share: {
        ...share,
        state: 'pending',
        id: randomBytes(32).toString('hex'),
        attached: encode({ keyId: share.id }),
      },
    }));

  it('count if they are retained, with a link that only a former state has', async () => {
    const former = rowsIn('a1')
      .filter(({ row }) => row[0] === `h/${keyOf('ed25519').keyId}`)
      .map(({ table, row }) => ({
        table,
        row: [`o${row[0].slice(1)}/${'0'.repeat(64)}`, row[1]] as const,
      }));
    await save('retained', 0, [...rowsIn('a2'), ...former, ...sharesIn('a2'), ...asPending('a1')]);
    await save('stale', 1, [...rowsIn('b2'), ...sharesIn('b1')]);
    const { code, key } = await check('@retained @stale --key ed25519');
    expect([code, key('ed25519')]).toMatchObject([
      0,
      { status: 'earlier', epoch: 1, newestEpoch: 2 },
    ]);
    await expectSigns('ed25519', from('retained', 'stale'));
  });

  it('count if they are pending, with a link that only another file has', async () => {
    await save('pending', 0, [...rowsIn('a0'), ...sharesIn('a0'), ...asPending('a1')]);
    expect((await check('@pending @b1')).key('ed25519')).toMatchObject({ status: 'ok', epoch: 1 });
  });

  it('sign even if no file has their link, unless they do not belong together', async () => {
    await save('stale-a', 0, [...rowsIn('a2'), ...sharesIn('a1')]);
    await save('stale-b', 1, [...rowsIn('b2'), ...sharesIn('b1')]);
    await expectSigns('ed25519', from('stale-a', 'stale-b'));
    const unrelated = sharesIn('b0').map(({ share }) => ({ share: { ...share, epoch: 1 } }));
    await save('unrelated', 1, unrelated);
    expect((await run(`offline sign ed25519 ${from('stale-a', 'unrelated')} --hex 00`)).code).toBe(
      5,
    );
  });
});

describe('offline sign', () => {
  it.each(FROST_SUITES)('signs 2 MB with %s, and warns', async (suite) => {
    const { stderr } = await expectSigns(suite, AB, randomBytes(2_000_000));
    expect(stderr).toMatch(/enough shares to compute the private key.*\n.*rules .* not applied/);
  });

  it('signs a digest with a derived key that is named by its ID', async () => {
    const key = keyOf('ecdsa-secp256k1');
    const digest = randomBytes(32);
    const ran = await run(
      `offline sign ${key.keyId} ${AB} - --hash none --path m/0/7 --json`,
      digest,
    );
    const result = JSON.parse(ran.stdout);
    const { publicKey } = deriveKey(key, [0, 7]);
    const signature = Buffer.from(result.signature, 'hex');
    expect(result.publicKey).toBe(Buffer.from(publicKey).toString('hex'));
    expect(verifyEcdsa('ecdsa-secp256k1', publicKey, 'none', digest, signature)).toBe(true);
  });

  it.each([
    ['taproot', 'secp256k1-tr', AB, schnorr],
    ['solana', 'ed25519', AB, ed25519],
    ['solana', 'ed25519', from('a2', 'b2'), ed25519],
  ] as const)('signs for a derived %s address (%#)', async (chain, suite, sources, curve) => {
    const path = 'm/0/7';
    const message = randomBytes(32);
    const ran = await run(`offline sign ${suite} ${sources} - --path ${path} --json`, message);
    const result = JSON.parse(ran.stdout);
    const { publicKey } = derivePublicKey(chain, cluster.node(0).party.key(suite), path);
    expect(result).toMatchObject({ path, publicKey: Buffer.from(publicKey).toString('hex') });
    expect(curve.verify(Buffer.from(result.signature, 'hex'), message, publicKey)).toBe(true);
  });

  it.each([
    ['p256', 'raw', 'do not support derivation paths'],
    ['ed25519', 'ssh', '--path cannot be used with --format ssh'],
  ])('refuses a path for %s in %s format', async (suite, format, problem) => {
    const ran = await run(`offline sign ${suite} ${AB} --hex 00 --path m/0 --format ${format}`);
    expect(ran.stderr).toContain(problem);
  });

  it('refuses to sign hex as text for Ethereum, and reads the hex with `--hex -`', async () => {
    const line = `offline sign ${keyOf('ecdsa-secp256k1').keyId} ${AB} --hash keccak256 --json`;
    const hex = Buffer.from('0x6869\r\n');
    const asText = await run(`${line} -`, hex);
    expect(JSON.parse(asText.stdout).error.message).toContain('the hex text');
    expect(await run(`${line} --verbatim -`, hex)).toMatchObject({ code: 0 });
    const result = JSON.parse((await run(`${line} --hex -`, hex)).stdout);
    expect(result.messageHash).toBe(hash('sha256', 'hi'));
    expect(await run(`${line} --hex -`, Buffer.alloc(0))).toMatchObject({ code: 2 });
  });

  it('signs a token with three shares of a retired key', async () => {
    const sources = from('a3', 'a0', 'b0', 'c0');
    const ran = await run(`offline sign ecdsa-p256 ${sources} --format jws --ttl 5m --message {}`);
    const [header, claims, signature = ''] = ran.stdout.trim().split('.');
    const key = createPublicKey(publicPem('ecdsa-p256', keyOf('ecdsa-p256').groupKey));
    const raw = Buffer.from(signature, 'base64url');
    expect(
      verify('sha256', Buffer.from(`${header}.${claims}`), { key, dsaEncoding: 'ieee-p1363' }, raw),
    ).toBe(true);
    expect(ran.stderr).toContain('is retired');
  });

  it.each([
    ['ssh', 'sig'],
    ['minisign', 'minisig'],
  ])('writes a %s signature next to the file', async (format, suffix) => {
    write('app', 'a release');
    write('pem', publicPem('ed25519', keyOf('ed25519').groupKey));
    await run(`offline sign ed25519 ${AB} --file @app --format ${format}`);
    const ran = await run(`verify --key @pem --file @app --signature-file @app.${suffix}`);
    expect(ran.code, ran.stdout + ran.stderr).toBe(0);
  });

  it('refuses a decryption key', async () => {
    expect((await run(`offline sign tdh2 ${AB} --hex 00`)).stderr).toContain(
      'key tdh2 cannot sign',
    );
  });
});

describe('offline decrypt', () => {
  const DECRYPT = `offline decrypt x25519 ${AB}`;
  async function ageFile(plain: Uint8Array, isForKey = true): Promise<Uint8Array> {
    const encrypter = new Encrypter();
    encrypter.addRecipient(await identityToRecipient(await generateX25519Identity()));
    const publicKey = suiteOf('x25519').publicKeyBytes(keyOf('x25519').groupKey);
    if (isForKey) encrypter.addRecipient(bech32.encodeFromBytes('age', publicKey));
    return encrypter.encrypt(plain);
  }

  it('replaces the output with a private file, if any recipient is the key', async () => {
    const plain = randomBytes(200_000);
    writeFileSync(at('plain'), 'old', { mode: 0o644 });
    expect((await run(`${DECRYPT} - --out @plain`, await ageFile(plain))).code).toBe(0);
    expect(readFileSync(at('plain')).equals(plain)).toBe(true);
    expect(statSync(at('plain')).mode & 0o777).toBe(0o600);
    const foreign = await run(`${DECRYPT} -`, await ageFile(plain, false));
    expect(foreign.stderr).toContain('stdin is not encrypted to key x25519');
  });

  it('releases no plaintext of a truncated file', async () => {
    const file = await ageFile(new Uint8Array(17_000_000));
    write('cut.age', file.subarray(0, -1));
    write('kept', 'old');
    for (const args of ['--file @cut.age --out @kept', '--file @cut.age', '-']) {
      const { code, bytes, stderr } = await run(`${DECRYPT} ${args}`, file.subarray(0, 300_000));
      expect([code, bytes.length], args).toEqual([2, 0]);
      expect(stderr).toContain('truncated');
    }
    expect([readFileSync(at('kept'), 'utf8'), unfinished()]).toEqual(['old', []]);
  });

  it('removes its partial output when it is interrupted', async () => {
    const file = await ageFile(new Uint8Array(2_000_000));
    const child = start(argsOf(`${DECRYPT} - --out @never`), { home });
    onTestFinished(() => void child.kill('SIGKILL'));
    await new Promise((written) => child.stdin?.write(file.subarray(0, -1), written));
    await until('the output is open', () => unfinished().length > 0);
    child.kill('SIGINT');
    await once(child, 'exit');
    expect(unfinished()).toEqual([]);
    expect(readdirSync(home)).not.toContain('never');
  });

  it('never overwrites a backup or an input', async () => {
    write('in.age', await ageFile(randomBytes(9)));
    linkSync(at('in.age'), at('link'));
    for (const out of ['a0', 'b0', 'c0', 'pass', 'link']) {
      for (const command of [DECRYPT, `offline sign ed25519 ${AB}`]) {
        const { stderr } = await run(`${command} --file @in.age --out @${out}`);
        expect(stderr).toContain(`refusing to overwrite ${out}`);
      }
    }
  });

  it("checks a ciphertext's associated data and label", async () => {
    const message = {
      label: 'db',
      plaintext: Buffer.from('hi'),
      associatedData: Buffer.from('row'),
    };
    const ciphertext = encrypt(keyOf('tdh2').groupKey, message, systemRandom);
    const decrypt = (args: string) => run(`offline decrypt tdh2 ${AB} - ${args}`, ciphertext);
    expect((await decrypt('--associated-data cm93')).stdout).toBe('hi');
    expect((await decrypt('--label db')).stderr).toContain('associated data is missing or wrong');
    expect((await decrypt('--label web')).stderr).toContain('its label is "db"');
  });
});
