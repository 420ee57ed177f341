/**
 * Non-hardened BIP 32 derivation for `ecdsa-secp256k1` keys. A derived private key is the key's
 * secret plus a public tweak. Signers add the tweak to their shares, so derived keys need no
 * storage. All values in this file are public.
 * @module
 */
import { createHmac } from 'node:crypto';
import type { KeyId } from '../../base/brands.ts';
import { taggedHash } from '../../base/bytes.ts';
import { assert, BzzzError } from '../../base/errors.ts';
import { libsecp256k1 } from '../groups/libsecp256k1.ts';
import type { SuiteName } from '../suite-names.ts';
import { MAX_PATH_INDEX, MAX_PATH_STEPS } from '../suite-sizes.ts';
import { bigEndian } from '../verifiers/field.ts';
import { type DerivationPath, formatPath } from './ecdsa-encoding.ts';

const ORDER = 0xfffffffffffffffffffffffffffffffebaaedce6af48a03bbfd25e8cd0364141n;

export interface DerivedKey {
  /** The compressed point `groupKey + tweak * G`. */
  readonly publicKey: Uint8Array;
  readonly tweak: bigint;
  readonly chainCode: Uint8Array;
}

/**
 * Derives a child key. For the empty path, it returns the group key of any suite with a tweak of 0.
 * @throws BAD_REQUEST if BIP 32 defines no key for the path, which has a probability below 2^-127.
 */
export function deriveKey(
  { suite, keyId, groupKey }: Readonly<{ suite: SuiteName; keyId: KeyId; groupKey: Uint8Array }>,
  path: DerivationPath,
): DerivedKey {
  assert(path.length <= (suite === 'ecdsa-secp256k1' ? MAX_PATH_STEPS : 0), 'path must be valid');
  // Every derived address depends on this chain code, so its definition must never change.
  const chainCode = taggedHash('bzzz/ecdsa/1/chain-code', Buffer.from(keyId, 'hex'));
  let key: DerivedKey = { publicKey: groupKey, tweak: 0n, chainCode };
  for (const index of path) {
    assert(index <= MAX_PATH_INDEX, 'path must not be hardened');
    const data = Buffer.concat([key.publicKey, new Uint8Array(4)]);
    data.writeUInt32BE(index, key.publicKey.length);
    const mac = new Uint8Array(createHmac('sha512', key.chainCode).update(data).digest());
    const offset = mac.subarray(0, 32);
    const publicKey =
      bigEndian(offset) < ORDER ? libsecp256k1().pointAddScalar(key.publicKey, offset, true) : null;
    if (publicKey === null) {
      throw new BzzzError('BAD_REQUEST', `no key exists at path ${formatPath(path)}`, {
        hint: 'use the next index',
      });
    }
    key = { publicKey, tweak: (key.tweak + bigEndian(offset)) % ORDER, chainCode: mac.slice(32) };
  }
  return key;
}
