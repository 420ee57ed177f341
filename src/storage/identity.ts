/**
 * Creates, loads and saves this node's identity, a libp2p Ed25519 key. An existing identity is
 * never overwritten, and no error message may contain key bytes.
 * @module
 */

import { createPrivateKey, createPublicKey } from 'node:crypto';
import { generateKeyPair, privateKeyFromProtobuf, privateKeyToProtobuf } from '@libp2p/crypto/keys';
import type { Ed25519PrivateKey, PrivateKey } from '@libp2p/interface';
import type { PeerId } from '../base/brands.ts';
import { BzzzError } from '../base/errors.ts';
import { RESTORE_OR_SALVAGE } from '../base/hints.ts';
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
  const key = decodeIdentity(bytes);
  bytes.fill(0);
  if (key !== undefined) return key;
  throw new BzzzError('DISK_FAILED', `${paths.identityKey} is not a valid Ed25519 key`, {
    why: 'the file is corrupt, and a new key would give this host a new identity',
    hint: RESTORE_OR_SALVAGE,
  });
}

/** The PKCS #8 encoding of an Ed25519 key, up to its seed (RFC 8410). */
const PKCS8_PREFIX = Buffer.from('302e020100300506032b657004220420', 'hex');

/** The file has both the seed and the public key. libp2p does not check that they match. */
export function decodeIdentity(bytes: Uint8Array): Ed25519PrivateKey | undefined {
  let key: PrivateKey;
  try {
    key = privateKeyFromProtobuf(bytes);
  } catch {
    // Omit the cause, because the parser's message may contain key bytes.
    return undefined;
  }
  if (key.type !== 'Ed25519') return undefined;
  const der = Buffer.concat([PKCS8_PREFIX, key.raw.subarray(0, 32)]);
  const { x = '' } = createPublicKey(
    createPrivateKey({ key: der, format: 'der', type: 'pkcs8' }),
  ).export({ format: 'jwk' });
  der.fill(0);
  return Buffer.from(x, 'base64url').equals(key.publicKey.raw) ? key : undefined;
}
