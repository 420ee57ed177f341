/**
 * Refuses orders of old leaders on topics other than the election's, such as jobs (E5). Each such
 * message carries the leader's term. This file stores the highest term seen, from the election
 * machine or from such a message, and refuses lower ones, also after a restart.
 * @module
 */
import { z } from 'zod';
import type { Term } from '../base/brands.ts';
import { decode, encode, field } from '../base/codec.ts';
import { BzzzError, toBzzzError } from '../base/errors.ts';
import { RESTORE_OR_JOIN } from '../base/hints.ts';
import type { KeyValue } from '../base/ports.ts';
import { isNear, isUnreached } from './machine/rules.ts';

const KEY = 'fence';
const STORED_BYTES = 64;
const schema = z.strictObject({ v: z.literal(1), term: field.term });

/** Writes run one at a time, so that the highest of several concurrent terms is kept. */
export class TermFence {
  readonly #store: KeyValue;
  #term: Term;
  #tail: Promise<unknown> = Promise.resolve();

  private constructor(store: KeyValue, term: Term) {
    this.#store = store;
    this.#term = term;
  }

  /** @param own the stored term of the election machine. @throws DISK_FAILED. */
  static async open(store: KeyValue, own: Term): Promise<TermFence> {
    const bytes = await store.get(KEY);
    if (bytes === undefined) return new TermFence(store, own);
    try {
      const { term } = decode('fence', schema, bytes, STORED_BYTES);
      return new TermFence(store, isUnreached(term, own) ? own : (Math.max(term, own) as Term));
    } catch (cause) {
      throw new BzzzError('DISK_FAILED', 'the stored term of the election is damaged', {
        why: toBzzzError(cause).message,
        hint: RESTORE_OR_JOIN,
        cause,
      });
    }
  }

  /** Messages of lower terms are refused, also after a restart. */
  get term(): Term {
    return this.#term;
  }

  /** The machine has stored `term` itself. */
  reached(term: Term): void {
    if (term > this.#term) this.#term = term;
  }

  /** The machine returned from a term without a leader, so this lower term is accepted again. */
  async back(term: Term): Promise<void> {
    await this.#store.put(KEY, encode({ v: 1, term }), { sync: true });
    this.#term = term;
  }

  /**
   * Resolves if no higher term was seen. From then on lower ones are refused.
   * @throws STALE_TERM; NOT_LEADER: much too high without proof of an election; DISK_FAILED.
   */
  async pass(term: Term): Promise<void> {
    if (term === this.#term) return;
    const run = this.#tail.then(() => this.#raise(term));
    // A failure is reported to its caller, and must not stop the next call.
    this.#tail = run.catch(() => undefined);
    await run;
  }

  async #raise(term: Term): Promise<void> {
    this.#assertFresh(term);
    if (term === this.#term) return;
    if (!isNear(term, this.#term)) {
      throw new BzzzError('NOT_LEADER', `nobody is known to lead in term ${term}`, {
        why: `the highest term seen here is ${this.#term}`,
      });
    }
    await this.#store.put(KEY, encode({ v: 1, term }), { sync: true });
    // The machine may have reached and stored a higher term in the meantime.
    this.#assertFresh(term);
    this.#term = term;
  }

  #assertFresh(term: Term): void {
    if (term >= this.#term) return;
    throw new BzzzError('STALE_TERM', `an act of term ${term} after term ${this.#term}`, {
      details: { term, highest: this.#term },
    });
  }
}
