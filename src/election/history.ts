/**
 * The history of leaders as this node observed it. `bzzz leader` shows the history. It also feeds
 * the score that decides which voter campaigns first, which favours voters that have led before.
 * Writes are not synced, so a crash may lose the latest record, which is harmless.
 * @module
 */

import { z } from 'zod';
import { decode, encode, field } from '../base/codec.ts';
import { toBzzzError } from '../base/errors.ts';
import { CHECK_DISK } from '../base/hints.ts';
import { LIMITS } from '../base/limits.ts';
import type { Env, KeyValue, KeyValueOp } from '../base/ports.ts';
import { SerialQueue } from '../base/serial-queue.ts';
import type { Leadership, Trigger } from './machine/types.ts';

/** One term's leadership. Times are wall-clock ms. */
export interface TermRecord extends Leadership {
  readonly since: number;
  /** null while the leadership lasts. */
  readonly until: number | null;
  /** Why this node lost the previous leader. Other voters may have observed a different reason. */
  readonly trigger: Trigger;
  /**
   * The reason for the election according to its winner. Unset until another host reports that
   * reason to this node.
   */
  readonly reported?: Trigger;
}

const MAX_RECORDS = 256;
const RECORD_BYTES = 512;
const TRIGGERS = [
  'start',
  'timeout',
  'closed',
  'discovery',
  'split-brain',
  'quorum',
  'manual',
  'transfer',
] as const satisfies readonly Trigger[];

/**
 * Parses a trigger (the reason for a leader change) sent by another host. Returns undefined for
 * unknown values.
 */
export const knownTrigger = (text: string | undefined): Trigger | undefined =>
  TRIGGERS.find((trigger) => trigger === text);

const schema = z.strictObject({
  term: field.term,
  leader: field.peerId,
  since: field.uint,
  until: field.uint.nullable(),
  trigger: z.enum(TRIGGERS),
  reported: z.enum(TRIGGERS).exactOptional(),
});

/** Pads to ten digits so that keys sort by term. */
const keyOf = ({ term }: Pick<TermRecord, 'term'>): string => String(term).padStart(10, '0');

export interface HistoryDeps extends Pick<Env, 'clock' | 'log'> {
  /** A dedicated namespace for the records. */
  readonly store: KeyValue;
}

/** Records are kept oldest first, in memory and on disk. */
export class TermHistory {
  readonly #deps: HistoryDeps;
  #records: TermRecord[];
  readonly #writes = new SerialQueue();

  private constructor(records: TermRecord[], deps: HistoryDeps) {
    this.#records = records;
    this.#deps = deps;
  }

  /** Loads the stored records. Corrupted ones are logged and skipped. */
  static async open(deps: HistoryDeps): Promise<TermHistory> {
    const records: TermRecord[] = [];
    for await (const [key, bytes] of deps.store.entries()) {
      try {
        const record = decode('term', schema, bytes, RECORD_BYTES);
        // Such a term comes from a faulty voter, and would sort after all real ones.
        if (record.term < LIMITS.term) records.push(record);
      } catch (thrown) {
        const { message } = toBzzzError(thrown);
        deps.log.warn(
          { key, reason: message, hint: CHECK_DISK },
          'ignored a corrupt entry in the leader history',
        );
      }
    }
    records.sort((a, b) => a.term - b.term);
    const history = new TermHistory(records.slice(-MAX_RECORDS), deps);
    // If the process was killed, the last record is still open.
    history.end();
    return history;
  }

  /** Newest first. */
  get records(): readonly TermRecord[] {
    return this.#records.toReversed();
  }

  /**
   * Records a new leader. If leader and term match the last record, reopens that record instead.
   */
  begin({ leader, term }: Leadership, trigger: Trigger): void {
    const now = this.#deps.clock.wallMs();
    const last = this.#records.at(-1);
    if (last?.term === term && last.leader === leader) {
      if (last.until !== null) this.#put({ ...last, until: null });
      return;
    }
    this.end();
    this.#put({ term, leader, since: now, until: null, trigger });
  }

  /** Records the reason that a leader reported for its own election. */
  setReportedTrigger({ leader, term }: Leadership, reported: Trigger): void {
    const at = this.#records.findIndex(
      (record) => record.term === term && record.leader === leader,
    );
    const record = this.#records[at];
    if (record === undefined || record.reported === reported) return;
    const updated = { ...record, reported };
    this.#records = this.#records.with(at, updated);
    this.#write(updated);
  }

  /** Closes the last record, because there is no leader any more. */
  end(): void {
    const last = this.#records.at(-1);
    if (last?.until !== null || last === undefined) return;
    this.#put({ ...last, until: Math.max(last.since, this.#deps.clock.wallMs()) });
  }

  /** Resolves once all pending writes have finished. */
  async flush(): Promise<void> {
    await this.#writes.idle();
  }

  #put(record: TermRecord): void {
    const others = this.#records.filter(({ term }) => term !== record.term);
    const evicted = others.splice(0, Math.max(0, others.length + 1 - MAX_RECORDS));
    this.#records = [...others, record];
    this.#write(record, evicted);
  }

  #write(record: TermRecord, evicted: readonly TermRecord[] = []): void {
    const { store, log } = this.#deps;
    const ops: KeyValueOp[] = evicted.map((old) => ({ type: 'del', key: keyOf(old) }));
    ops.push({ type: 'put', key: keyOf(record), value: encode(record) });
    this.#writes
      .run(() => store.batch(ops, { retry: true }))
      .catch((error: unknown) => {
        log.warn(
          { error: toBzzzError(error).toShape(), hint: CHECK_DISK },
          'failed to store the leader history',
        );
      });
  }
}
