/**
 * The part of the check of a signature that needs the curve libraries, which are slow to load.
 * @module
 */
import { toHex } from '../../base/bytes.ts';
import { type OptionFields, parseOptions } from '../../mpc/policy/request-options.ts';
import { type RequestParts, requestIdOf } from '../../mpc/request-id.ts';
import { wireOptions } from '../../mpc/signing-options.ts';
import { deriveKey } from '../../threshold/derivation/derive.ts';
import { isEcdsaSuite, isFrostSuite, type SuiteName } from '../../threshold/suite-names.ts';
import { verifyEcdsa } from '../../threshold/suites/ecdsa.ts';
import { messageDigest } from '../../threshold/suites/ecdsa-encoding.ts';
import { frostSuiteOf, suiteOf } from '../../threshold/suites/index.ts';
import { fromHex } from '../hex.ts';
import type { PinnedKey } from '../known-names.ts';
import type { Verifier } from '../signed-response.ts';
import type { Signature } from '../types.ts';

/** A BIP 340 public key omits the prefix of its even point. */
const pointOf = (suite: SuiteName, publicKey: Uint8Array): Uint8Array =>
  suite === 'secp256k1-tr' ? Uint8Array.of(2, ...publicKey) : publicKey;

export const ALL_SUITES: Verifier = {
  digest: messageDigest,
  verify({ suite, hash, publicKey, message, signature }) {
    try {
      if (hash && isEcdsaSuite(suite))
        return verifyEcdsa(suite, publicKey, hash, message, signature);
      return (
        isFrostSuite(suite) &&
        frostSuiteOf(suite).verify(pointOf(suite, publicKey), message, signature)
      );
    } catch {
      // The public key is not a point of the curve.
      return false;
    }
  },
};

/** Returns the fields of a response that follow from the key. `deriveKey` caches its results. */
export function expectedFields(
  key: PinnedKey,
  request: RequestParts,
  fields: OptionFields,
): Pick<Signature, 'publicKey' | 'requestId'> {
  const options = parseOptions(key, fields);
  const groupKey = pointOf(key.suite, fromHex(key.publicKey));
  const derived = deriveKey({ ...key, groupKey }, options.path).publicKey;
  return {
    publicKey: toHex(suiteOf(key.suite).publicKeyBytes(derived)),
    requestId: requestIdOf({ ...request, ...wireOptions(options) }),
  };
}
