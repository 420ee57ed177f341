/**
 * Wire format of the Raft election's messages: DAG-CBOR, validated with zod. All of them share one
 * topic. Most carry the sender's position in the roster (the cluster's membership log): the term
 * and the index (`epoch`) of its newest entry. In `propose-reply`, the wire name of that position
 * is `standing`.
 * @module
 */
import { z } from 'zod';
import { decode, encode, field, wireObject } from '../base/codec.ts';
import { LIMITS } from '../base/limits.ts';
import { bodySchema } from '../roster/entry.ts';
import type { Message } from './machine/types.ts';

export const ELECTION_TOPIC = 'election';

/** Size limit for a signature, which normally takes about 200 bytes. */
const SIGNATURE_BYTES = 512;

const { term, epoch } = field;
const position = { rosterTerm: term, epoch };
const refusal = z.enum(['behind', 'led', 'term', 'ineligible']).nullable();
const hash = field.bytes(32);

/**
 * The schema of the roster entry that a voter accepted last, with its Paxos ballot. It is also used
 * for the voter's state on disk.
 */
export const acceptedSchema = z.strictObject({ ballot: term, body: bodySchema });

const schema = z.discriminatedUnion('type', [
  wireObject({
    type: z.literal('beat'),
    term,
    round: field.uint,
    next: field.uint.exactOptional(),
    ...position,
  }),
  wireObject({ type: z.literal('beat-reply'), term, round: field.uint, ...position }),
  wireObject({ type: z.literal('pre-vote'), term, ...position }),
  wireObject({ type: z.literal('pre-vote-reply'), term, refusal, ...position }),
  wireObject({ type: z.literal('vote'), term, transfer: z.boolean(), ...position }),
  wireObject({
    type: z.literal('vote-reply'),
    term,
    refusal,
    vote: field.bytesUpTo(LIMITS.voteBytes).nullable(),
    accepted: acceptedSchema.nullable(),
    ...position,
  }),
  wireObject({ type: z.literal('propose'), term, body: bodySchema }),
  wireObject({
    type: z.literal('propose-reply'),
    term,
    hash,
    signature: field.bytesUpTo(SIGNATURE_BYTES).nullable(),
    standing: wireObject(position),
  }),
  wireObject({
    type: z.literal('entry'),
    term,
    entry: field.bytesUpTo(LIMITS.rosterEntryBytes),
  }),
  wireObject({ type: z.literal('stand'), term }),
  wireObject({ type: z.literal('wake'), term }),
]);

/** The result fits within {@link LIMITS.noteBytes}, because roster entries are bounded too. */
export const encodeMessage = (message: Message): Uint8Array => encode(message);

/** @throws BAD_MESSAGE. */
export const decodeMessage = (bytes: Uint8Array): Message =>
  decode<Message>('election message', schema, bytes, LIMITS.noteBytes);
