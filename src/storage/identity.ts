/**
 * Creates, loads and saves this node's identity, a libp2p Ed25519 key. An existing identity is
 * never overwritten, and no error message may contain key bytes.
 * @module
 */

import { generateKeyPair, privateKeyFromProtobuf, privateKeyToProtobuf } from '@libp2p/crypto/keys';
import type { Ed25519PrivateKey, PrivateKey } from '@libp2p/interface';
import type { PeerId } from '../base/brands.ts';
import { BzzzError } from '../base/errors.ts';
import type { KeySource } from '../mpc/keys/keyfile.ts';
import type { DataDirPaths } from './datadir.ts';
import { writePrivateFile } from './datadir.ts';
import { type Encryption, encodeHostKey, encryptedFor, readHostKey } from './host-keys.ts';

/** Returns the peer id of `key`, which also identifies the node in threshold protocols. */
export const peerIdOf = (key: Ed25519PrivateKey): PeerId => key.publicKey.toString() as PeerId;

/** Generates an identity without saving it. */
export const newIdentity = (): Promise<Ed25519PrivateKey> => generateKeyPair('Ed25519');

/**
 * Saves an identity durably.
 * @throws CONFLICT if one already exists.
 */
export async function saveIdentity(
  paths: DataDirPaths,
  key: Ed25519PrivateKey,
  encryption?: Encryption,
): Promise<void> {
  const bytes = privateKeyToProtobuf(key);
  try {
    const file = await encodeHostKey('identityKey', bytes, encryption);
    await writePrivateFile(paths.identityKey, file, 'create');
  } finally {
    bytes.fill(0);
  }
}

/** Like {@link loadIdentity}, but returns only the peer id and needs no passphrase. */
export async function loadPeerId(paths: DataDirPaths): Promise<PeerId | undefined> {
  const stated = await encryptedFor(paths, 'identityKey');
  if (stated !== undefined) return stated;
  const key = await loadIdentity(paths);
  return key && peerIdOf(key);
}

/**
 * @param source needed if the file is encrypted.
 * @returns undefined if the directory has no identity.
 * @throws DISK_FAILED if the file is not an Ed25519 key; the errors of {@link readHostKey}.
 */
export async function loadIdentity(
  paths: DataDirPaths,
  source?: KeySource,
): Promise<Ed25519PrivateKey | undefined> {
  const bytes = await readHostKey(paths, 'identityKey', source);
  if (bytes === undefined) return undefined;
  let key: PrivateKey;
  try {
    key = privateKeyFromProtobuf(bytes);
  } catch {
    // Omit the cause, because the parser's message may contain key bytes.
    throw invalidKey(paths);
  } finally {
    bytes.fill(0);
  }
  if (key.type !== 'Ed25519') throw invalidKey(paths);
  return key;
}

const invalidKey = (paths: DataDirPaths): BzzzError =>
  new BzzzError('DISK_FAILED', `${paths.identityKey} is not a valid Ed25519 key`, {
    hint: 'restore the file from a backup, because a new key would give this host a new identity',
  });
