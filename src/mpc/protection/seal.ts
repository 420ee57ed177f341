/**
 * Seals: shares encrypted to a recovery key, as ordinary age files that contain JSON. Anyone can
 * encrypt to a recipient, so an opened share proves nothing until it has been verified.
 * @module
 */

import { z } from 'zod';
import type { KeyId, SessionId } from '../../base/brands.ts';
import { utf8Bytes } from '../../base/bytes.ts';
import { field, wireObject } from '../../base/codec.ts';
import { BzzzError } from '../../base/errors.ts';
import { OFF_CLUSTER, OWN_KEY_ONLY } from '../../base/hints.ts';
import { LIMITS } from '../../base/limits.ts';
import { reveal, Secret } from '../../threshold/secret.ts';
import type { KeyShare } from '../../threshold/types.ts';
import type { RecoveryKey } from './recovery-key.ts';

/** The maximum size of a share's seal. */
export const SEAL_BYTES = 1_024;

/** Encryption to a recovery key. The simulator substitutes a deterministic implementation. */
export interface Sealer {
  /** Loads the code now, because an upgrade deletes the files of a running daemon. */
  load?(): Promise<void>;
  seal(recipient: string, plaintext: Uint8Array): Promise<Uint8Array>;
  /**
   * The caller wipes the result.
   * @throws NOT_DECRYPTABLE.
   */
  open(key: RecoveryKey, sealed: Uint8Array): Promise<Uint8Array>;
}

let library: typeof import('age-encryption') | undefined;

async function loadAge(): Promise<NonNullable<typeof library>> {
  library ??= await import('age-encryption').catch((cause: unknown) => {
    throw new BzzzError('INTERNAL', 'cannot load the age library', {
      hint: 'if bzzz has been upgraded, restart the daemon and try again',
      cause,
    });
  });
  return library;
}

export const ageSealer: Sealer = {
  async load() {
    await loadAge();
  },
  async seal(recipient, plaintext) {
    const encrypter = new (await loadAge()).Encrypter();
    encrypter.addRecipient(recipient);
    return encrypter.encrypt(plaintext);
  },
  async open(key, sealed) {
    const decrypter = new (await loadAge()).Decrypter();
    decrypter.addIdentity(key.identity());
    return decrypter.decrypt(sealed).catch((cause: unknown) => {
      throw new BzzzError('NOT_DECRYPTABLE', `recovery key ${key.recipient} cannot open the seal`, {
        why: 'the seal is damaged, or was encrypted to a different recovery key',
        hint: `run \`bzzz snapshot verify FILE\` to list the recovery keys that a snapshot needs, but ${OWN_KEY_ONLY}`,
        cause,
      });
    });
  },
};

export interface SealedShare {
  readonly keyId: KeyId;
  /** The session that dealt the share. */
  readonly link: SessionId;
  readonly suite: string;
  readonly share: KeyShare;
}

/** Encrypts a share. The caller still owns it, and may wipe it as soon as this call returns. */
export async function sealShare(
  sealer: Sealer,
  recipient: string,
  { keyId, link, suite, share }: SealedShare,
): Promise<Uint8Array> {
  const scalar = reveal(share.signingShare);
  const blank = '0'.repeat(2 * scalar.length);
  const json = JSON.stringify({ v: 1, keyId, link, suite, index: share.index, share: blank });
  const plaintext = utf8Bytes(`${json}\n`);
  using _owned = new Secret(plaintext);
  // Write the digits in place, because a string could not be wiped from the daemon's memory.
  let at = plaintext.length - `${blank}"}\n`.length;
  for (const byte of scalar) {
    plaintext[at++] = hexDigit(byte >> 4);
    plaintext[at++] = hexDigit(byte & 15);
  }
  return await sealer.seal(recipient, plaintext);
}

/** The ASCII code of a lower-case hex digit, without a branch or a table lookup. */
const hexDigit = (n: number): number => 48 + n + (((9 - n) >> 8) & 39);

const contentSchema = wireObject({
  v: z.literal(1),
  keyId: field.hash<KeyId>(),
  link: field.hash<SessionId>(),
  suite: field.text(LIMITS.nameBytes),
  index: z.int().min(1).max(LIMITS.parties),
  share: z.string().regex(/^(?:[0-9a-f]{2}){1,64}$/),
});

/**
 * Decrypts a share. The caller must check it against its verifying share, and wipe it.
 * @throws NOT_DECRYPTABLE; SHARE_CORRUPT if the plaintext is malformed.
 */
export async function openSeal(
  sealer: Sealer,
  key: RecoveryKey,
  sealed: Uint8Array,
): Promise<SealedShare> {
  const plaintext = await sealer.open(key, sealed);
  using _owned = new Secret(plaintext);
  try {
    const json: unknown = JSON.parse(new TextDecoder().decode(plaintext));
    const { keyId, link, suite, index, share } = contentSchema.parse(json);
    const scalar = new Uint8Array(share.length / 2);
    Buffer.from(scalar.buffer).write(share, 'hex');
    return { keyId, link, suite, share: { index, signingShare: new Secret(scalar) } };
  } catch {
    // The parser's error is not passed on, because it can quote the plaintext.
    throw new BzzzError('SHARE_CORRUPT', 'the seal does not contain a valid share', {
      why: 'it was created by a faulty host or by a newer version of bzzz',
      hint: `use another snapshot, or use the other holders' recovery keys ${OFF_CLUSTER}`,
    });
  }
}
