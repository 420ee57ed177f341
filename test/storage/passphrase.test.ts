/**
 * Tests `bzzz key passphrase`, which changes the secret that protects the shares. A crash at any
 * step must lose no share.
 */
import { cp, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import type { KeyId, SessionId } from '../../src/base/brands.ts';
import { toHex } from '../../src/base/bytes.ts';
import type { KeyValue } from '../../src/base/ports.ts';
import type { KeySource } from '../../src/mpc/keys/keyfile.ts';
import type { Keystore } from '../../src/mpc/keys/keystore.ts';
import { rotateKek } from '../../src/mpc/keys/rotate-kek.ts';
import { loadGenesis } from '../../src/storage/cluster.ts';
import { type DataDirPaths, dataDirPaths, exists } from '../../src/storage/datadir.ts';
import { loadIdentity, peerIdOf } from '../../src/storage/identity.ts';
import { initNode } from '../../src/storage/setup.ts';
import { keySource, openShares } from '../../src/storage/shares.ts';
import { openStore, type Store } from '../../src/storage/store.ts';
import { systemRandom } from '../../src/system/system.ts';
import { reveal, Secret } from '../../src/threshold/secret.ts';
import { inProcess } from '../cli/harness.ts';
import { quietLogger } from '../support/world.ts';

const keyId = '22'.repeat(32) as KeyId;
const sid = '11'.repeat(32) as SessionId;
const secret = new Uint8Array(32).fill(9);
const share = () => ({
  share: { index: 1, signingShare: new Secret(secret.slice()) },
  epoch: 3,
  attached: new Uint8Array(0),
});

let home: string;
let paths: DataDirPaths;
beforeEach(async () => {
  home = await mkdtemp(join(tmpdir(), 'bzzz-relock-'));
  paths = dataDirPaths(join(home, 'data'));
  await initNode(paths.dir, 'lab', 'host1');
  await using node = await start(undefined);
  await node.keystore.restore(keyId, share(), () => true);
  await node.keystore.putPending(sid, share(), () => true);
});
afterEach(() => rm(home, { recursive: true, force: true }));

interface Started extends AsyncDisposable {
  readonly store: Store;
  readonly keystore: Keystore;
}

async function owner(dir: DataDirPaths) {
  const [key, genesis] = [await loadIdentity(dir), await loadGenesis(dir)];
  if (key === undefined || genesis === undefined) throw new Error('not set up');
  return { clusterId: genesis.clusterId, self: peerIdOf(key) };
}

/**
 * Opens the shares as the daemon does.
 * @param file the passphrase file, if any.
 */
async function start(file: string | undefined, dir = paths): Promise<Started> {
  const store = await openStore(dir.db, 'existing');
  try {
    const source = keySource(dir, file, systemRandom);
    const deps = { ...(await owner(dir)), random: systemRandom, source };
    const keystore = await openShares({ paths: dir, store }, deps, quietLogger);
    return { store, keystore, [Symbol.asyncDispose]: () => store.close() };
  } catch (thrown) {
    await store.close();
    throw thrown;
  }
}

async function passphrase(name: string, text = name): Promise<string> {
  await writeFile(join(home, name), `${text}\n`, { mode: 0o600 });
  return join(home, name);
}

async function expectShares(file: string | undefined, dir = paths): Promise<void> {
  await using node = await start(file, dir);
  const held = [await node.keystore.share(keyId), await node.keystore.pending(sid)];
  for (const one of held) expect(toHex(reveal(one!.share.signingShare))).toBe(toHex(secret));
  await node.keystore.erasure.swept();
}

const run = (args: readonly string[], env: NodeJS.ProcessEnv = {}) =>
  inProcess(['key', 'passphrase', ...args], { home, env: { BZZZ_DATA_DIR: paths.dir, ...env } });

describe('bzzz key passphrase', () => {
  it('sets, changes and removes a passphrase', async () => {
    const [first, second] = [await passphrase('first'), await passphrase('second')];
    const set = await run(['--file', first, '--json']);
    expect(set.code, set.stderr).toBe(0);
    expect(JSON.parse(set.stdout)).toEqual({
      passphraseFile: first,
      identityEncrypted: false,
      warnings: [],
      shares: 2,
      damaged: 0,
    });
    expect(await exists(paths.shareKey)).toBe(false);
    await expectShares(first);

    const env = { BZZZ_KEY_PASSPHRASE_FILE: first };
    const changed = await run(['--file', second], env);
    expect(changed.code, changed.stderr).toBe(0);
    expect(changed.stdout).toContain(second);
    await expect(start(first)).rejects.toMatchObject({ code: 'WRONG_PASSPHRASE' });
    await expectShares(second);

    expect((await run(['--none'], { BZZZ_KEY_PASSPHRASE_FILE: second })).code).toBe(0);
    await expectShares(undefined);
  });

  it('changes nothing with a wrong passphrase, a running daemon or invalid arguments', async () => {
    const [right, wrong] = [await passphrase('right'), await passphrase('wrong')];
    expect((await run([])).stderr).toContain('BAD_USAGE');
    expect((await run(['--none', '--file', right])).stderr).toContain('BAD_USAGE');
    {
      await using _ = await start(undefined);
      expect((await run(['--file', right])).stderr).toContain('STORE_LOCKED');
    }
    expect((await run(['--file', join(home, 'nowhere')])).stderr).toContain('KEYSTORE_LOCKED');
    await expectShares(undefined);
    expect((await run(['--file', right])).code).toBe(0);
    expect((await run(['--none'])).stderr).toContain('BZZZ_KEY_PASSPHRASE_FILE');
    const env = { BZZZ_KEY_PASSPHRASE_FILE: wrong };
    expect((await run(['--none'], env)).stderr).toContain('WRONG_PASSPHRASE');
    await expectShares(right);
  });
});

describe('a stopped key', () => {
  /** Simulates `key stop`, which moves the encrypted share to another row. */
  async function move(from: string, to: string, file?: string): Promise<void> {
    await using node = await start(file);
    const shares = node.store.root.sub('shares');
    const encrypted = await shares.get(`${from}/${keyId}`);
    if (encrypted === undefined) throw new Error(`no share in ${from}/`);
    await shares.put(`${to}/${keyId}`, encrypted);
    await shares.del(`${from}/${keyId}`);
  }

  it('gets the new passphrase along with the other keys', async () => {
    await move('a', 's');
    const file = await passphrase('new');
    expect((await run(['--file', file])).code).toBe(0);
    await move('s', 'a', file);
    await expectShares(file);
  });

  it("still requires the host's current passphrase or key file", async () => {
    await move('a', 's');
    {
      await using node = await start(undefined);
      await node.keystore.dropPending(sid);
    }
    await expect(start(await passphrase('new'))).rejects.toMatchObject({
      code: 'KEYSTORE_LOCKED',
      hint: expect.stringContaining('bzzz key passphrase'),
    });
  });
});

it('a host without shares adds or removes a passphrase just by changing the setting', async () => {
  {
    await using node = await start(undefined);
    await node.keystore.dropActive(keyId);
    await node.keystore.dropPending(sid);
  }
  const file = await passphrase('later');
  for (const setting of [file, undefined]) {
    await using node = await start(setting);
    expect(await exists(paths.shareKey)).toBe(setting === undefined);
    expect(await node.keystore.activeKeys()).toEqual([]);
  }
});

describe('a crash', () => {
  /** Changes the passphrase, and crashes at the given I/O step. */
  async function changeUntil(step: number, dir: DataDirPaths, file: string): Promise<boolean> {
    const store = await openStore(dir.db, 'existing');
    let steps = 0;
    const live = async <T>(work: () => Promise<T>): Promise<T> => {
      if (steps++ >= step) throw new Error('killed');
      return work();
    };
    const inner = store.root.sub('shares');
    const kv: KeyValue = {
      ...inner,
      put: (...args) => live(() => inner.put(...args)),
      del: (...args) => live(() => inner.del(...args)),
      batch: (...args) => live(() => inner.batch(...args)),
    };
    const source = (from: string | undefined): KeySource => {
      const real = keySource(dir, from, systemRandom);
      return { ...real, read: (create) => live(() => real.read(create)) };
    };
    const deps = { ...(await owner(dir)), kv, random: systemRandom };
    const sweep = () => live(() => store.sweep('shares'));
    try {
      await rotateKek({ ...deps, sweep }, { from: () => source(undefined), to: source(file) });
      return true;
    } catch (thrown) {
      expect(String(thrown)).toContain('killed');
      return false;
    } finally {
      await store.close();
    }
  }

  it('at any step leaves one secret that opens every share, and the next start cleans up', async () => {
    const file = await passphrase('new');
    const oldKey = await readFile(paths.shareKey);
    const locks: string[] = [];
    for (let step = 0, done = false; !done; step++) {
      const dir = dataDirPaths(join(home, `copy-${step}`));
      await cp(paths.dir, dir.dir, { recursive: true });
      done = await changeUntil(step, dir, file);
      const isOld = await expectShares(undefined, dir).then(
        () => true,
        (thrown: unknown) => {
          expect(thrown).toMatchObject({ code: 'KEYSTORE_LOCKED' });
          return false;
        },
      );
      locks.push(isOld ? 'old' : 'new');
      if (isOld) {
        expect(await readFile(dir.shareKey)).toEqual(oldKey);
        continue;
      }
      await expectShares(file, dir);
      expect(await exists(dir.shareKey)).toBe(false);
      await using node = await start(file, dir);
      expect(await node.store.root.sub('shares').get('sweep')).toBeUndefined();
    }
    // The steps: read both files, write once, compact, and clear the marker.
    expect(locks).toEqual(['old', 'old', 'old', 'new', 'new', 'new']);
  });
});
