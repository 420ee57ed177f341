/**
 * Derives keys with the point arithmetic of libsecp256k1 and libsodium. A host needs the derived key
 * in several steps of one request, and a wallet's paths share their prefix, so recent keys are
 * cached. Callers must not modify the results.
 * @module
 */
import { BoundedMap } from '../../base/bounded-map.ts';
import { toHex } from '../../base/bytes.ts';
import { assert } from '../../base/errors.ts';
import { encodedEd25519 } from '../groups/encoded-sodium.ts';
import { libsecp256k1 } from '../groups/libsecp256k1.ts';
import { isDerivationSuite, type SuiteName } from '../suite-names.ts';
import { MAX_PATH_INDEX, MAX_PATH_STEPS } from '../suite-sizes.ts';
import type { DerivationPath } from './path.ts';
import {
  type Curves,
  childOf,
  type DerivedKey,
  type ExtendedKey,
  type RootKey,
  rootOf,
  signingKeyOf,
} from './schemes.ts';

export const CURVES: Curves = {
  secp256k1: (point, scalar) => libsecp256k1().pointAddScalar(point, scalar, true),
  ed25519: (point, scalar) =>
    encodedEd25519.combine([point, encodedEd25519.multiplyBase(scalar)], []),
};

const CACHED_KEYS = 1_024;
const extendedKeys = new BoundedMap<string, ExtendedKey>(CACHED_KEYS);
const signingKeys = new WeakMap<ExtendedKey, DerivedKey>();

type Key = Omit<RootKey, 'suite'> & { readonly suite: SuiteName };

/**
 * Returns the node of the key tree at a path, as an xpub contains it.
 * @throws the errors of `childOf`.
 */
export function extendedKey({ suite, keyId, groupKey }: Key, path: DerivationPath): ExtendedKey {
  assert(isDerivationSuite(suite) && path.length <= MAX_PATH_STEPS, 'path must be valid');
  const index = path.at(-1);
  if (index === undefined) return rootOf({ suite, keyId, groupKey });
  assert(Number.isInteger(index) && index >= 0 && index <= MAX_PATH_INDEX, 'index must be valid');
  const name = [suite, keyId, toHex(groupKey), ...path].join('/');
  let key = extendedKeys.get(name);
  if (key === undefined) {
    key = childOf(suite, extendedKey({ suite, keyId, groupKey }, path.slice(0, -1)), index, CURVES);
    extendedKeys.set(name, key);
  }
  return key;
}

/**
 * Derives the key that signs at a path. For the empty path, that is the unchanged group key of any
 * suite. The chain code is empty if the suite has no derivation.
 * @throws the errors of `childOf`.
 */
export function deriveKey(key: Key, path: DerivationPath): DerivedKey {
  const { suite, groupKey } = key;
  if (path.length === 0) {
    const chainCode = isDerivationSuite(suite) ? extendedKey(key, []).chainCode : new Uint8Array();
    return { publicKey: groupKey, negate: false, tweak: 0n, chainCode };
  }
  assert(isDerivationSuite(suite), 'suite must have derivation');
  const descendant = extendedKey(key, path);
  const derived = signingKeys.get(descendant) ?? signingKeyOf(suite, descendant, CURVES);
  signingKeys.set(descendant, derived);
  return derived;
}
