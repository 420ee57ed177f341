/** Tests creating and loading the node's identity key. */
import { chmod, mkdtemp, rm, stat } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { generateKeyPair, privateKeyToProtobuf } from '@libp2p/crypto/keys';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { type DataDirPaths, prepareDataDir, writePrivateFile } from '../../src/storage/datadir.ts';
import { loadIdentity, newIdentity, peerIdOf, saveIdentity } from '../../src/storage/identity.ts';

let root: string;
let paths: DataDirPaths;
beforeEach(async () => {
  root = await mkdtemp(join(tmpdir(), 'bzzz-id-'));
  paths = await prepareDataDir(join(root, 'data'));
});
afterEach(() => rm(root, { recursive: true, force: true }));

const create = async () => {
  const key = await newIdentity();
  await saveIdentity(paths, key);
  return key;
};

describe('the identity', () => {
  it('is an Ed25519 key with mode 0600, and is the same on every load', async () => {
    expect(await loadIdentity(paths)).toBeUndefined();
    const created = await create();
    const loaded = await loadIdentity(paths);
    expect(peerIdOf(created)).toMatch(/^12D3KooW/);
    expect(loaded?.raw).toEqual(created.raw);
    expect((await stat(paths.identityKey)).mode & 0o777).toBe(0o600);
  });

  it('is never replaced', async () => {
    const first = await create();
    await expect(create()).rejects.toMatchObject({ code: 'CONFLICT' });
    expect((await loadIdentity(paths))?.raw).toEqual(first.raw);
  });

  it('is refused if other users can read it', async () => {
    await create();
    await chmod(paths.identityKey, 0o640);
    await expect(loadIdentity(paths)).rejects.toMatchObject({ code: 'LOOSE_PERMISSIONS' });
  });

  it.each(['garbage', 'cut off', 'empty', 'another type'])(
    'that is %s is refused',
    async (what) => {
      const good = privateKeyToProtobuf(await generateKeyPair('Ed25519'));
      const bytes = {
        garbage: new Uint8Array(68).fill(7),
        'cut off': good.slice(0, 40),
        empty: new Uint8Array(0),
        'another type': privateKeyToProtobuf(await generateKeyPair('secp256k1')),
      }[what];
      await writePrivateFile(paths.identityKey, bytes ?? new Uint8Array(), 'create');
      const error = await loadIdentity(paths).then(
        () => expect.unreachable('was accepted'),
        (e: Error) => e,
      );
      expect(error).toMatchObject({ code: 'DISK_FAILED' });
      expect(error.message).toContain(paths.identityKey);
    },
  );
});
