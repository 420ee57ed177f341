/**
 * Creates, reads and writes this node's identity, a libp2p Ed25519 key. An existing identity is
 * never replaced, and no error message may quote the key.
 * @module
 */
import { generateKeyPair, privateKeyFromProtobuf, privateKeyToProtobuf } from '@libp2p/crypto/keys';
import type { Ed25519PrivateKey, PrivateKey } from '@libp2p/interface';
import type { PeerId } from '../base/brands.ts';
import { BzzzError } from '../base/errors.ts';
import type { DataDirPaths } from './datadir.ts';
import { readPrivateFile, writePrivateFile } from './datadir.ts';

/** Protobuf of an Ed25519 key: 4 bytes of header, 64 of key. */
const KEY_FILE_BYTES = 128;

/** The peer id of `key`, which is also the node's party id. */
export const peerIdOf = (key: Ed25519PrivateKey): PeerId => key.publicKey.toString() as PeerId;

/** Makes a new identity, in memory. */
export const newIdentity = (): Promise<Ed25519PrivateKey> => generateKeyPair('Ed25519');

/**
 * Writes an identity and syncs it.
 * @throws CONFLICT when there is one already.
 */
export async function saveIdentity(paths: DataDirPaths, key: Ed25519PrivateKey): Promise<void> {
  const bytes = privateKeyToProtobuf(key);
  try {
    await writePrivateFile(paths.identityKey, bytes, 'create');
  } finally {
    bytes.fill(0);
  }
}

/**
 * Loads the identity.
 * @returns undefined when the directory has none.
 * @throws LOOSE_PERMISSIONS; DISK_FAILED when the file is no Ed25519 key.
 */
export async function loadIdentity(paths: DataDirPaths): Promise<Ed25519PrivateKey | undefined> {
  const bytes = await readPrivateFile(paths.identityKey, KEY_FILE_BYTES);
  if (bytes === undefined) return undefined;
  let key: PrivateKey;
  try {
    key = privateKeyFromProtobuf(bytes);
  } catch {
    // No cause: the parser's message may quote the bytes.
    throw damaged(paths);
  } finally {
    bytes.fill(0);
  }
  if (key.type !== 'Ed25519') throw damaged(paths);
  return key;
}

const damaged = (paths: DataDirPaths): BzzzError =>
  new BzzzError('DISK_FAILED', `${paths.identityKey} is no Ed25519 key`, {
    hint: 'restore it from a backup; a new key is a new member',
  });
