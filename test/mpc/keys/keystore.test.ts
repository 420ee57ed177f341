/** Tests the encrypted storage of shares, and unlocking it with a key file or a passphrase. */
import { createSecretKey } from 'node:crypto';
import { chmod, mkdir, mkdtemp, readFile, rm, stat, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import type { ClusterId, KeyId, PeerId, SessionId } from '../../../src/base/brands.ts';
import { toHex, utf8Bytes } from '../../../src/base/bytes.ts';
import type { KeyValue } from '../../../src/base/ports.ts';
import { deriveKek } from '../../../src/mpc/keys/kdf.ts';
import { type KeySource, keyFile, passphraseFile } from '../../../src/mpc/keys/keyfile.ts';
import { Keystore } from '../../../src/mpc/keys/keystore.ts';
import { encryptShare, openShare, type ShareHeader } from '../../../src/mpc/keys/sharefile.ts';
import { reveal, Secret } from '../../../src/threshold/secret.ts';
import { equalSecrets } from '../../support/secret.ts';
import { memoryKeyValue, testRandom } from '../../support/world.ts';

expect.addEqualityTesters([equalSecrets]);

const clusterId = 'ab'.repeat(32) as ClusterId;
const self = '12D3KooWself' as PeerId;
const sid = '11'.repeat(32) as SessionId;
const keyId = '22'.repeat(32) as KeyId;
const secret = new Uint8Array(32).map((_, i) => 0xc0 ^ (i * 7));
const random = testRandom('keystore');

let dir: string;
let map: Map<string, Uint8Array>;
let source: KeySource;

beforeEach(async () => {
  dir = await mkdtemp(join(tmpdir(), 'keystore-'));
  map = new Map();
  source = keyFile(join(dir, 'share.key'), random);
});
afterEach(() => rm(dir, { recursive: true }));

const openStore = (
  kv: KeyValue = memoryKeyValue(map),
  from: KeySource = source,
  who: Partial<{ clusterId: ClusterId; self: PeerId }> = {},
): Promise<Keystore> => Keystore.open({ kv, clusterId, self, random, source: from, ...who });

const stored = () => ({
  share: { index: 2, signingShare: new Secret(new Uint8Array(secret)) },
  epoch: 0,
  attached: Uint8Array.of(1, 2, 3),
});
const fine = () => true;

describe('the keystore', () => {
  it('retains the old share of a stopped key when a newer one replaces it', async () => {
    let sweeps = 0;
    const deps = { kv: memoryKeyValue(map), clusterId, self, random, source };
    const store = await Keystore.open({ ...deps, sweep: async () => void sweeps++ });
    for (const [session, epoch] of [
      [sid, 0],
      ['33'.repeat(32) as SessionId, 1],
    ] as const) {
      await store.putPending(session, { ...stored(), epoch }, fine);
      await store.activate(session, keyId);
      await store.disable(keyId);
      await store.erasure.swept();
      expect([(await store.disabledShare(keyId))?.epoch, sweeps]).toEqual([epoch, 0]);
    }
    await store.restore(keyId, { ...stored(), epoch: 2 }, fine);
    const ids = await store.pendingSessions();
    const epochs = await Promise.all(ids.map(async (id) => (await store.pending(id))?.epoch));
    expect(epochs.sort()).toEqual([0, 1]);
    await store.dropPending(...ids);
    await store.erasure.swept();
    expect([await store.pendingSessions(), sweeps]).toEqual([[], 1]);
  });

  it('K1: syncs, reads back, decrypts and verifies a pending share before it reports success', async () => {
    const log: string[] = [];
    const inner = memoryKeyValue(map);
    const kv: KeyValue = {
      ...inner,
      put: async (key, value, options) => {
        log.push(`put ${key.slice(0, 2)} ${options?.sync === true ? 'sync' : 'async'}`);
        await inner.put(key, value, options);
      },
      get: async (key) => {
        log.push(`get ${key.slice(0, 2)}`);
        return inner.get(key);
      },
    };
    const store = await openStore(kv);
    log.length = 0;
    await store.putPending(sid, stored(), (share) => {
      log.push('verify');
      return toHex(reveal(share.signingShare)) === toHex(secret) && share.index === 2;
    });
    expect(log).toEqual(['get p/', 'put p/ sync', 'get p/', 'verify']);
    await expect(store.putPending(sid, stored(), fine)).rejects.toMatchObject({ code: 'CONFLICT' });
    expect((await store.pending(sid))?.attached).toEqual(Uint8Array.of(1, 2, 3));
  });

  it('K1: deletes a pending share that was stored incorrectly or belongs to another key', async () => {
    const store = await openStore();
    await expect(store.putPending(sid, stored(), () => false)).rejects.toMatchObject({
      code: 'SHARE_CORRUPT',
    });
    expect(await store.pendingSessions()).toEqual([]);

    const inner = memoryKeyValue(map);
    const lossy = await openStore({
      ...inner,
      put: async (key, value) => inner.put(key, key.startsWith('p/') ? value.slice(0, -1) : value),
    });
    await expect(lossy.putPending(sid, stored(), fine)).rejects.toMatchObject({
      code: 'SHARE_CORRUPT',
    });
    const full = await openStore({
      ...inner,
      put: async () => {
        throw new Error('ENOSPC');
      },
    });
    await expect(full.putPending(sid, stored(), fine)).rejects.toMatchObject({
      code: 'DISK_FAILED',
    });
    expect(await store.pendingSessions()).toEqual([]);
  });

  it('activates a pending share in one durable write', async () => {
    const batches: unknown[] = [];
    const inner = memoryKeyValue(map);
    const store = await openStore({
      ...inner,
      batch: async (ops, options) => {
        batches.push([ops.map((op) => `${op.type} ${op.key.slice(0, 1)}`), options?.sync]);
        await inner.batch(ops, options);
      },
    });
    await store.putPending(sid, stored(), fine);
    expect(await store.share(keyId)).toBeUndefined();
    await store.activate(sid, keyId);
    await store.activate(sid, keyId);
    expect(batches).toEqual([[['put a', 'del p'], true]]);
    expect(await store.pendingSessions()).toEqual([]);
    expect(await store.activeKeys()).toEqual([keyId]);
    const again = await openStore();
    expect((await again.share(keyId))?.share).toEqual({
      index: 2,
      signingShare: new Secret(secret),
    });
    await expect(again.activate('33'.repeat(32) as SessionId, keyId)).resolves.toBeUndefined();
    await expect(again.activate(sid, '44'.repeat(32) as KeyId)).rejects.toMatchObject({
      code: 'NOT_FOUND',
    });
  });

  it('K3: never stores a share in plaintext', async () => {
    const store = await openStore();
    await store.putPending(sid, stored(), fine);
    const other = '55'.repeat(32) as SessionId;
    await store.putPending(other, stored(), fine);
    await store.activate(other, keyId);
    expect(map.size).toBe(3);
    for (const value of map.values())
      expect(toHex(value)).not.toContain(toHex(secret).slice(0, 16));
    expect(toHex(await readFile(join(dir, 'share.key')))).not.toContain(toHex(secret).slice(0, 16));
  });

  it('identifies the corrupt share if any byte of it is modified', async () => {
    const store = await openStore();
    await store.putPending(sid, stored(), fine);
    await store.activate(sid, keyId);
    const key = `a/${keyId}`;
    const good = map.get(key) ?? new Uint8Array();
    for (let at = 0; at < good.length; at += 5) {
      const bad = new Uint8Array(good);
      bad[at] = (bad[at] ?? 0) ^ 1;
      map.set(key, bad);
      await expect(store.share(keyId), `byte ${at}`).rejects.toMatchObject({
        code: 'SHARE_CORRUPT',
        message: expect.stringContaining(keyId),
      });
    }
  });

  it('decrypts a share only for its own key, state, party and cluster', async () => {
    const store = await openStore();
    await store.putPending(sid, stored(), fine);
    await store.activate(sid, keyId);
    const record = map.get(`a/${keyId}`) ?? new Uint8Array();
    const swapped = '66'.repeat(32) as KeyId;
    map.set(`a/${swapped}`, record);
    await expect(store.share(swapped)).rejects.toMatchObject({ code: 'SHARE_CORRUPT' });
    map.set(`p/${keyId}`, record);
    await expect(store.pending(keyId as string as SessionId)).rejects.toMatchObject({
      code: 'SHARE_CORRUPT',
    });
  });

  it('authenticates every field of the header', () => {
    const kek = createSecretKey(new Uint8Array(32).fill(1));
    const header: ShareHeader = { clusterId, state: 'active', id: keyId, epoch: 1, party: self };
    const record = encryptShare(kek, header, secret, random);
    expect(openShare(kek, header, record)).toEqual(secret);
    const changes: Partial<ShareHeader>[] = [
      { clusterId: 'cd'.repeat(32) as ClusterId },
      { state: 'pending' },
      { id: sid },
      { epoch: 2 },
      { party: 'other' as PeerId },
    ];
    for (const change of changes) {
      expect(() => openShare(kek, { ...header, ...change }, record)).toThrow(/share/);
    }
    expect(() => openShare(createSecretKey(new Uint8Array(32)), header, record)).toThrow();
  });

  it('produces a different ciphertext each time for the same share', async () => {
    const store = await openStore();
    await store.putPending(sid, stored(), fine);
    const first = toHex(map.get(`p/${sid}`) ?? new Uint8Array());
    await store.dropPending(sid);
    await store.putPending(sid, stored(), fine);
    expect(toHex(map.get(`p/${sid}`) ?? new Uint8Array())).not.toBe(first);
  });

  it('cannot decrypt shares after it is closed', async () => {
    const store = await openStore();
    await store.putPending(sid, stored(), fine);
    store.close();
    await expect(store.pending(sid)).rejects.toMatchObject({ code: 'KEYSTORE_LOCKED' });
  });
});

describe('the key file', () => {
  it('is created with mode 0600, and is not recreated while shares are encrypted under it', async () => {
    await openStore();
    const path = join(dir, 'share.key');
    expect((await stat(path)).mode & 0o777).toBe(0o600);
    const before = await readFile(path);
    await openStore();
    expect(await readFile(path)).toEqual(before);
    await rm(path);
    await expect(openStore()).rejects.toMatchObject({
      code: 'KEYSTORE_LOCKED',
      message: expect.stringContaining('missing'),
    });
  });

  it('is replaced if it is empty at first startup, and is an error if it is empty later', async () => {
    const path = join(dir, 'share.key');
    await writeFile(path, '', { mode: 0o600 });
    await openStore();
    expect(await readFile(path)).toHaveLength(32);
    await writeFile(path, '');
    await expect(openStore()).rejects.toMatchObject({
      code: 'KEYSTORE_LOCKED',
      message: expect.stringContaining('empty'),
      hint: expect.stringContaining('bzzz restore'),
    });
  });

  it('is renamed into place only after it is fully written', async () => {
    // A directory at the temporary path makes the write fail.
    await mkdir(join(dir, 'share.key.tmp'));
    await expect(openStore()).rejects.toMatchObject({ code: 'DISK_FAILED' });
    await expect(stat(join(dir, 'share.key'))).rejects.toMatchObject({ code: 'ENOENT' });
    await rm(join(dir, 'share.key.tmp'), { recursive: true });
    await openStore();
  });

  it('is rejected if it is the wrong key, too short, not a file, or readable by others', async () => {
    await openStore();
    const path = join(dir, 'share.key');
    await writeFile(path, new Uint8Array(32));
    await expect(openStore()).rejects.toMatchObject({ code: 'KEYSTORE_LOCKED' });
    await writeFile(path, new Uint8Array(31));
    await expect(openStore()).rejects.toMatchObject({ code: 'KEYSTORE_LOCKED' });
    for (const mode of [0o640, 0o604, 0o660, 0o620]) {
      await chmod(path, mode);
      await expect(openStore()).rejects.toMatchObject({ code: 'LOOSE_PERMISSIONS' });
    }
    await rm(path);
    await symlink(dir, path);
    await expect(openStore()).rejects.toMatchObject({ code: 'KEYSTORE_LOCKED' });
  });
});

describe('the passphrase', () => {
  const file = async (text: string | Uint8Array, mode = 0o600): Promise<KeySource> => {
    const path = join(dir, 'passphrase');
    await writeFile(path, text, { mode });
    await chmod(path, mode);
    return passphraseFile(path);
  };

  it('unlocks the shares with or without a newline, and a wrong one gives WRONG_PASSPHRASE', async () => {
    const store = await openStore(undefined, await file('correct horse'));
    await store.putPending(sid, stored(), fine);
    const again = await openStore(undefined, await file('correct horse\n'));
    expect(reveal((await again.pending(sid))!.share.signingShare)).toEqual(secret);
    await expect(openStore(undefined, await file('correct hors'))).rejects.toMatchObject({
      code: 'WRONG_PASSPHRASE',
      exit: 7,
    });
    await expect(openStore()).rejects.toMatchObject({
      code: 'KEYSTORE_LOCKED',
      hint: expect.stringContaining('BZZZ_KEY_PASSPHRASE_FILE'),
    });
  });

  it('unlocks the shares after an editor saved the file in another encoding', async () => {
    await (await openStore(undefined, await file('correct horse'))).putPending(sid, stored(), fine);
    for (const text of ['\ufeffcorrect horse\r\n', Buffer.from('\ufeffcorrect horse', 'utf16le')]) {
      const again = await openStore(undefined, await file(text));
      expect(reveal((await again.pending(sid))!.share.signingShare)).toEqual(secret);
    }
  });

  it('encrypts new shares in the form that can be typed again', async () => {
    await openStore(undefined, await file('\ufeffcafe\u0301 horse \n\n'));
    await openStore(undefined, await file('caf\u00e9 horse'));
  });

  it('unlocks shares that an earlier release encrypted under its exact bytes', async () => {
    const text = '\ufeffcafe\u0301 horse \n';
    const read = async () => [utf8Bytes(text)];
    const store = await openStore(undefined, { kind: 'passphrase', path: 'former', read });
    await store.putPending(sid, stored(), fine);
    const again = await openStore(undefined, await file(`${text}\n`));
    expect(reveal((await again.pending(sid))!.share.signingShare)).toEqual(secret);
  });

  it('is rejected if its file is readable by others, empty or missing', async () => {
    await expect(openStore(undefined, await file('x', 0o644))).rejects.toMatchObject({
      code: 'LOOSE_PERMISSIONS',
    });
    await expect(openStore(undefined, await file('\n'))).rejects.toMatchObject({
      code: 'KEYSTORE_LOCKED',
    });
    const missing = passphraseFile(join(dir, 'nowhere'));
    await expect(openStore(undefined, missing)).rejects.toMatchObject({ code: 'KEYSTORE_LOCKED' });
  });

  it('is rejected if the stored argon2 parameters were weakened', async () => {
    const kdf = { name: 'argon2id' as const, salt: new Uint8Array(16), memoryKiB: 64, passes: 1 };
    await expect(deriveKek(Uint8Array.of(1), kdf)).rejects.toMatchObject({
      code: 'KEYSTORE_LOCKED',
    });
  });
});
