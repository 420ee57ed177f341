/**
 * Quorum arithmetic for replicated records, as in Dynamo. Pure.
 *
 * A record needs r = min(replication, members) replicas, and the write quorum is floor(r/2)+1. This
 * node's own replica counts, provided that it was read back from the datastore that serves peers.
 * In a cluster of one, this node is therefore a quorum by itself. In a cluster of five, two other
 * members must also have a replica.
 * @module
 */
import type { PeerId } from '../base/brands.ts';
import type { ErrorDetails } from '../base/error-details.ts';
import { BzzzError } from '../base/errors.ts';
import { LOWER_ACK } from '../base/hints.ts';
import { slowTransfer } from '../base/progress-deadline.ts';
import type { Acknowledgement, PutOptions, PutOutcome } from './store.ts';

export interface QuorumSizes {
  /** The target number of replicas, r. */
  readonly replicas: number;
  readonly quorum: number;
  /**
   * The smallest number of replicas that intersects every write quorum. A read that reaches this
   * many cannot miss a record that was written to a quorum.
   */
  readonly readQuorum: number;
}

/** @param members the number of members. If it is 0, one replica is still required. */
export function quorumSizes(replication: number, members: number): QuorumSizes {
  const replicas = Math.max(1, Math.min(replication, members));
  const quorum = Math.floor(replicas / 2) + 1;
  return { replicas, quorum, readQuorum: replicas - quorum + 1 };
}

/** @param holders all hosts whose replica was read back, including this node. */
export function outcomeOf(
  sizes: QuorumSizes,
  self: PeerId,
  holders: readonly PeerId[],
): PutOutcome {
  const others = holders.some((holder) => holder !== self);
  const ack = holders.length >= sizes.quorum ? 'quorum' : others ? 'one' : 'local';
  return { ack, holders, pending: Math.max(0, sizes.replicas - holders.length) };
}

const RANK: Readonly<Record<Acknowledgement, number>> = { local: 0, one: 1, quorum: 2 };

/** Whether the level `reached` satisfies `required`. */
export const meets = (reached: Acknowledgement, required: Acknowledgement): boolean =>
  RANK[reached] >= RANK[required];

/**
 * Returns the outcome of a put if it meets the required acknowledgement level.
 * @param subject names the stored item in the error, such as `record X`.
 * @param why a one-line reason for the error.
 * @param details extra details for the error. With `bytesPerSecond`, it blames a slow transfer.
 * @throws NO_QUORUM. This does not undo the put: the value stays on this node's disk.
 */
export function requireAck(
  subject: string,
  outcome: PutOutcome,
  required: PutOptions['require'],
  why: string,
  details: ErrorDetails = {},
): PutOutcome {
  const { ack, holders, pending } = outcome;
  if (required === undefined || meets(ack, required)) return outcome;
  throw new BzzzError(
    'NO_QUORUM',
    `${subject} was stored, but only reached acknowledgment level ${ack} instead of ${required}`,
    {
      why,
      hint: LOWER_ACK,
      ...(details.bytesPerSecond !== undefined && slowTransfer(details.bytesPerSecond)),
      details: { ack, holders, pending, required, ...details },
    },
  );
}
