/**
 * Session events: the progress reports that each participant publishes about a session (one run of
 * a threshold protocol), shown by `bzzz session`. Every event is signed, and one author's events in
 * one session form a hash chain.
 *
 * An event proves only what its author said about itself. Only the session's result (a key signed
 * by all participants, or a valid signature) proves that the session completed. fold.ts derives the
 * session's state from all the chains.
 * @module
 */
import { z } from 'zod';
import type { ClusterId, KeyId, SessionId } from '../../base/brands.ts';
import { compareBytes, equalBytes, sha256, toHex } from '../../base/bytes.ts';
import { decode, encode, field, wireObject } from '../../base/codec.ts';
import { type OpenedEnvelope, openEnvelope } from '../../base/envelope.ts';
import { BzzzError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import type { Signer } from '../../base/ports.ts';

export const EVENT_KINDS = [
  /** Only the host that started the session emits this event. */
  'proposed',
  'joined',
  /** The author declined to take part, or withdrew. */
  'refused',
  'started',
  /** Informational, with the topic in `data.what`. Does not change any state. */
  'note',
  'completed',
  'failed',
  'expired',
  'cancelled',
] as const;
export type EventKind = (typeof EVENT_KINDS)[number];

const dataSchema = wireObject({
  what: field.text(64).optional(),
  code: field.text(64).optional(),
  message: field.text(512).optional(),
  attempt: field.uint.optional(),
  keyId: field.hash<KeyId>().optional(),
  culprits: z.array(field.peerId).max(LIMITS.parties).readonly().optional(),
  silent: z.array(field.peerId).max(LIMITS.parties).readonly().optional(),
  signers: z.array(field.peerId).max(LIMITS.parties).readonly().optional(),
});
/** Event details. They hold only names and numbers, never a message, share or nonce. */
export type EventData = Readonly<z.infer<typeof dataSchema>>;

const eventSchema = wireObject({
  v: z.literal(1),
  sid: field.hash<SessionId>(),
  author: field.peerId,
  /** Sequence number in the author's chain. Starts at 1 and has no gaps. */
  seq: z.int().min(1).max(LIMITS.sessionEventsPerAuthor),
  /** SHA-256 of the previous event's payload, or null for the first event. */
  prev: field.bytes(32).nullable(),
  kind: z.enum(EVENT_KINDS),
  /** The author's wall-clock time. Used only for display. */
  timeMs: field.uint,
  data: dataSchema,
});
export type SessionEvent = Readonly<z.infer<typeof eventSchema>>;

/**
 * An event whose author and schema have been verified. The signature in `envelope` is unchecked if
 * the author gossiped the event itself, so never relay another host's event or use it as evidence.
 */
export interface OpenedEvent {
  readonly event: SessionEvent;
  /** SHA-256 of the payload. The next event carries it as `prev`. */
  readonly hash: Uint8Array;
  readonly envelope: Uint8Array;
}

/** Maximum size of a signed event. */
export const EVENT_BYTES = 4_096;

export const eventDomain = (clusterId: ClusterId): string => `bzzz/${clusterId}/session-event/1`;

/**
 * Signs the next event in this node's chain.
 * @param previous the last event of that chain.
 */
export function signEvent(
  clusterId: ClusterId,
  signer: Signer,
  sid: SessionId,
  previous: OpenedEvent | undefined,
  content: { readonly kind: EventKind; readonly timeMs: number; readonly data: EventData },
): OpenedEvent {
  const event: SessionEvent = {
    v: 1,
    sid,
    author: signer.peerId,
    seq: (previous?.event.seq ?? 0) + 1,
    prev: previous === undefined ? null : new Uint8Array(previous.hash),
    ...content,
  };
  const payload = encode(event);
  const envelope = signer.seal(eventDomain(clusterId), payload);
  return { event, hash: sha256(payload), envelope };
}

/**
 * Decodes and verifies an event.
 * @throws BAD_MESSAGE if it is too large, malformed or not signed by its author.
 */
export function openEvent(
  envelope: Uint8Array,
  clusterId: ClusterId,
  open: (domain: string, envelope: Uint8Array) => OpenedEnvelope = openEnvelope,
): OpenedEvent {
  if (envelope.length > EVENT_BYTES) {
    throw new BzzzError('BAD_MESSAGE', `session event is too large: ${envelope.length} bytes`);
  }
  const { signer, payload } = open(eventDomain(clusterId), envelope);
  const event = decode('session event', eventSchema, payload, EVENT_BYTES);
  if (event.author !== signer) {
    throw new BzzzError(
      'BAD_MESSAGE',
      `session event from ${event.author} is signed by a different host (${signer})`,
    );
  }
  return { event, hash: sha256(payload), envelope: new Uint8Array(envelope) };
}

/** One author's known events by sequence number. Two events with the same number are a fork. */
export type Chain = ReadonlyMap<number, readonly OpenedEvent[]>;

/**
 * Adds an event to a chain. Keeps at most two events per sequence number, which is enough to prove
 * a fork.
 * @returns the same object if nothing changed.
 */
export function addToChain(chain: Chain, opened: OpenedEvent): Chain {
  const { seq } = opened.event;
  const atSeq = chain.get(seq) ?? [];
  if (atSeq.length >= 2 || atSeq.some(({ hash }) => equalBytes(hash, opened.hash))) return chain;
  const both = [...atSeq, opened].sort((a, b) => compareBytes(a.hash, b.hash));
  return new Map(chain).set(seq, both);
}

/** Returns the valid prefix of a chain, which ends at the first gap, fork or hash mismatch. */
export function chainPrefix(chain: Chain): readonly OpenedEvent[] {
  const prefix: OpenedEvent[] = [];
  for (let seq = 1; ; seq++) {
    const atSeq = chain.get(seq) ?? [];
    const [next] = atSeq;
    if (next === undefined || atSeq.length > 1) return prefix;
    const previous = prefix.at(-1);
    const { prev } = next.event;
    const linked =
      previous === undefined ? prev === null : prev !== null && equalBytes(prev, previous.hash);
    if (!linked) return prefix;
    prefix.push(next);
  }
}

/** True if the author signed two events with the same sequence number. */
export const isForked = (chain: Chain): boolean => [...chain.values()].some((e) => e.length > 1);

/**
 * Returns the event that the author's next event must follow. Normally that is the end of the valid
 * prefix. In a forked chain it is the event with the highest number. The number after the prefix
 * may already have two events, and {@link addToChain} would drop a third, even a final event.
 */
export function chainHead(chain: Chain): OpenedEvent | undefined {
  return isForked(chain) ? chain.get(Math.max(...chain.keys()))?.[0] : chainPrefix(chain).at(-1);
}

/** Returns the suffix of an event's storage key. */
export const eventKey = ({ event, hash }: OpenedEvent): string =>
  `${event.author}/${String(event.seq).padStart(4, '0')}/${toHex(hash.subarray(0, 8))}`;
