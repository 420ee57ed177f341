/**
 * Checks a signature against its request, for hosts and clients that took no part in the session.
 *
 * A result has only the SHA-256 of its message. That is enough for ECDSA with SHA-256. Every other
 * signature covers a different digest, and anyone can forge a signature for a digest or a Schnorr
 * challenge of their choice, so those need the message.
 * @module
 */

import { equalBytes, sha256, toHex } from '../../../base/bytes.ts';
import { BzzzError } from '../../../base/errors.ts';
import type { EcdsaHash } from '../../../formats/types.ts';
import { deriveKey } from '../../../threshold/derivation/derive.ts';
import { isEcdsaSuite } from '../../../threshold/suite-names.ts';
import { verifyEcdsa } from '../../../threshold/suites/ecdsa.ts';
import { frostSuiteOf, suiteOf } from '../../../threshold/suites/index.ts';
import type { KeyView, SignResponse } from '../../api/responses.ts';
import type { RequestParts } from '../../request-id.ts';
import { optionFields, optionsFitSuite, optionsOf } from '../../signing-options.ts';
import type { WireOptions } from '../../types.ts';

type KeyIdentity = Pick<KeyView, 'keyId' | 'name' | 'suite' | 'publicKey'>;

interface SignedRequest extends Pick<RequestParts, 'messageHash' | keyof WireOptions> {
  readonly signature: Uint8Array;
}

interface Examined {
  /** Undefined if the signature cannot be verified without the message. */
  readonly isValid: boolean | undefined;
  readonly fields: Pick<SignResponse, 'signature' | 'suite' | 'publicKey' | 'messageHash'> & {
    readonly hash?: EcdsaHash;
    readonly path?: string;
  };
}

/** @throws BAD_REQUEST unless the message has this hash. */
export function requireMessage(messageHash: Uint8Array, message: Uint8Array): void {
  if (equalBytes(sha256(message), messageHash)) return;
  throw new BzzzError('BAD_REQUEST', 'the result is for a different message', {
    hint: 'specify the exact bytes that were signed',
    details: { messageHash: toHex(messageHash) },
  });
}

/** @throws BAD_REQUEST if the request is for another message. */
export function examineSignature(
  key: KeyIdentity,
  request: SignedRequest,
  message?: Uint8Array,
): Examined {
  const { messageHash, signature } = request;
  if (message !== undefined) requireMessage(messageHash, message);
  const { suite } = key;
  const options = optionsOf(request);
  const { hash, path, merkleRoot } = options;
  // A BIP 340 public key omits the prefix of its even point.
  const groupKey = Buffer.from(
    suite === 'secp256k1-tr' ? `02${key.publicKey}` : key.publicKey,
    'hex',
  );
  const fits = optionsFitSuite({ ...request, suite });
  const derived = fits ? deriveKey({ ...key, groupKey }, path, merkleRoot).publicKey : groupKey;
  const fields = {
    signature: toHex(signature),
    suite,
    publicKey: toHex(suiteOf(suite).publicKeyBytes(derived)),
    messageHash: toHex(messageHash),
    ...optionFields(options),
  };
  if (!fits) return { fields, isValid: false };
  if (!isEcdsaSuite(suite) || hash === undefined)
    return { fields, isValid: message && frostSuiteOf(suite).verify(derived, message, signature) };
  return {
    fields,
    isValid:
      message === undefined && hash === 'sha256'
        ? verifyEcdsa(suite, derived, 'none', messageHash, signature)
        : message && verifyEcdsa(suite, derived, hash, message, signature),
  };
}
