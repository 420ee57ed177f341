/**
 * A request for a signature as one host works on it. The message may be long, so each host hashes
 * and reads it once, here or while it arrives; everything behind it takes both from the request.
 * @module
 */
import type { ClusterId, RequestId } from '../../base/brands.ts';
import { equalBytes, sha256 } from '../../base/bytes.ts';
import { BzzzError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import { describeRaw, rawMessage } from '../formats/raw.ts';
import { readMessage } from '../formats/reading.ts';
import type { Reading } from '../formats/types.ts';
import { requestIdOf } from '../request-id.ts';
import type { Message } from '../suites/types.ts';
import type { KeyInfo, SignProposal } from '../types.ts';

/** The bytes that a host gets with a request for a signature. */
export interface Content {
  readonly message: Message;
  /** What the message has the hash of, for hosts and operators to read. It is not signed itself. */
  readonly shown?: Uint8Array | undefined;
}

/**
 * Length of a message that has room beside the longest `shown` in one frame. Those that contain a
 * hash have some hundred bytes.
 */
const BESIDE_SHOWN_BYTES = 4_096;

/** What is to be signed, and with which key. Made by {@link hashRequest} only. */
export interface SigningRequest extends Content {
  readonly key: KeyInfo;
  /** What the message is, as this host reads it. */
  readonly what: () => Reading;
  /** SHA-256 of the message. */
  readonly messageHash: Uint8Array;
  /** The same on every host for the same key, purpose and message. */
  readonly requestId: RequestId;
  /** The requester's note. It is not signed with the key, and no part of the request id. */
  readonly meta?: string | undefined;
}

/** @throws TOO_LARGE for a message in memory, or what is shown for it, over 1 MiB. */
export function hashRequest(
  key: KeyInfo,
  { message, shown }: Content,
  clusterId: ClusterId,
): SigningRequest {
  const inMemory = message instanceof Uint8Array;
  if (inMemory && message.length > LIMITS.signMessageBytes) {
    throw new BzzzError('TOO_LARGE', `message of ${message.length} bytes`, {
      why: `at most ${LIMITS.signMessageBytes} bytes travel to the holders`,
      hint: 'sign a digest of it instead, for instance its SHA-256',
      details: { size: message.length, limit: LIMITS.signMessageBytes },
    });
  }
  checkShown(message, shown);
  const messageHash = inMemory ? sha256(message) : message.sha256;
  const { keyId, purpose, groupKey } = key;
  const requestId = requestIdOf({ clusterId, keyId, purpose, messageHash });
  let reading: Reading | undefined;
  const read = (): Reading => {
    const raw = inMemory ? rawMessage(message, messageHash) : { ...message, size: message.length };
    // Verifiers of the structured formats take no signature of another suite.
    if (key.suite !== 'ed25519') return describeRaw(raw, { resembles: [], undecided: [] });
    return inMemory ? readMessage({ message, messageHash, shown, groupKey }) : describeRaw(raw);
  };
  const what = (): Reading => {
    reading ??= read();
    return reading;
  };
  return { key, message, shown, what, messageHash, requestId };
}

function checkShown(message: Message, shown: Uint8Array | undefined): void {
  if (shown === undefined) return;
  const limit = LIMITS.signMessageBytes;
  const isLong = shown.length > limit;
  if (!isLong && message.length + shown.length <= limit + BESIDE_SHOWN_BYTES) return;
  throw new BzzzError(
    'TOO_LARGE',
    isLong
      ? `${shown.length} bytes to show`
      : `${message.length} bytes to sign and ${shown.length} to show`,
    {
      why: `at most ${limit} bytes are shown to the holders, beside a message that has their hash`,
      hint: 'leave out what is shown: holders and operators then see the hash alone',
      details: { size: shown.length, limit },
    },
  );
}

/** @throws BAD_MESSAGE when a proposal contradicts the certificate of its key, or itself (S2). */
export function checkTerms(proposal: SignProposal, key: KeyInfo): void {
  const same: readonly (readonly [string, unknown, unknown])[] = [
    ['purpose', proposal.purpose, key.purpose],
    ['keyId', proposal.keyId, key.keyId],
    ['keyEpoch', proposal.keyEpoch, key.epoch],
    ['suite', proposal.suite, key.suite],
    ['threshold', proposal.threshold, key.threshold],
    ['requestId', proposal.requestId, requestIdOf(proposal)],
  ];
  for (const [what, proposed, actual] of same) {
    if (proposed !== actual) {
      throw new BzzzError(
        'BAD_MESSAGE',
        `a request for a signature has a wrong ${what}: ${proposed}, not ${actual}`,
      );
    }
  }
}

/** @throws BAD_MESSAGE when a proposal is for another message than the request (S2). */
export function checkMessageHash(
  { messageHash }: SignProposal,
  request: Pick<SigningRequest, 'messageHash'>,
): void {
  if (equalBytes(request.messageHash, messageHash)) return;
  throw new BzzzError(
    'BAD_MESSAGE',
    'a request for a signature came with another message than it names',
  );
}
