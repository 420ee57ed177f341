/**
 * The `ristretto255` suite: FROST(ristretto255, SHA-512), RFC 9591 §6.2. It produces the RFC's
 * Schnorr signatures, which no standard tool verifies.
 * @module
 */
import { ristretto255, ristretto255_FROST } from '@noble/curves/ed25519.js';
import { sha512 } from '../../base/bytes.ts';
import { BzzzError } from '../../base/errors.ts';
import { computeChallenge } from '../frost/helpers.ts';
import { encodedRistretto255 } from '../groups/encoded-sodium.ts';
import { decodePoint, type Group, taggedSha512 } from '../groups/group.ts';
import { sodiumField } from '../groups/sodium-field.ts';
import type { FrostSuite } from '../types.ts';
import { ristrettoVerifier } from '../verifiers/ristretto.ts';
import { createSuite } from './create-suite.ts';

const CONTEXT = 'FROST-RISTRETTO255-SHA512-v1';
const ELEMENT_BYTES = 32;

type Element = InstanceType<typeof ristretto255.Point>;

const group: Group<Element> = {
  context: CONTEXT,
  Point: ristretto255.Point,
  pointBytes: ELEMENT_BYTES,
  hash: sha512,
  wideHash: taggedSha512,
  scalars: sodiumField,
  multiplyBase: encodedRistretto255.multiplyBase,
  proofPointBytes: ELEMENT_BYTES,
  decodeProofPoint: (bytes) => decodePoint(group, 'proof', bytes),
  encoded: encodedRistretto255,
  normalise: (groupKey) => groupKey,
  isNormal: () => true,
};

export const ristretto255Suite: FrostSuite = createSuite<Element>({
  name: 'ristretto255',
  group,
  frost: ristretto255_FROST,
  computeChallenge: computeChallenge(group),
  adjustOutcome: (commitments) => commitments,
  encodeSignature: (nonce, response) => new Uint8Array(Buffer.concat([nonce, response])),
  verify: ristrettoVerifier(CONTEXT),
  publicKeyBytes(groupKey) {
    if (groupKey.length === ELEMENT_BYTES) return new Uint8Array(groupKey);
    throw new BzzzError(
      'BAD_MESSAGE',
      `invalid public key length: expected ${ELEMENT_BYTES} bytes, got ${groupKey.length}`,
    );
  },
});
