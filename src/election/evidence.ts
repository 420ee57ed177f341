/**
 * Stores evidence of equivocation: two signed votes by one voter for different candidates in the
 * same term. This happens if the voter's disk loses writes or if two hosts share an identity.
 * @module
 */

import { z } from 'zod';
import type { PeerId } from '../base/brands.ts';
import { decode, encode, field } from '../base/codec.ts';
import { toBzzzError } from '../base/errors.ts';
import { CHECK_DISK } from '../base/hints.ts';
import { LIMITS } from '../base/limits.ts';
import type { KeyValue, Logger } from '../base/ports.ts';

/** Two conflicting signed votes by one voter. */
export interface Evidence {
  readonly voter: PeerId;
  readonly votes: readonly [Uint8Array, Uint8Array];
}

/**
 * The store keeps one proof per voter, so it needs no more proofs than a cluster can have members.
 */
const MAX_PROOFS = LIMITS.rosterMembers;
const vote = field.bytesUpTo(LIMITS.voteBytes);
const schema = z.strictObject({ voter: field.peerId, votes: z.tuple([vote, vote]).readonly() });

/** Keeps the first proof against each voter. */
export class EvidenceStore {
  readonly #store: KeyValue;
  readonly #log: Logger;
  readonly #known: Map<PeerId, Evidence>;

  private constructor(store: KeyValue, log: Logger, known: Map<PeerId, Evidence>) {
    this.#store = store;
    this.#log = log;
    this.#known = known;
  }

  /** Loads the stored evidence. Corrupted records are logged and skipped. */
  static async open(store: KeyValue, log: Logger): Promise<EvidenceStore> {
    const known = new Map<PeerId, Evidence>();
    for await (const [key, bytes] of store.entries()) {
      try {
        const found = decode('evidence', schema, bytes, 3 * LIMITS.voteBytes);
        known.set(found.voter, found);
      } catch (thrown) {
        const { message } = toBzzzError(thrown);
        log.warn(
          { key, reason: message, hint: CHECK_DISK },
          'ignored corrupt stored evidence of a double vote',
        );
      }
    }
    return new EvidenceStore(store, log, known);
  }

  get all(): readonly Evidence[] {
    return [...this.#known.values()];
  }

  /** Stores the evidence. Returns false if this voter already has a record or the store is full. */
  add(evidence: Evidence): boolean {
    const { voter, votes } = evidence;
    if (this.#known.has(voter) || this.#known.size >= MAX_PROOFS) return false;
    this.#known.set(voter, evidence);
    this.#store.put(voter, encode({ voter, votes }), { retry: true }).catch((error: unknown) => {
      const shape = toBzzzError(error).toShape();
      this.#log.warn(
        {
          voter,
          error: shape,
          hint: `${CHECK_DISK} (see the previous log line for the double vote)`,
        },
        'failed to store evidence of a double vote',
      );
    });
    return true;
  }
}
