/**
 * Results: finished signatures as records. Equal requests have the same id on all nodes, and so the
 * same record address, whoever made them (S6).
 *
 * A result is signed by a holder of the key and checked in two steps. The record store checks
 * schema, author and address. A reader, who has the message and the certificate, verifies the
 * signature itself, and that the author is a holder. Never use a result after the first step only.
 * @module
 */

import { z } from 'zod';
import { BoundedMap } from '../../../../base/bounded-map.ts';
import type { ClusterId, KeyId, PeerId, RequestId, SessionId } from '../../../../base/brands.ts';
import { compareBytes, equalBytes, fromHex, toBase32, toHex } from '../../../../base/bytes.ts';
import { contentCid, decode, encode, field, wireObject } from '../../../../base/codec.ts';
import { type OpenedEnvelope, openEnvelope } from '../../../../base/envelope.ts';
import { BzzzError, isBadMessage } from '../../../../base/errors.ts';
import { LIMITS } from '../../../../base/limits.ts';
import type { Signer } from '../../../../base/ports.ts';
import { series } from '../../../../ucxl/address.ts';
import type { RecordKind } from '../../../../ucxl/kinds.ts';
import { requestIdOf } from '../../../request-id.ts';
import { ELEMENT_BYTES, LONGEST_SIGNATURE_BYTES } from '../../../suite-sizes.ts';
import type { Message, Suite } from '../../../suites/types.ts';
import type { KeyInfo, SignatureResult } from '../../../types.ts';
import { SUITES } from '../../../types.ts';

/** Media type of a result record. */
const RESULT_TYPE = 'application/vnd.bzzz.result+cbor';

/** Signature domain of the results of one cluster. */
export const resultDomain = (clusterId: ClusterId): string => `bzzz/${clusterId}/mpc/result/1`;

/**
 * The request id as part of an address: 52 characters of base32, because 64 of hex are too long.
 */
export function requestName(requestId: RequestId): string {
  const bytes = fromHex(requestId);
  if (bytes?.length !== 32) throw new BzzzError('INTERNAL', `not a request id: ${requestId}`);
  return toBase32(bytes);
}

/** The record address of a result. @param cluster the cluster's name. */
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
  groupKey,
  signature,
  signers: z.array(field.peerId).min(2).max(LIMITS.parties).readonly(),
});

/** The payload of a result. It has the purpose so that every node can recompute the request id. */
export type ResultRecord = Readonly<z.infer<typeof schema>>;

/** A result with valid schema, author and request id. Its signature is not verified yet. */
export interface OpenedResult {
  readonly author: PeerId;
  readonly record: ResultRecord;
  readonly envelope: Uint8Array;
  /** Content id of the envelope. The valid result with the smallest one is the answer. */
  readonly cid: Uint8Array;
}

/** A result with a verified signature for a key and message, by a holder of the key. */
export interface VerifiedResult extends OpenedResult {
  readonly verified: true;
}

/** Signs a result record as a holder of the key. */
export const sealResult = (record: ResultRecord, signer: Signer): Uint8Array =>
  signer.seal(resultDomain(record.clusterId), encode(record));

/**
 * Opens a result, and checks its size, schema, author and request id.
 * @throws BAD_MESSAGE.
 */
export function openResult(
  envelope: Uint8Array,
  clusterId: ClusterId,
  open: (domain: string, envelope: Uint8Array) => OpenedEnvelope = openEnvelope,
): OpenedResult {
  if (envelope.length > LIMITS.candidateBytes) {
    throw new BzzzError(
      'BAD_MESSAGE',
      `the record of a signature is too long: ${envelope.length} bytes`,
    );
  }
  const bytes = new Uint8Array(envelope);
  const cid = contentCid(bytes).bytes;
  const name = `${clusterId} ${toHex(cid)}`;
  const before = open === openEnvelope ? known.get(name) : undefined;
  if (before !== undefined) return before;
  const { signer, payload } = open(resultDomain(clusterId), bytes);
  const record = decode('the record of a signature', schema, payload, LIMITS.candidateBytes);
  if (record.clusterId !== clusterId || requestIdOf(record) !== record.requestId) {
    throw new BzzzError(
      'BAD_MESSAGE',
      'the record of a signature names another request than its own',
    );
  }
  const opened = { author: signer, record, envelope: bytes, cid };
  if (open === openEnvelope) known.set(name, opened);
  return opened;
}

/** Opened results by cluster and CID, because session, store and readers open the same one. */
const known = new BoundedMap<string, OpenedResult>(512);

/** What a reader needs to verify a result. */
export interface ResultContext {
  readonly key: KeyInfo;
  readonly message: Message;
  /** Its SHA-256. */
  readonly messageHash: Uint8Array;
  readonly suite: Suite;
}

/**
 * Verifies a result, with an implementation that is not used for signing.
 * @throws BAD_MESSAGE if author, key, signers, message or signature are wrong.
 */
export function verifyResult(opened: OpenedResult, context: ResultContext): VerifiedResult {
  checkHolders(opened, context.key);
  return verifySignature(opened, context);
}

/**
 * Verifies a result of a key that may have had other holders when it was made: a signature stands.
 * @param epochs of the key, at least one, the likeliest first.
 * @throws as `verifyResult` does for the first of them whose holders fit, or else the first of all.
 */
export function verifyResultOfAny(
  opened: OpenedResult,
  epochs: readonly KeyInfo[],
  context: Omit<ResultContext, 'key'>,
): VerifiedResult {
  let first: unknown;
  for (const key of epochs) {
    try {
      checkHolders(opened, key);
    } catch (error) {
      first ??= error;
      continue;
    }
    // All epochs have one group key: a signature that is wrong for one of them is wrong for all.
    return verifySignature(opened, { ...context, key });
  }
  throw first;
}

const refuse = ({ author }: OpenedResult, what: string): never => {
  throw new BzzzError('BAD_MESSAGE', `the signature that ${author} sent cannot be used: ${what}`);
};

/** @throws BAD_MESSAGE unless holders of this epoch of the key can have made and sealed it. */
function checkHolders(opened: OpenedResult, key: KeyInfo): void {
  const { record, author } = opened;
  const index = new Map(key.parties.map((party) => [party.peerId, party.index]));
  if (!index.has(author)) refuse(opened, 'that host holds no share of the key');
  if (
    record.keyId !== key.keyId ||
    record.suite !== key.suite ||
    record.purpose !== key.purpose ||
    !equalBytes(record.groupKey, key.groupKey)
  ) {
    refuse(opened, 'it is of another key');
  }
  const signers = record.signers.map((peer) => index.get(peer) ?? 0);
  const ascending = signers.every((n, i) => n > (signers[i - 1] ?? 0));
  if (signers.length !== key.threshold || !ascending) {
    refuse(opened, 'its signers are not as many holders as the threshold');
  }
}

/** @throws BAD_MESSAGE unless it is a signature of this message by this key. */
function verifySignature(
  opened: OpenedResult,
  { key, message, messageHash, suite }: ResultContext,
): VerifiedResult {
  const { record } = opened;
  if (!equalBytes(record.messageHash, messageHash)) refuse(opened, 'it is of another message');
  if (!suite.verify(key.groupKey, message, record.signature)) {
    refuse(opened, 'it is not valid');
  }
  return { ...opened, verified: true };
}

/** Sorts valid results of one request. The first one is the answer. */
export const compareResults = (
  a: Pick<OpenedResult, 'cid'>,
  b: Pick<OpenedResult, 'cid'>,
): number => compareBytes(a.cid, b.cid);

/** Whether a result comes before all others at its address. */
export const replacesAll = (envelope: Uint8Array, standing: readonly Uint8Array[]): boolean => {
  const own = { cid: contentCid(envelope).bytes };
  return standing.every((one) => compareResults(own, { cid: contentCid(one).bytes }) < 0);
};

/**
 * Chooses the answer among the candidates at one address: the valid result with the smallest CID,
 * so that all readers choose the same one (S6).
 * @returns undefined when none is a valid result of this key, message and purpose.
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
      const result = verifyResult(openResult(candidate, clusterId, open), context);
      if (best === undefined || compareResults(result, best) < 0) best = result;
    } catch (error) {
      // Any member can write a candidate, so invalid ones are skipped.
      if (!isBadMessage(error)) throw error;
    }
  }
  return best;
}

/** The result in the form that clients get. */
export const toSignatureResult = ({ record }: VerifiedResult): SignatureResult => ({
  keyId: record.keyId,
  requestId: record.requestId,
  sid: record.sid,
  signature: record.signature,
  messageHash: record.messageHash,
  signers: record.signers,
});

/** The record kind of results: at `ucxl://mpc:sign@<cluster>:<request>/result`, one per author. */
export function resultKind(cluster: string, clusterId: ClusterId): RecordKind {
  return {
    name: 'result',
    copies: 'perAuthor',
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
