/** Encryption at rest of identity.key and http.key, and `bzzz key passphrase --identity`. */
import { cp, mkdir, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { loadTlsIdentity } from '../../src/auth/listener/tls-identity.ts';
import type { KeyId } from '../../src/base/brands.ts';
import { loadGenesis } from '../../src/storage/cluster.ts';
import { type DataDirPaths, prepareDataDir } from '../../src/storage/datadir.ts';
import { beginRun } from '../../src/storage/format.ts';
import { plainHostKeys } from '../../src/storage/host-keys.ts';
import { loadIdentity, peerIdOf } from '../../src/storage/identity.ts';
import { keySource, openShares } from '../../src/storage/shares.ts';
import { openStore } from '../../src/storage/store.ts';
import { systemRandom as random } from '../../src/system/system.ts';
import { Secret } from '../../src/threshold/secret.ts';
import { inProcess } from '../cli/harness.ts';
import { bzzzPath, projectRoot, run } from '../support/cluster.ts';
import { hostKeyFinder } from '../support/host-keys.ts';
import { quietLogger } from '../support/world.ts';

const keyId = '01'.repeat(32) as KeyId;
const BOTH = ['http.key', 'identity.key'];
const INIT = ['init', '--cluster', 'lab'];

let home: string;
let paths: DataDirPaths;
const file = (name: string): string => join(home, name);
beforeEach(async () => {
  home = await mkdtemp(join(tmpdir(), 'bzzz-host-keys-'));
  paths = await prepareDataDir(file('data'));
  for (const name of ['old', 'new']) await writeFile(file(name), `${name} words`, { mode: 0o600 });
});
afterEach(() => rm(home, { recursive: true, force: true }));

const envFor = (passphrase?: string) => ({
  BZZZ_DATA_DIR: paths.dir,
  ...(passphrase === undefined ? {} : { BZZZ_KEY_PASSPHRASE_FILE: file(passphrase) }),
});
const cli = (args: string[], passphrase?: string) =>
  inProcess(args, { home, env: envFor(passphrase) });
async function succeed(args: string[], passphrase?: string) {
  const ran = await cli(args, passphrase);
  expect(ran.code, ran.stderr).toBe(0);
  return ran;
}
const encryptWith = (name: string) => ['key', 'passphrase', '--file', file(name), '--identity'];

/** Opens all secrets as the daemon does. The first run also stores a share. */
async function start(passphrase?: string) {
  const source = keySource(paths, passphrase && file(passphrase), random);
  const self = peerIdOf((await loadIdentity(paths, source))!);
  const { pin } = await loadTlsIdentity({ dataDir: paths.dir, source });
  const { clusterId } = (await loadGenesis(paths))!;
  const store = await openStore(paths.db, 'existing');
  try {
    const boot = await beginRun(store.root, paths.db);
    const keystore = await openShares(
      { paths, store },
      { clusterId, self, random, source },
      quietLogger,
    );
    const share = { index: 1, signingShare: new Secret(new Uint8Array(32).fill(7)) };
    if (boot === 1)
      await keystore.restore(keyId, { share, epoch: 1, attached: new Uint8Array() }, () => true);
    expect((await keystore.share(keyId))?.share.signingShare.equals(share.signingShare)).toBe(true);
    // Argon2id ran only once.
    if (passphrase !== undefined) expect(source.derived).toHaveLength(1);
    return { self, pin };
  } finally {
    await store.close();
  }
}

describe('a host that is created with a passphrase', () => {
  it.each(['before', 'after'])('encrypts its identity, and a TLS key made %s it', async (when) => {
    if (when === 'before') await loadTlsIdentity({ dataDir: paths.dir });
    await succeed(INIT, 'old');
    expect(await start('old')).toEqual(await start('old'));
    expect(await plainHostKeys(paths)).toEqual([]);
    await expect(start()).rejects.toMatchObject({ code: 'KEYSTORE_LOCKED' });
    await expect(start('new')).rejects.toMatchObject({ code: 'WRONG_PASSPHRASE' });
  });

  it('needs no passphrase for commands that do not use the key', async () => {
    const { stdout } = await succeed(INIT, 'old');
    expect((await succeed(INIT)).stdout).toBe(stdout);
    await succeed(['config', 'check']);
  });

  it('gets no identity if the passphrase file does not exist', async () => {
    expect((await cli(INIT, 'missing')).stderr).toMatch(/^error: passphrase file \S+ not found/);
    await expect(readFile(paths.identityKey)).rejects.toThrow('ENOENT');
  });

  it('rejects a truncated or swapped key file', async () => {
    await succeed(INIT, 'old');
    await cp(paths.identityKey, paths.httpKey);
    await expect(start('old')).rejects.toThrow(/cannot decrypt .*http.key/);
    await writeFile(paths.identityKey, (await readFile(paths.identityKey)).subarray(0, -1));
    await expect(start('old')).rejects.toThrow('identity.key is not a valid encrypted key');
  });
});

describe('key passphrase', () => {
  let original: Awaited<ReturnType<typeof start>>;
  let findKeys: () => string[];
  beforeEach(async () => {
    await succeed(INIT);
    original = await start();
    findKeys = hostKeyFinder(paths.dir);
  });

  it('encrypts the keys only on request, and can undo that', async () => {
    await succeed(['key', 'passphrase', '--file', file('old')]);
    expect(findKeys()).toEqual(BOTH);
    await cp(paths.identityKey, `${paths.identityKey}.123-1.tmp`);
    await mkdir(join(paths.dir, 'replaced-1'));
    const { stderr } = await succeed(['key', 'passphrase', '--identity'], 'old');
    expect(stderr).toContain('replaced-1 may contain unencrypted keys');
    expect([await start('old'), findKeys()]).toEqual([original, []]);
    await succeed(['key', 'passphrase', '--no-identity'], 'old');
    expect([await start('old'), findKeys()]).toEqual([original, BOTH]);
  });

  it('changes nothing if the passphrase is missing or wrong', async () => {
    expect((await cli(['key', 'passphrase', '--identity'])).stderr).toContain(
      'requires a passphrase',
    );
    await succeed(['key', 'passphrase', '--file', file('old')]);
    const before = await readdir(paths.dir);
    expect((await cli(encryptWith('new'), 'new')).stderr).toContain('WRONG_PASSPHRASE');
    expect([await readdir(paths.dir), findKeys()]).toEqual([before, BOTH]);
  });

  it.each([
    ['encrypting', undefined, 'new', () => encryptWith('new')],
    ['changing the passphrase', 'old', 'new', () => ['key', 'passphrase', '--file', file('new')]],
    ['decrypting', 'old', undefined, () => ['key', 'passphrase', '--none']],
  ])(
    'can be repeated after a kill at each step of %s',
    async (_, from, to, args) => {
      if (from !== undefined) await succeed(encryptWith(from));
      await cp(paths.dir, file('saved'), { recursive: true });
      const NODE_OPTIONS = `--import=${join(projectRoot, 'test/support/kill-at-rename.mjs')}`;
      // Each host key is renamed twice. Decrypting first writes share.key.
      const renames = to === undefined ? 5 : 4;
      let step = 1;
      for (; ; step++) {
        await rm(paths.dir, { recursive: true });
        await cp(file('saved'), paths.dir, { recursive: true });
        const env = { ...envFor(from), HOME: home, NODE_OPTIONS, TEST_KILL_AT: `${step}` };
        const { code, stderr } = await run(bzzzPath, args(), { env });
        if (code === 0) break;
        expect(code, stderr).toBeNull();
        // Before the last two renames, the shares have the new passphrase, so the old one must not
        // be needed.
        await succeed(args(), step > 2 * (renames - 2) ? to : from);
        const expected = to === undefined ? [original, BOTH] : [original, []];
        expect([await start(to), findKeys()], `step ${step}`).toEqual(expected);
        expect((await readdir(paths.dir)).filter((name) => name.includes('.new'))).toEqual([]);
      }
      expect(step).toBeGreaterThan(2 * renames);
    },
    600_000,
  );
});
