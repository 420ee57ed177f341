/**
 * Wire format of the roster exchange, in which two hosts sync their membership logs (exchange.ts).
 * Entries are numbered by epoch, and a log's head is its newest entry. A fork means that the two
 * logs have different entries for one epoch.
 *
 * | message | content                                                                          |
 * | ------- | -------------------------------------------------------------------------------- |
 * | hello   | the sender's head, plus the hashes of the entries 1, 3, 7, ... epochs before it  |
 * | want    | a request for the entries from an epoch on                                       |
 * | entries | as many of those entries as fit into one frame, oldest first                     |
 * | done    | the sender has caught up. `standing` is the receiver's membership status, and    |
 * |         | `removal` is the entry that removed the receiver, if any                         |
 * | refuse  | ends the exchange with an error. For a fork, it includes the conflicting entry   |
 * @module
 */
import { z } from 'zod';
import type { ClusterId } from '../base/brands.ts';
import { decode, encode, field, wireObject } from '../base/codec.ts';
import { LIMITS } from '../base/limits.ts';
import { type Chain, hashAt } from './chain.ts';
import { rosterField } from './fields.ts';
import type { MemberStatus } from './types.ts';
import { wireErrorSchema } from './wire-error.ts';

const entryField = field.bytesUpTo(LIMITS.rosterEntryBytes);
const sampleSchema = wireObject({ epoch: field.epoch, hash: rosterField.hash });

const messageSchema = z.discriminatedUnion('type', [
  wireObject({
    v: z.literal(1),
    type: z.literal('hello'),
    clusterId: field.hash<ClusterId>(),
    epoch: field.epoch,
    head: rosterField.hash,
    samples: z.array(sampleSchema).max(LIMITS.rosterSamples),
  }),
  wireObject({
    v: z.literal(1),
    type: z.literal('want'),
    from: field.epoch.refine((epoch) => epoch >= 1, { message: 'expected at least 1' }),
  }),
  wireObject({
    v: z.literal(1),
    type: z.literal('entries'),
    entries: z.array(entryField).max(LIMITS.rosterEntriesPerFrame),
  }),
  wireObject({
    v: z.literal(1),
    type: z.literal('done'),
    standing: z.enum(['member', 'removed', 'stranger']),
    removal: entryField.exactOptional(),
  }),
  wireObject({
    v: z.literal(1),
    type: z.literal('refuse'),
    error: wireErrorSchema,
    evidence: entryField.exactOptional(),
  }),
]);

export type ExchangeMessage = z.infer<typeof messageSchema>;
export type Hello = Extract<ExchangeMessage, { type: 'hello' }>;

/** The messages that follow the hello. `error` is the result of `errorForWire`. */
export type Outgoing =
  | { readonly type: 'want'; readonly from: number }
  | { readonly type: 'entries'; readonly entries: readonly Uint8Array[] }
  | { readonly type: 'done'; readonly standing: MemberStatus; readonly removal?: Uint8Array }
  | { readonly type: 'refuse'; readonly error: object; readonly evidence?: Uint8Array };

/** @throws BAD_MESSAGE. */
export const decodeMessage = (frame: Uint8Array): ExchangeMessage =>
  decode('roster exchange', messageSchema, frame, LIMITS.rosterFrameBytes);

export const encodeMessage = (message: Outgoing): Uint8Array => encode({ v: 1, ...message });

/** Encodes the hello message for a chain. */
export function helloOf(chain: Chain): Uint8Array {
  const { clusterId, epoch, head } = chain.view;
  const samples: { epoch: number; hash: Uint8Array }[] = [];
  for (let back = 1; back <= epoch; back = back * 2 + 1) {
    const hash = hashAt(chain, epoch - back);
    if (hash !== undefined) samples.push({ epoch: epoch - back, hash });
  }
  return encode({ v: 1, type: 'hello', clusterId, epoch, head, samples });
}
