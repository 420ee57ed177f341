/**
 * The two messages that bring nonce commitments to a driver before it needs them. The driver
 * requests them from a holder, and the holder answers with a batch, which has one signature for all
 * its pairs. The request is not signed: the authenticated stream tells who sent it.
 *
 * | message | from   | content                                                                |
 * | ------- | ------ | ---------------------------------------------------------------------- |
 * | request | driver | key, epoch, number of the driver's run, number of pairs                |
 * | batch   | holder | signed: key, epoch, driver, number of the holder's run, numbered pairs |
 * @module
 */

import { z } from 'zod';
import type { ClusterId, KeyId, PeerId } from '../../../../base/brands.ts';
import { decode, encode, field, wireObject } from '../../../../base/codec.ts';
import { type OpenedEnvelope, openEnvelope } from '../../../../base/envelope.ts';
import { BzzzError } from '../../../../base/errors.ts';
import type { Signer } from '../../../../base/ports.ts';
import { ELEMENT_BYTES } from '../../../suite-sizes.ts';
import { NONCE_LIMITS } from './types.ts';

/** Signature domain of batches of one cluster. */
const nonceDomain = (clusterId: ClusterId): string => `bzzz/${clusterId}/mpc/nonces/1`;

/** Longest encoded request, in bytes. */
const REQUEST_BYTES = 1_024;
/** Longest signed batch, in bytes. */
const BATCH_BYTES = 32_768;

const keyEpoch = { v: z.literal(1), keyId: field.hash<KeyId>(), epoch: field.uint };
const point = field.bytesUpTo(ELEMENT_BYTES);

const requestSchema = wireObject({
  ...keyEpoch,
  driverBoot: field.uint,
  count: z.int().min(1).max(NONCE_LIMITS.batchPairs),
});
/** A driver's request. */
export type NonceRequest = Readonly<z.infer<typeof requestSchema>>;

const batchSchema = wireObject({
  ...keyEpoch,
  driver: field.peerId,
  holderBoot: field.uint,
  /** Number of the first pair; those of the others follow without a gap. */
  first: z.int().min(1),
  pairs: z
    .array(wireObject({ hiding: point, binding: point }))
    .min(1)
    .max(NONCE_LIMITS.batchPairs)
    .readonly(),
});
/** A holder's answer. */
export type NonceBatch = Readonly<z.infer<typeof batchSchema>>;

/** Encodes a request. */
export const encodeNonceRequest = (request: Omit<NonceRequest, 'v'>): Uint8Array =>
  encode({ v: 1, ...request });

/** Decodes a request. @throws BAD_MESSAGE. */
export const decodeNonceRequest = (bytes: Uint8Array): NonceRequest =>
  decode('a request for commitments', requestSchema, bytes, REQUEST_BYTES);

/** Signs a batch as its holder. */
export const sealBatch = (
  batch: Omit<NonceBatch, 'v'>,
  clusterId: ClusterId,
  signer: Signer,
): Uint8Array => signer.seal(nonceDomain(clusterId), encode({ v: 1, ...batch }));

/**
 * Opens a batch that `holder` made for `driver`. Does not check the points.
 * @throws BAD_MESSAGE: size, signature, schema, or another holder or driver.
 */
export function openBatch(
  envelope: Uint8Array,
  { clusterId, holder, driver }: { clusterId: ClusterId; holder: PeerId; driver: PeerId },
  open: (domain: string, envelope: Uint8Array) => OpenedEnvelope = openEnvelope,
): NonceBatch {
  if (envelope.length > BATCH_BYTES) {
    throw new BzzzError(
      'BAD_MESSAGE',
      `the commitments of ${holder} are too long: ${envelope.length} bytes`,
    );
  }
  const { signer, payload } = open(nonceDomain(clusterId), envelope);
  const batch = decode('commitments for signatures', batchSchema, payload, BATCH_BYTES);
  if (signer !== holder || batch.driver !== driver) {
    throw new BzzzError(
      'BAD_MESSAGE',
      `${holder} sent commitments that ${signer} made for ${batch.driver}`,
    );
  }
  return batch;
}
