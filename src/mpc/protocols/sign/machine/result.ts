/**
 * Result records: finished signatures as stored in the DHT. Identical requests have the same
 * request id on every node, so their results share one address no matter which host produced them
 * (invariant S6 in src/INVARIANTS.md).
 *
 * The record's author is a holder, a host with a share of the key. The author signs the record,
 * which is then checked in two stages. The DHT checks the schema, author and address. A reader,
 * which has the message and the key's list of holders, also verifies the threshold signature and
 * that the author is a holder. Never use a result that has passed only the first stage.
 * @module
 */

import { z } from 'zod';
import { BoundedMap } from '../../../../base/bounded-map.ts';
import type { ClusterId, KeyId, PeerId, RequestId, SessionId } from '../../../../base/brands.ts';
import { compareBytes, equalBytes, fromHex, toBase32, toHex } from '../../../../base/bytes.ts';
import { contentCidBytes, decode, encode, field, wireObject } from '../../../../base/codec.ts';
import {
  type OpenedEnvelope,
  openEnvelope,
  readStoredEnvelope,
} from '../../../../base/envelope.ts';
import { BzzzError, isBadMessage } from '../../../../base/errors.ts';
import { LIMITS } from '../../../../base/limits.ts';
import type { Signer } from '../../../../base/ports.ts';
import { SUITES } from '../../../../threshold/suite-names.ts';
import { ELEMENT_BYTES, LONGEST_SIGNATURE_BYTES } from '../../../../threshold/suite-sizes.ts';
import { verifyEcdsa } from '../../../../threshold/suites/ecdsa.ts';
import type { Suite } from '../../../../threshold/types.ts';
import { series } from '../../../../ucxl/address.ts';
import type { RecordKind } from '../../../../ucxl/kinds.ts';
import type { SigningRequest } from '../../../policy/request.ts';
import { requestIdOf } from '../../../request-id.ts';
import { wireOptionFields } from '../../../signing-option-schemas.ts';
import { OPTIONS_MISMATCH, optionsFitSuite, wireOptions } from '../../../signing-options.ts';
import type { KeyInfo, SignatureResult } from '../../../types.ts';

export const RESULT_TYPE = 'application/vnd.bzzz.result+cbor';

export const resultDomain = (clusterId: ClusterId): string => `bzzz/${clusterId}/mpc/result/1`;

/**
 * Encodes a request id for an address. It uses base32 (52 characters), because hex (64) is too long
 * for a part of an address.
 */
export function requestName(requestId: RequestId): string {
  const bytes = fromHex(requestId);
  if (bytes?.length !== 32) throw new BzzzError('INTERNAL', `invalid request ID: ${requestId}`);
  return toBase32(bytes);
}

/**
 * Returns the address of a request's results.
 * @param cluster the cluster's name.
 */
export const resultAddress = (cluster: string, requestId: RequestId): string =>
  `ucxl://mpc:sign@${cluster}:${requestName(requestId)}/result`;

const bytes = (length: number): z.ZodType<Uint8Array> => field.bytes(length);
const groupKey: z.ZodType<Uint8Array> = field.bytesUpTo(ELEMENT_BYTES);
const signature: z.ZodType<Uint8Array> = field.bytesUpTo(LONGEST_SIGNATURE_BYTES);

const schema = wireObject({
  v: z.literal(1),
  requestId: field.hash<RequestId>(),
  clusterId: field.hash<ClusterId>(),
  keyId: field.hash<KeyId>(),
  sid: field.hash<SessionId>(),
  suite: z.enum(SUITES),
  purpose: field.text(LIMITS.purposeBytes),
  messageHash: bytes(32),
  ...wireOptionFields,
  groupKey,
  signature,
  signers: z.array(field.peerId).min(2).max(LIMITS.parties).readonly(),
}).refine(optionsFitSuite, OPTIONS_MISMATCH);

/**
 * The payload of a result. It includes the key's purpose and the hash and path, because the request
 * id covers them and any node must be able to recompute that id. `groupKey` is never a derived key.
 */
export type ResultRecord = Readonly<z.infer<typeof schema>>;

/**
 * A result whose schema, envelope and request id are valid. The threshold signature is unverified.
 */
export interface OpenedResult {
  readonly author: PeerId;
  readonly record: ResultRecord;
  readonly envelope: Uint8Array;
  /** CID of the envelope. Among valid results, the smallest CID wins. */
  readonly cid: Uint8Array;
}

/** A result whose threshold signature is valid and whose author holds a share of the key. */
export interface VerifiedResult extends OpenedResult {
  readonly verified: true;
}

/** Builds the record for a request's finished signature. */
export function resultRecord(
  { key, messageHash, options, requestId }: SigningRequest,
  clusterId: ClusterId,
  made: Pick<ResultRecord, 'sid' | 'signature' | 'signers'>,
): ResultRecord {
  const { keyId, suite, purpose, groupKey } = key;
  const { sid, signature, signers } = made;
  const request = { requestId, clusterId, keyId, suite, purpose, messageHash };
  return { v: 1, ...request, ...wireOptions(options), groupKey, sid, signature, signers };
}

/** Signs a result record with this holder's host key. */
export const signResult = (record: ResultRecord, signer: Signer): Uint8Array =>
  signer.seal(resultDomain(record.clusterId), encode(record));

/** Like {@link signResult}, for a signature that this holder has verified. */
export function ownResult(record: ResultRecord, signer: Signer): VerifiedResult {
  const envelope = signResult(record, signer);
  const cid = contentCidBytes(envelope);
  return { author: signer.peerId, record, envelope, cid, verified: true };
}

/**
 * Decodes a result and checks its size, schema, envelope signature and request id.
 * @throws BAD_MESSAGE.
 */
export function openResult(
  envelope: Uint8Array,
  clusterId: ClusterId,
  open: (domain: string, envelope: Uint8Array) => OpenedEnvelope = openEnvelope,
): OpenedResult {
  if (envelope.length > LIMITS.candidateBytes) {
    throw new BzzzError('BAD_MESSAGE', `signature record is too large: ${envelope.length} bytes`);
  }
  const cid = contentCidBytes(envelope);
  const name = toHex(cid);
  const cached = open === openEnvelope ? openedCache.get(name) : undefined;
  if (cached?.record.clusterId === clusterId) return cached;
  const bytes = new Uint8Array(envelope);
  const { signer, payload } = open(resultDomain(clusterId), bytes);
  const record = decode('signature record', schema, payload, LIMITS.candidateBytes);
  if (record.clusterId !== clusterId || requestIdOf(record) !== record.requestId) {
    throw new BzzzError(
      'BAD_MESSAGE',
      'signature record does not match its cluster ID or request ID',
    );
  }
  const opened = { author: signer, record, envelope: bytes, cid };
  if (open === openEnvelope) openedCache.set(name, opened);
  return opened;
}

/** Like {@link openResult}, for a record of any cluster. */
export function openSavedResult(envelope: Uint8Array): OpenedResult {
  const { payload } = readStoredEnvelope('', envelope);
  const { clusterId } = decode('signature record', schema, payload, LIMITS.candidateBytes);
  return openResult(envelope, clusterId);
}

/** Cache by CID. The session, the DHT and readers all decode the same result. */
const openedCache = new BoundedMap<string, OpenedResult>(512);

/** The inputs needed to verify a result. */
export interface ResultContext
  extends Pick<
    SigningRequest,
    'key' | 'message' | 'messageHash' | 'derived' | 'ecdsa' | 'requestId'
  > {
  readonly suite: Suite;
  /**
   * The epochs to try after `key`. Each refresh or reshare starts a new epoch, which may have other
   * holders, but earlier signatures stay valid.
   */
  readonly epochs?: readonly Pick<KeyInfo, 'threshold' | 'parties'>[];
}

/**
 * Verifies a result, using an implementation that is independent of the signing code.
 * @throws BAD_MESSAGE if the author, key, signers, message or signature is wrong.
 */
export function verifyResult(opened: OpenedResult, context: ResultContext): VerifiedResult {
  let first: unknown;
  for (const { threshold, parties } of [context.key, ...(context.epochs ?? [])]) {
    try {
      checkHolders(opened, { ...context.key, threshold, parties });
    } catch (error) {
      first ??= error;
      continue;
    }
    // All epochs share the group key, so the signature needs to be checked only once.
    return verifySignature(opened, context);
  }
  throw first;
}

const refuse = ({ author }: OpenedResult, problem: string): never => {
  throw new BzzzError('BAD_MESSAGE', `rejected signature from ${author}: ${problem}`);
};

/**
 * @throws BAD_MESSAGE unless the record matches the key, and its author and signers are holders in
 * this epoch.
 */
function checkHolders(opened: OpenedResult, key: KeyInfo): void {
  const { record, author } = opened;
  const index = new Map(key.parties.map((party) => [party.peerId, party.index]));
  if (!index.has(author)) refuse(opened, 'that host is not a holder of the key');
  if (
    record.keyId !== key.keyId ||
    record.suite !== key.suite ||
    record.purpose !== key.purpose ||
    !equalBytes(record.groupKey, key.groupKey)
  ) {
    refuse(opened, 'the signature is for a different key');
  }
  const signers = record.signers.map((peer) => index.get(peer) ?? 0);
  const ascending = signers.every((n, i) => n > (signers[i - 1] ?? 0));
  if (signers.length !== key.threshold || !ascending) {
    refuse(opened, 'the signers must be exactly a threshold of the holders');
  }
}

/** @throws BAD_MESSAGE unless the result holds a valid signature of this message under this key. */
function verifySignature(opened: OpenedResult, context: ResultContext): VerifiedResult {
  const { record } = opened;
  if (!equalBytes(record.messageHash, context.messageHash))
    refuse(opened, 'the signature is for a different message');
  if (record.requestId !== context.requestId)
    refuse(opened, 'the signature is for a different hash or path');
  if (!isValidSignature(record.signature, context)) refuse(opened, 'verification failed');
  return { ...opened, verified: true };
}

export function isValidSignature(
  signature: Uint8Array,
  { derived, message, ecdsa, suite }: ResultContext,
): boolean {
  if (suite.use === 'frost') return suite.verify(derived.publicKey, message, signature);
  if (ecdsa === undefined || !(message instanceof Uint8Array)) return false;
  return verifyEcdsa(ecdsa.suite, ecdsa.publicKey, ecdsa.hash, message, signature);
}

/** Orders the valid results of one request. The first one wins. */
export const compareResults = (
  a: Pick<OpenedResult, 'cid'>,
  b: Pick<OpenedResult, 'cid'>,
): number => compareBytes(a.cid, b.cid);

/** True if a result sorts before all the results that are already stored at its address. */
export const replacesAll = (envelope: Uint8Array, stored: readonly Uint8Array[]): boolean => {
  const own = { cid: contentCidBytes(envelope) };
  return stored.every((other) => compareResults(own, { cid: contentCidBytes(other) }) < 0);
};

/**
 * Picks the valid result with the smallest CID from the records at one address, so that all readers
 * pick the same result (invariant S6).
 * @returns undefined if no record is valid for this key, message and purpose.
 */
export function chooseResult(
  candidates: readonly Uint8Array[],
  clusterId: ClusterId,
  context: ResultContext,
  open: (domain: string, envelope: Uint8Array) => OpenedEnvelope = openEnvelope,
): VerifiedResult | undefined {
  let best: VerifiedResult | undefined;
  for (const candidate of candidates) {
    try {
      const opened = openResult(candidate, clusterId, open);
      if (best === undefined || compareResults(opened, best) < 0)
        best = verifyResult(opened, context);
    } catch (error) {
      // Any member can write a record to this address, so skip invalid records.
      if (!isBadMessage(error)) throw error;
    }
  }
  return best;
}

/** Converts a result to the form returned to clients. */
export const toSignatureResult = ({ record }: VerifiedResult): SignatureResult => ({
  keyId: record.keyId,
  requestId: record.requestId,
  sid: record.sid,
  signature: record.signature,
  messageHash: record.messageHash,
  signers: record.signers,
});

/**
 * Defines the DHT record type: one result per author at
 * `ucxl://mpc:sign@<cluster>:<request>/result`.
 */
export function resultKind(cluster: string, clusterId: ClusterId): RecordKind {
  return {
    name: 'result',
    cardinality: 'perAuthor',
    maxBytes: LIMITS.candidateBytes,
    matches: ({ agent, role, project, path }) =>
      agent === 'mpc' && role === 'sign' && project === cluster && path === 'result',
    verify(address, bytes) {
      const { author, record } = openResult(bytes, clusterId);
      if (address.task !== requestName(record.requestId)) {
        throw new BzzzError(
          'BAD_MESSAGE',
          `${series(address)} is not the address of this signature`,
        );
      }
      return { writer: author, type: RESULT_TYPE };
    },
  };
}
