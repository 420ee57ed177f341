/**
 * Uses the Raft term as a fencing token for a leader's messages outside the election, such as job
 * assignments (invariant E5 in src/INVARIANTS.md). The fence remembers the highest term that such
 * a message has carried or that the election state machine has reached. It rejects lower terms even
 * after a restart.
 * @module
 */

import { z } from 'zod';
import type { Term } from '../base/brands.ts';
import { decode, encode, field } from '../base/codec.ts';
import { BzzzError, toBzzzError } from '../base/errors.ts';
import { RESTORE_OR_SALVAGE } from '../base/hints.ts';
import type { KeyValue } from '../base/ports.ts';
import { SerialQueue } from '../base/serial-queue.ts';
import { isImpossibleTerm, isNearTerm } from './machine/rules.ts';

const KEY = 'fence';
const STORED_BYTES = 64;
const schema = z.strictObject({ v: z.literal(1), term: field.term });

/** Writes are serialized, so that the highest of several concurrent terms wins. */
export class TermFence {
  readonly #store: KeyValue;
  #term: Term;
  readonly #writes = new SerialQueue();

  private constructor(store: KeyValue, term: Term) {
    this.#store = store;
    this.#term = term;
  }

  /**
   * @param own the election machine's persisted term.
   * @throws DISK_FAILED.
   */
  static async open(store: KeyValue, own: Term): Promise<TermFence> {
    const bytes = await store.get(KEY);
    if (bytes === undefined) return new TermFence(store, own);
    try {
      const { term } = decode('fence', schema, bytes, STORED_BYTES);
      return new TermFence(
        store,
        isImpossibleTerm(term, own) ? own : (Math.max(term, own) as Term),
      );
    } catch (cause) {
      throw new BzzzError('DISK_FAILED', 'the stored election term is corrupt', {
        why: toBzzzError(cause).message,
        hint: RESTORE_OR_SALVAGE,
        cause,
      });
    }
  }

  /** The lowest term that is still accepted. */
  get term(): Term {
    return this.#term;
  }

  /** Raises the fence without a write, because the machine has already persisted `term`. */
  observe(term: Term): void {
    if (term > this.#term) this.#term = term;
  }

  /**
   * Lowers the fence to `term`. This happens after a roster rollback, and on a non-voter that was
   * stuck in a higher term without a leader and has returned to the term of the real leader.
   */
  async lower(term: Term): Promise<void> {
    await this.#store.put(KEY, encode({ v: 1, term }), { sync: true });
    this.#term = term;
  }

  /**
   * Resolves if `term` is not stale, and rejects lower terms from then on.
   * @throws STALE_TERM; NOT_LEADER if the term is implausibly far above the highest term seen;
   * DISK_FAILED.
   */
  async check(term: Term): Promise<void> {
    if (term === this.#term) return;
    await this.#writes.run(() => this.#raise(term));
  }

  async #raise(term: Term): Promise<void> {
    this.#assertFresh(term);
    if (term === this.#term) return;
    if (!isNearTerm(term, this.#term)) {
      throw new BzzzError('NOT_LEADER', `no leader is known for term ${term}`, {
        why: `the highest term known to this host is ${this.#term}`,
      });
    }
    await this.#store.put(KEY, encode({ v: 1, term }), { sync: true });
    // The machine may have persisted a higher term during the write.
    this.#assertFresh(term);
    this.#term = term;
  }

  #assertFresh(term: Term): void {
    if (term >= this.#term) return;
    throw new BzzzError(
      'STALE_TERM',
      `the request has stale term ${term} (the current term is ${this.#term})`,
      {
        details: { term, highest: this.#term },
      },
    );
  }
}
