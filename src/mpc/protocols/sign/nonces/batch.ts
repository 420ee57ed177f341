/**
 * Wire messages for FROST preprocessing, in which a coordinator collects nonce commitments before
 * it needs them. The coordinator sends a request, and the holder of a key share responds with a
 * batch of commitments under a single signature. The request is unsigned, because the stream
 * authenticates its sender.
 *
 * | message | sender      | content                                                           |
 * | ------- | ----------- | ----------------------------------------------------------------- |
 * | request | coordinator | key, epoch, coordinator's boot counter, number of pairs           |
 * | batch   | holder      | key, epoch, coordinator, holder's boot counter, numbered pairs    |
 *
 * An epoch is a generation of the key's shares, and a boot counter counts the starts of a host's
 * daemon. `driver` is the wire name of the coordinator.
 * @module
 */

import { z } from 'zod';
import type { ClusterId, KeyId, PeerId } from '../../../../base/brands.ts';
import { decode, encode, field, wireObject } from '../../../../base/codec.ts';
import { type OpenedEnvelope, openEnvelope } from '../../../../base/envelope.ts';
import { BzzzError } from '../../../../base/errors.ts';
import type { Signer } from '../../../../base/ports.ts';
import { ELEMENT_BYTES } from '../../../../threshold/suite-sizes.ts';
import { NONCE_LIMITS } from './types.ts';

const nonceDomain = (clusterId: ClusterId): string => `bzzz/${clusterId}/mpc/nonces/1`;

/** Maximum size of an encoded request. */
const REQUEST_BYTES = 1_024;
/** Maximum size of a signed batch. */
const BATCH_BYTES = 32_768;

const keyEpoch = { v: z.literal(1), keyId: field.hash<KeyId>(), epoch: field.uint };
const point = field.bytesUpTo(ELEMENT_BYTES);

const requestSchema = wireObject({
  ...keyEpoch,
  driverBoot: field.uint,
  count: z.int().min(1).max(NONCE_LIMITS.batchPairs),
});
export type NonceRequest = Readonly<z.infer<typeof requestSchema>>;

const batchSchema = wireObject({
  ...keyEpoch,
  driver: field.peerId,
  holderBoot: field.uint,
  /** Sequence number of the first pair. The others follow consecutively. */
  first: z.int().min(1),
  pairs: z
    .array(wireObject({ hiding: point, binding: point }))
    .min(1)
    .max(NONCE_LIMITS.batchPairs)
    .readonly(),
});
export type NonceBatch = Readonly<z.infer<typeof batchSchema>>;

export const encodeNonceRequest = (request: Omit<NonceRequest, 'v'>): Uint8Array =>
  encode({ v: 1, ...request });

/** @throws BAD_MESSAGE if the request is too large or malformed. */
export const decodeNonceRequest = (bytes: Uint8Array): NonceRequest =>
  decode('nonce commitment request', requestSchema, bytes, REQUEST_BYTES);

/** Signs a batch with the holder's host key. */
export const signBatch = (
  batch: Omit<NonceBatch, 'v'>,
  clusterId: ClusterId,
  signer: Signer,
): Uint8Array => signer.seal(nonceDomain(clusterId), encode({ v: 1, ...batch }));

/**
 * Decodes a batch and verifies that `holder` made it for `coordinator`. Does not validate the
 * points.
 * @throws BAD_MESSAGE for a bad size, signature or schema, or another holder or coordinator.
 */
export function openBatch(
  envelope: Uint8Array,
  { clusterId, holder, coordinator }: { clusterId: ClusterId; holder: PeerId; coordinator: PeerId },
  open: (domain: string, envelope: Uint8Array) => OpenedEnvelope = openEnvelope,
): NonceBatch {
  if (envelope.length > BATCH_BYTES) {
    throw new BzzzError(
      'BAD_MESSAGE',
      `commitment batch from ${holder} is too large: ${envelope.length} bytes`,
    );
  }
  const { signer, payload } = open(nonceDomain(clusterId), envelope);
  const batch = decode('nonce commitment batch', batchSchema, payload, BATCH_BYTES);
  if (signer !== holder || batch.driver !== coordinator) {
    throw new BzzzError(
      'BAD_MESSAGE',
      `${holder} sent commitments that ${signer} generated for ${batch.driver}`,
    );
  }
  return batch;
}
