/**
 * An incremental cache of the most recent audit events of selected kinds, for the cluster overview.
 * The audit log may have a million rows, so it is searched only once. Later calls read just the new
 * rows.
 * @module
 */

import type { AuditRow } from '../../audit/row.ts';
import type { AuditPage, AuditQuery } from '../../audit/schemas.ts';

type Actions = readonly string[];

/** The rows kept per action, and how far back the first search goes. Both bound that search. */
const ROWS_PER_ACTION = 20;
const LOOKBACK_MS = 7 * 24 * 3_600_000;
const PAGE = 1_000;

export class RecentAuditEvents {
  readonly #page: (query: AuditQuery) => Promise<AuditPage>;
  readonly #actions: Actions;
  readonly #wallMs: () => number;
  #rows: readonly AuditRow[] = [];
  /** The sequence number of the last row read, or undefined before the first search. */
  #last: number | undefined;
  #pendingRead: Promise<void> | undefined;

  constructor(
    page: (query: AuditQuery) => Promise<AuditPage>,
    wallMs: () => number,
    actions: Actions,
  ) {
    this.#page = page;
    this.#wallMs = wallMs;
    this.#actions = actions;
  }

  /**
   * Returns the cached rows after reading any new ones, newest first.
   * @throws DISK_FAILED.
   */
  async newest(): Promise<readonly AuditRow[]> {
    // Concurrent callers share one read.
    this.#pendingRead ??= this.#read().finally(() => {
      this.#pendingRead = undefined;
    });
    await this.#pendingRead;
    return this.#rows;
  }

  async #read(): Promise<void> {
    if (this.#last === undefined) {
      const since = new Date(this.#wallMs() - LOOKBACK_MS).toISOString();
      const pages = await Promise.all(
        this.#actions.map((action) => this.#page({ action, since, limit: ROWS_PER_ACTION })),
      );
      this.#merge(pages.flatMap(({ rows }) => rows));
      this.#last = Math.min(...pages.map(({ next }) => next));
      return;
    }
    for (;;) {
      const { rows, next } = await this.#page({ after: this.#last, limit: PAGE });
      this.#merge(rows.filter(({ action }) => this.#actions.includes(action)));
      this.#last = next;
      if (rows.length < PAGE) return;
    }
  }

  #merge(rows: readonly AuditRow[]): void {
    const known = new Set(this.#rows.map(({ seq }) => seq));
    const all = [...this.#rows, ...rows.filter(({ seq }) => !known.has(seq))];
    all.sort((a, b) => b.seq - a.seq);
    this.#rows = this.#actions.flatMap((action) =>
      all.filter((row) => row.action === action).slice(0, ROWS_PER_ACTION),
    );
  }
}
