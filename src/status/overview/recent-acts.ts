/**
 * The newest signatures and changes of backends, from the audit log. The log may have a million
 * lines, so it is searched once, and after that only its new lines are read.
 * @module
 */
import type { AuditPage, AuditQuery } from '../../audit/documents.ts';
import type { AuditRow } from '../../audit/row.ts';

type Actions = readonly string[];

/** What a page shows. Both end a search that finds nothing. */
const KEPT = 20;
const SEARCHED_MS = 7 * 24 * 3_600_000;
const PAGE = 1_000;

/** Rows of some actions, the newest first. */
export class RecentActs {
  readonly #page: (query: AuditQuery) => Promise<AuditPage>;
  readonly #actions: Actions;
  readonly #wallMs: () => number;
  #rows: readonly AuditRow[] = [];
  /** Number of the last line that was read; undefined before the first search. */
  #last: number | undefined;
  #reading: Promise<void> | undefined;

  constructor(
    page: (query: AuditQuery) => Promise<AuditPage>,
    wallMs: () => number,
    actions: Actions,
  ) {
    this.#page = page;
    this.#wallMs = wallMs;
    this.#actions = actions;
  }

  /** @throws DISK_FAILED. */
  async newest(): Promise<readonly AuditRow[]> {
    // Several pages may be open at a time.
    this.#reading ??= this.#read().finally(() => {
      this.#reading = undefined;
    });
    await this.#reading;
    return this.#rows;
  }

  async #read(): Promise<void> {
    if (this.#last === undefined) {
      const since = new Date(this.#wallMs() - SEARCHED_MS).toISOString();
      const pages = await Promise.all(
        this.#actions.map((action) => this.#page({ action, since, limit: KEPT })),
      );
      this.#take(pages.flatMap(({ rows }) => rows));
      this.#last = Math.min(...pages.map(({ next }) => next));
      return;
    }
    for (;;) {
      const { rows, next } = await this.#page({ after: this.#last, limit: PAGE });
      this.#take(rows.filter(({ action }) => this.#actions.includes(action)));
      this.#last = next;
      if (rows.length < PAGE) return;
    }
  }

  #take(rows: readonly AuditRow[]): void {
    const known = new Set(this.#rows.map(({ seq }) => seq));
    const all = [...this.#rows, ...rows.filter(({ seq }) => !known.has(seq))];
    all.sort((a, b) => b.seq - a.seq);
    this.#rows = this.#actions.flatMap((action) =>
      all.filter((row) => row.action === action).slice(0, KEPT),
    );
  }
}
