/**
 * The leaders of past terms as this node saw them, for `bzzz leader` and for the experience in a
 * voter's score. Writes are not synced: a crash may lose the newest record, which does no harm.
 * @module
 */

import { z } from 'zod';
import { utf8Bytes } from '../base/bytes.ts';
import { decode, encode, field } from '../base/codec.ts';
import { toBzzzError } from '../base/errors.ts';
import { CHECK_DISK } from '../base/hints.ts';
import { LIMITS } from '../base/limits.ts';
import type { Clock, KeyValue, Logger } from '../base/ports.ts';
import type { Leadership, Trigger } from './machine/types.ts';

/** The leadership of one term. Times are wall clocks in ms. */
export interface TermRecord extends Leadership {
  readonly since: number;
  /** null while it lasts. */
  readonly until: number | null;
  /** Why this node had lost the leader before. Other voters may have seen another reason. */
  readonly trigger: Trigger;
  /** Why the election was held, as another host says that won it; absent until it has. */
  readonly told?: Trigger;
}

const RECORDS_KEPT = 256;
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

/** A reason from another host; undefined if only a later version knows it. */
export const knownTrigger = (text: string | undefined): Trigger | undefined =>
  TRIGGERS.find((trigger) => trigger === text);

const schema = z.strictObject({
  term: field.term,
  leader: field.peerId,
  since: field.uint,
  until: field.uint.nullable(),
  trigger: z.enum(TRIGGERS),
});

/** With ten digits, keys sort like terms. */
const keyOf = ({ term }: Pick<TermRecord, 'term'>): string => String(term).padStart(10, '0');

export interface HistoryDeps {
  /** A namespace that nothing else uses. */
  readonly store: KeyValue;
  /**
   * Another one, for what leaders told. Earlier versions, which may run here again, would refuse
   * records with a further field.
   */
  readonly told: KeyValue;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** Sorted oldest first, in memory and on disk. */
export class TermHistory {
  readonly #deps: HistoryDeps;
  #records: TermRecord[];
  #tail: Promise<unknown> = Promise.resolve();

  private constructor(records: TermRecord[], deps: HistoryDeps) {
    this.#records = records;
    this.#deps = deps;
  }

  /** Reads the stored records. Damaged ones are skipped and logged. */
  static async open(deps: HistoryDeps): Promise<TermHistory> {
    const records: TermRecord[] = [];
    const told = new Map<string, Trigger>();
    for await (const [key, bytes] of deps.told.entries()) {
      const trigger = knownTrigger(new TextDecoder().decode(bytes));
      if (trigger !== undefined) told.set(key, trigger);
    }
    for await (const [key, bytes] of deps.store.entries()) {
      try {
        const record = decode('term', schema, bytes, RECORD_BYTES);
        // Earlier versions accepted terms that are too high for any election.
        if (record.term >= LIMITS.term) continue;
        const reason = told.get(keyOf(record));
        records.push(reason === undefined ? record : { ...record, told: reason });
      } catch (thrown) {
        const { message } = toBzzzError(thrown);
        deps.logger.warn(
          { key, reason: message, hint: CHECK_DISK },
          'a line of `bzzz leader --history` was damaged on the disk, and is left out',
        );
      }
    }
    records.sort((a, b) => a.term - b.term);
    const history = new TermHistory(records.slice(-RECORDS_KEPT), deps);
    // If the process was killed, the last record has no end.
    history.end();
    return history;
  }

  /** Newest first. */
  get records(): readonly TermRecord[] {
    return this.#records.toReversed();
  }

  /** Records a new leader. If it is still that of the last record, the record continues. */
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

  /** Notes why the election of a leader was held, as that leader says. */
  explain({ leader, term }: Leadership, told: Trigger): void {
    const at = this.#records.findIndex((one) => one.term === term && one.leader === leader);
    const record = this.#records[at];
    if (record === undefined || record.told === told) return;
    this.#records = this.#records.with(at, { ...record, told });
    this.#write(() => this.#deps.told.put(keyOf(record), utf8Bytes(told)));
  }

  /** Records that there is no leader. */
  end(): void {
    const last = this.#records.at(-1);
    if (last?.until !== null || last === undefined) return;
    this.#put({ ...last, until: Math.max(last.since, this.#deps.clock.wallMs()) });
  }

  /** Resolves when all records were written. */
  async flush(): Promise<void> {
    await this.#tail;
  }

  #put(record: TermRecord): void {
    const { store, told } = this.#deps;
    const kept = this.#records.filter(({ term }) => term !== record.term);
    const gone = kept.splice(0, Math.max(0, kept.length + 1 - RECORDS_KEPT));
    this.#records = [...kept, record];
    const { told: _told, ...row } = record;
    const dropped = gone.map((old) => ({ type: 'del', key: keyOf(old) }) as const);
    this.#write(async () => {
      await store.batch([...dropped, { type: 'put', key: keyOf(record), value: encode(row) }]);
      if (dropped.length > 0) await told.batch(dropped);
    });
  }

  #write(work: () => Promise<void>): void {
    this.#tail = this.#tail.then(work).catch((error: unknown) => {
      const { logger } = this.#deps;
      logger.warn(
        { error: toBzzzError(error).toShape(), hint: CHECK_DISK },
        '`bzzz leader --history` could not be stored',
      );
    });
  }
}
