/**
 * The disk encoding of an attestation: the public outcome of a DKG as this participant signed it.
 * It is stored beside the new share until all participants have signed, so that the session can be
 * resumed after a restart.
 * @module
 */

import { z } from 'zod';
import type { KeyId } from '../../../base/brands.ts';
import { decode, encode, field } from '../../../base/codec.ts';
import { LIMITS } from '../../../base/limits.ts';
import { ELEMENT_BYTES } from '../../../threshold/suite-sizes.ts';
import type { Attestation } from './machine/index.ts';

const attestationSchema = z.strictObject({
  v: z.literal(1),
  keyId: field.hash<KeyId>(),
  groupKey: field.bytesUpTo(ELEMENT_BYTES),
  commitments: z.array(field.bytesUpTo(ELEMENT_BYTES)).max(LIMITS.parties).readonly(),
  verifyingShares: z.array(field.bytesUpTo(ELEMENT_BYTES)).max(LIMITS.parties).readonly(),
  transcript: field.bytes(32),
});

/** The encoding contains only public values, never the share. */
export const encodeAttestation = ({ keyId, transcript, public: outcome }: Attestation) =>
  encode({
    v: 1,
    keyId,
    transcript,
    groupKey: outcome.groupKey,
    commitments: outcome.commitments,
    verifyingShares: outcome.verifyingShares,
  });

/** @throws BAD_MESSAGE. */
export function decodeAttestation(bytes: Uint8Array): Attestation {
  const { keyId, transcript, groupKey, commitments, verifyingShares } = decode(
    'attestation',
    attestationSchema,
    bytes,
    LIMITS.recordBytes,
  );
  return { keyId, transcript, public: { groupKey, commitments, verifyingShares } };
}
