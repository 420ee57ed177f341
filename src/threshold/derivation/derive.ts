/**
 * Derives keys with the point arithmetic of libsecp256k1 and libsodium. A host needs the derived key
 * in several steps of one request, and a wallet's paths share their prefix, so recent keys are
 * cached. Callers must not modify the results.
 * @module
 */
import { createHmac } from 'node:crypto';
import { BoundedMap } from '../../base/bounded-map.ts';
import { toHex } from '../../base/bytes.ts';
import { assert } from '../../base/errors.ts';
import { addBaseSecp256k1 } from '../groups/encoded-secp256k1.ts';
import { encodedEd25519 } from '../groups/encoded-sodium.ts';
import { isDerivationSuite, type SuiteName } from '../suite-names.ts';
import { MAX_PATH_INDEX, MAX_PATH_STEPS } from '../suite-sizes.ts';
import type { DerivationPath } from './path.ts';
import {
  childOf,
  type DerivedKey,
  type ExtendedKey,
  type Primitives,
  type RootKey,
  rootOf,
  signingKeyOf,
} from './schemes.ts';

export const PRIMITIVES: Primitives = {
  secp256k1: addBaseSecp256k1,
  ed25519: (point, scalar) =>
    encodedEd25519.combine([point, encodedEd25519.multiplyBase(scalar)], []),
  hmacSha512: (key, data) => new Uint8Array(createHmac('sha512', key).update(data).digest()),
};

const CACHED_KEYS = 1_024;
const extendedKeys = new BoundedMap<string, ExtendedKey>(CACHED_KEYS);
const signingKeys = new WeakMap<ExtendedKey, DerivedKey>();

type Key = Omit<RootKey, 'suite'> & { readonly suite: SuiteName };

const isIndex = (index: number): boolean =>
  Number.isInteger(index) && index >= 0 && index <= MAX_PATH_INDEX;

/**
 * Returns the node of the key tree at a path, as an xpub contains it.
 * @throws the errors of `childOf`.
 */
export function extendedKey({ suite, keyId, groupKey }: Key, path: DerivationPath): ExtendedKey {
  assert(isDerivationSuite(suite) && path.length <= MAX_PATH_STEPS, 'path must be valid');
  const name = [suite, keyId, toHex(groupKey), ...path].join('/');
  const cached = extendedKeys.get(name);
  if (cached !== undefined) return cached;
  const root = { suite, keyId, groupKey };
  const index = path.at(-1);
  assert(index === undefined || isIndex(index), 'index must be valid');
  const key =
    index === undefined
      ? rootOf({ ...root, groupKey: new Uint8Array(groupKey) })
      : childOf(suite, extendedKey(root, path.slice(0, -1)), index, PRIMITIVES);
  extendedKeys.set(name, key);
  return key;
}

/**
 * Derives the key that signs at a path. For the empty path, that is the unchanged group key of any
 * suite. The chain code is empty if the suite has no derivation.
 * @param merkleRoot see `SigningOptions`.
 * @throws the errors of `childOf`.
 */
export function deriveKey(key: Key, path: DerivationPath, merkleRoot?: Uint8Array): DerivedKey {
  const { suite, groupKey } = key;
  if (merkleRoot !== undefined) {
    assert(suite === 'secp256k1-tr', 'only a Taproot key can have a Merkle root');
    return signingKeyOf(suite, extendedKey(key, path), PRIMITIVES, merkleRoot);
  }
  if (path.length === 0) {
    const chainCode = isDerivationSuite(suite) ? extendedKey(key, []).chainCode : new Uint8Array();
    return { publicKey: groupKey, negate: false, tweak: 0n, chainCode };
  }
  assert(isDerivationSuite(suite), 'suite must have derivation');
  const descendant = extendedKey(key, path);
  const derived = signingKeys.get(descendant) ?? signingKeyOf(suite, descendant, PRIMITIVES);
  signingKeys.set(descendant, derived);
  return derived;
}
