/**
 * A host's internal representation of a signing request. The message may be large, so each host
 * hashes and parses it only once, and all later steps take the results from the request.
 * @module
 */
import type { ClusterId, RequestId } from '../../base/brands.ts';
import { sha256 } from '../../base/bytes.ts';
import { BzzzError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import { parseKeccakMessage } from '../../formats/ethereum/parse.ts';
import { parseMessage } from '../../formats/parse-message.ts';
import { describeDigest, describeRaw, rawMessage } from '../../formats/raw.ts';
import { parseSolanaTransaction } from '../../formats/solana/parse.ts';
import { isStandardSuite, type ParsedMessage } from '../../formats/types.ts';
import type { Message } from '../../threshold/types.ts';
import { requestIdOf, requestIdsOf } from '../request-id.ts';
import { wireOptions } from '../signing-options.ts';
import type { KeyInfo, Origin, SigningOptions, SignProposal } from '../types.ts';
import type { Clearance } from './authority.ts';
import { withAccount } from './ecdsa-request.ts';
import { type Spend, spendOf } from './psbt-request.ts';
import { type PreparedSigning, prepareSigning } from './request-options.ts';

/** The bytes that accompany a signing request. */
export interface Content {
  readonly message: Message;
  /**
   * The preimage: the content whose hash is in the message, for hosts and operators to review. It
   * is not signed itself. `shown` is its name on the wire and in the API.
   */
  readonly shown?: Uint8Array | undefined;
}

/**
 * A message and its preimage together may exceed the message size limit by this much. A message
 * that has a preimage takes only a few hundred bytes.
 */
const MESSAGE_HEADROOM_BYTES = 4_096;

/** The part of a key that is needed to hash and decode its requests. */
export type DecodingKey = Pick<KeyInfo, 'keyId' | 'purpose' | 'suite' | 'groupKey'>;

/** A message with the key that is to sign it. Create it only with {@link hashRequest}. */
export interface SigningRequest<Key = KeyInfo> extends Content, PreparedSigning {
  readonly key: Key;
  /** Returns the parsed message. It parses on the first call and caches the result. */
  readonly parsed: () => ParsedMessage;
  /** Set if the message is the sighash of an input of the PSBT in `shown`. */
  readonly spend?: Spend | undefined;
  /** SHA-256 of the message. */
  readonly messageHash: Uint8Array;
  /** Equal on all hosts for the same key, purpose, message and options. */
  readonly requestId: RequestId;
  /** The requester's note. It is neither signed with the key nor part of the request id. */
  readonly meta?: string | undefined;
  /** Set once the request is in a session, unless the proposal is of version 1. */
  readonly origin?: Origin | undefined;
  /** Set for a managed CA. `key` is then the result of `effectiveKey`. */
  readonly clearance?: Clearance | undefined;
}

/**
 * @throws TOO_LARGE if an in-memory message or its preimage is larger than 1 MiB; the errors of
 * `prepareSigning`.
 */
export function hashRequest<Key extends DecodingKey>(
  key: Key,
  {
    message,
    shown: preimage,
    options = { path: [] },
  }: Content & { readonly options?: SigningOptions },
  clusterId: ClusterId,
): SigningRequest<Key> {
  const inMemory = message instanceof Uint8Array;
  if (inMemory && message.length > LIMITS.signMessageBytes) {
    throw new BzzzError('TOO_LARGE', `message is too large: ${message.length} bytes`, {
      why: `at most ${LIMITS.signMessageBytes} bytes can be sent to the holders in a request`,
      hint: 'sign a digest of the message instead, such as its SHA-256 hash',
      details: { size: message.length, limit: LIMITS.signMessageBytes },
    });
  }
  checkPreimageSize(message, preimage);
  const messageHash = inMemory ? sha256(message) : message.sha256;
  const { keyId, purpose, suite } = key;
  const spend = spendOf(key, message, preimage, options);
  if (spend === undefined && options.merkleRoot !== undefined)
    throw new BzzzError('BAD_MESSAGE', 'a request with a Merkle root must be an input of its PSBT');
  const prepared = prepareSigning(key, message, options);
  const { ecdsa, derived } = prepared;
  // Formats compare the keys in a message with the key that signs it.
  const groupKey = derived.publicKey;
  const requestId = requestIdOf({
    clusterId,
    keyId,
    purpose,
    messageHash,
    ...wireOptions(options),
  });
  let cached = spend?.parsed;
  const parse = (): ParsedMessage => {
    if (ecdsa?.hash === 'none') return describeDigest(ecdsa.digest);
    if (ecdsa?.hash === 'keccak256' && inMemory) {
      const input = { message, messageHash, preimage, groupKey };
      return withAccount(parseKeccakMessage(suite, input), groupKey, options.path);
    }
    const raw = inMemory ? rawMessage(message, messageHash) : { ...message, size: message.length };
    // Verifiers of the structured formats do not accept the signatures of other suites.
    if (!isStandardSuite(suite)) return describeRaw(raw, { resembles: [], undecided: [] });
    if (!inMemory) return describeRaw(raw);
    const input = { message, messageHash, preimage, suite, groupKey };
    return parseSolanaTransaction(input) ?? parseMessage(input);
  };
  const parsed = (): ParsedMessage => {
    cached ??= parse();
    return cached;
  };
  return { key, message, shown: preimage, spend, parsed, messageHash, ...prepared, requestId };
}

function checkPreimageSize(message: Message, preimage: Uint8Array | undefined): void {
  if (preimage === undefined) return;
  const limit = LIMITS.signMessageBytes;
  const isLong = preimage.length > limit;
  if (!isLong && message.length + preimage.length <= limit + MESSAGE_HEADROOM_BYTES) return;
  throw new BzzzError(
    'TOO_LARGE',
    isLong
      ? `content attached for review is too large: ${preimage.length} bytes`
      : `message (${message.length} bytes) and attached content (${preimage.length} bytes) are too large together`,
    {
      why: `at most ${limit} bytes of content can be attached to a message that contains its hash`,
      hint: 'omit the attached content; holders and approvers will then see only the hash',
      details: { size: preimage.length, limit },
    },
  );
}

/**
 * Checks a proposal (the signed request that starts a signing session) against the key's public
 * data.
 * @throws BAD_MESSAGE if the proposal contradicts the key (invariant S2 in
 * src/INVARIANTS.md).
 */
export function checkProposalMatchesKey(proposal: SignProposal, key: KeyInfo): void {
  const same: readonly (readonly [string, unknown, unknown])[] = [
    ['purpose', proposal.purpose, key.purpose],
    ['keyId', proposal.keyId, key.keyId],
    ['keyEpoch', proposal.keyEpoch, key.epoch],
    ['suite', proposal.suite, key.suite],
    ['threshold', proposal.threshold, key.threshold],
  ];
  for (const [name, proposed, actual] of same) {
    if (proposed !== actual) {
      throw new BzzzError(
        'BAD_MESSAGE',
        `signing request has the wrong ${name}: expected ${actual}, got ${proposed}`,
      );
    }
  }
}

/**
 * @throws BAD_MESSAGE unless the requests are the proposal's items, and all different
 * (invariant S2).
 */
export function checkItems(
  proposal: SignProposal,
  requests: readonly Pick<SigningRequest, 'requestId'>[],
): void {
  const proposed = requestIdsOf(proposal);
  const matches = (id: RequestId, position: number): boolean =>
    id === requests[position]?.requestId;
  if (requests.length !== proposed.length || !proposed.every(matches))
    throw new BzzzError('BAD_MESSAGE', 'message does not match the hash in the signing request');
  if (new Set(proposed).size < proposed.length)
    throw new BzzzError('BAD_MESSAGE', 'a signing request is listed more than once');
}
