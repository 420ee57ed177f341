/**
 * The API schemas of `bzzz dht peers` and `bzzz dht find`.
 * @module
 */
import { z } from 'zod';
import type { ViewOf } from '../base/api-schemas.ts';

/** An entry of the Kademlia routing table. */
export const contact = z.strictObject({
  peerId: z.string(),
  name: z.string().optional(),
  /** The number of leading bits that its Kademlia ID shares with this host's. */
  bucket: z.int(),
  addrs: z.array(z.string()),
  connected: z.boolean(),
});
export type ContactResponse = ViewOf<typeof contact>;

const peerIds = z.array(z.string());

/** The replicas of one stored item. A large file has two: its block list and its blocks. */
const part = z.strictObject({
  kind: z.enum(['record', 'content', 'block-list', 'blocks']),
  expected: peerIds,
  /** The members with a valid and current replica, whether or not they are expected. */
  actual: peerIds,
  outdated: peerIds,
  invalid: peerIds,
  /** The expected members that answered that they have no replica. */
  missing: peerIds,
  /** The members that are offline or did not answer in time. They may have a replica. */
  unanswered: peerIds,
});
export type ReplicaPart = ViewOf<typeof part>;

export const replicas = z.strictObject({
  address: z.string(),
  /** The hash of the content. null for a record. */
  pin: z.string().nullable().meta({ description: 'Content hash, if there is content' }),
  parts: z.array(part),
});
export type ReplicasResponse = ViewOf<typeof replicas>;
