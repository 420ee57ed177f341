/**
 * A durable log of the background jobs that this node has begun or finished, keyed by job id. A job
 * is recorded as begun before it runs, and its result is recorded before it is reported to the
 * leader. A job still marked as begun at startup was interrupted, and is reported as lost.
 * @module
 */

import { z } from 'zod';
import { decode, encode } from '../../base/codec.ts';
import { CHECK_DISK } from '../../base/hints.ts';
import { LIMITS } from '../../base/limits.ts';
import type { Env, KeyValue } from '../../base/ports.ts';
import { jobField, truncateResult } from './types.ts';
import type { Report } from './wire.ts';

const recordSchema = z
  .strictObject({
    v: z.literal(1),
    attempt: jobField.attempt,
    state: z.enum(['begun', 'done', 'failed', 'lost']),
    text: jobField.result,
    /** Whether a leader has acknowledged the report. */
    settled: z.boolean(),
    /** Wall-clock time in ms. The oldest records are evicted first. */
    time: z.int().min(0),
  })
  .readonly();
type JobRecord = z.infer<typeof recordSchema>;

const RECORD_BYTES = LIMITS.jobResultBytes + 256;

export interface RecordsDeps extends Pick<Env, 'clock' | 'log'> {
  readonly kv: KeyValue;
}

/** The caller must not call methods for one job concurrently. */
export class JobRecords {
  readonly #deps: RecordsDeps;
  readonly #records = new Map<string, JobRecord>();

  private constructor(deps: RecordsDeps) {
    this.#deps = deps;
  }

  static async open(deps: RecordsDeps): Promise<JobRecords> {
    const records = new JobRecords(deps);
    const found: (readonly [string, JobRecord])[] = [];
    for await (const [id, bytes] of deps.kv.entries()) {
      try {
        found.push([id, decode('job record', recordSchema, bytes, RECORD_BYTES)]);
      } catch (err) {
        // The leader will find that this node does not know the job, and will reassign it.
        deps.log.error({ id, err, hint: CHECK_DISK }, 'ignored a corrupt job record');
      }
    }
    found.sort(([, a], [, b]) => a.time - b.time);
    for (const [id, record] of found) {
      const state = record.state === 'begun' ? 'lost' : record.state;
      records.#records.set(id, { ...record, state });
    }
    return records;
  }

  /** Returns the stored result if the job has succeeded on this node. */
  resultOf(id: string): string | undefined {
    const record = this.#records.get(id);
    return record?.state === 'done' ? record.text : undefined;
  }

  /** Returns the outcome of the latest finished attempt, if any. */
  ended(id: string): Report | undefined {
    const record = this.#records.get(id);
    return record === undefined ? undefined : reportOf(id, record);
  }

  /** Returns the finished attempts that no leader has acknowledged, oldest first. */
  unsettled(limit: number): readonly Report[] {
    const reports: Report[] = [];
    for (const [id, record] of this.#records) {
      const report = record.settled ? undefined : reportOf(id, record);
      if (report !== undefined) reports.push(report);
      if (reports.length >= limit) break;
    }
    return reports;
  }

  /**
   * Durably records that an attempt has begun. Call it before running the job.
   * @throws DISK_FAILED.
   */
  async begin(id: string, attempt: number): Promise<void> {
    await this.#put(id, { state: 'begun', attempt, text: '', settled: false });
  }

  /**
   * Durably records an outcome. If the write fails, the outcome is still kept in memory.
   * @throws DISK_FAILED.
   */
  async end(id: string, outcome: Report['outcome'], attempt: number, text: string): Promise<void> {
    await this.#put(id, { state: outcome, attempt, text: truncateResult(text), settled: false });
    await this.#evict();
  }

  /**
   * Marks the stored result of a successful job as the result of a later attempt, so that the
   * result is reported to the leader again.
   * @throws DISK_FAILED.
   */
  async reuseResult(id: string, attempt: number): Promise<void> {
    const record = this.#records.get(id);
    if (record?.state !== 'done') return;
    const { state, text } = record;
    await this.#put(id, {
      state,
      text,
      attempt: Math.max(attempt, record.attempt),
      settled: false,
    });
  }

  /**
   * Marks a report as acknowledged by the leader. Successes are kept. Failures are deleted, because
   * another attempt may follow. The write is not synced, since a repeated report is harmless.
   */
  async settle(id: string, attempt: number): Promise<void> {
    const record = this.#records.get(id);
    if (record === undefined || record.attempt !== attempt || record.state === 'begun') return;
    if (record.state === 'done') {
      const settled = { ...record, settled: true };
      this.#records.set(id, settled);
      await this.#deps.kv.put(id, encode(settled), { retry: true });
    } else {
      this.#records.delete(id);
      await this.#deps.kv.del(id, { retry: true });
    }
  }

  async #put(id: string, fields: Omit<JobRecord, 'v' | 'time'>): Promise<void> {
    const record: JobRecord = { v: 1, ...fields, time: this.#deps.clock.wallMs() };
    this.#records.delete(id);
    this.#records.set(id, record);
    await this.#deps.kv.put(id, encode(record), { sync: true, retry: true });
  }

  async #evict(): Promise<void> {
    if (this.#records.size <= LIMITS.jobRecords) return;
    for (const [id, record] of this.#records) {
      if (this.#records.size <= LIMITS.jobRecords) return;
      if (!record.settled) continue;
      this.#records.delete(id);
      await this.#deps.kv.del(id, { retry: true });
    }
  }
}

function reportOf(id: string, { attempt, state, text }: JobRecord): Report | undefined {
  return state === 'begun' ? undefined : { id, attempt, outcome: state, text };
}
