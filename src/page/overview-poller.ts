/**
 * Keeps the web UI's overview up to date. It refetches the overview 250 ms after the daemon reports
 * an event (throttled), and polls every ten seconds otherwise. A hidden tab closes its event
 * stream, because browsers allow only six connections per host, but keeps polling to update its
 * title and icon.
 * @module
 */

import { BzzzError } from '../base/errors.ts';
import type { Connector } from '../client/types.ts';
import {
  errorText,
  type Overview,
  type Replacement,
  separateChanges,
  type User,
} from './labels.ts';
import { may } from './permissions.ts';
import { missingScope, PAUSE_FACTOR } from './query.ts';

/** The overview and the host replacements, whose key changes it does not list separately. */
export type Snapshot = Overview & {
  readonly replacements: readonly Replacement[];
  /** Null unless the client has a login. */
  readonly user: User | null;
  /** In the time of `Date.now()`. */
  readonly receivedAt: number;
};

export type LoadState =
  | { readonly state: 'loading' }
  | { readonly state: 'live'; readonly overview: Snapshot }
  /** The daemon is not responding. `overview` is the last one received. */
  | { readonly state: 'lost'; readonly overview: Snapshot | undefined; readonly error: unknown }
  | { readonly state: 'refused'; readonly why: string };

const THROTTLE_MS = 250;
const POLL_MS = 10_000;
const RETRY_MS = 2_000;
/** Long enough for `bzzz ui` to fail over from a host that does not respond. */
const TIMEOUT_MS = 20_000;

export class OverviewPoller {
  readonly #connector: Connector;
  readonly #onChange: (load: LoadState) => void;
  #last: Snapshot | undefined;
  /** When the scheduled fetch starts, in the time of `performance.now()`. */
  #dueAt = Number.POSITIVE_INFINITY;
  #pauseMs = THROTTLE_MS;
  #timer = 0;
  #isFetching = false;
  #isStale = false;
  #stream: AbortController | undefined;
  #isStopped = false;

  constructor(connector: Connector, onChange: (load: LoadState) => void) {
    this.#connector = connector;
    this.#onChange = onChange;
  }

  start(): void {
    document.addEventListener('visibilitychange', this.#onVisibilityChange);
    this.#onVisibilityChange();
  }

  stop(): void {
    this.#isStopped = true;
    document.removeEventListener('visibilitychange', this.#onVisibilityChange);
    this.#stream?.abort();
    clearTimeout(this.#timer);
  }

  /** Schedules a fetch in `ms`, unless an earlier one is scheduled. */
  refresh(ms = this.#pauseMs): void {
    if (this.#isFetching) this.#isStale = true;
    if (this.#isFetching || this.#isStopped) return;
    if (performance.now() + ms >= this.#dueAt) return;
    this.#dueAt = performance.now() + ms;
    clearTimeout(this.#timer);
    this.#timer = window.setTimeout(() => void this.#fetch(), ms);
  }

  readonly #onVisibilityChange = (): void => {
    this.#stream?.abort();
    this.#stream = undefined;
    if (!document.hidden) {
      this.#stream = new AbortController();
      void this.#follow(this.#stream.signal);
    }
    this.refresh(document.hidden ? POLL_MS : 0);
  };

  async #follow(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      try {
        // A user without `read` gets no events, and relies on polling.
        if (this.#last !== undefined && may(this.#last, 'read'))
          for await (const _event of this.#connector.events({ signal })) this.refresh();
      } catch {
        // The fetch displays the failure.
        if (!signal.aborted) this.refresh();
      }
      await new Promise((done) => setTimeout(done, this.#last ? RETRY_MS : THROTTLE_MS));
    }
  }

  async #fetch(): Promise<void> {
    this.#isFetching = true;
    this.#isStale = false;
    this.#dueAt = Number.POSITIVE_INFINITY;
    const start = performance.now();
    let next = POLL_MS;
    try {
      this.#last = await this.#snapshot();
      this.#onChange({ state: 'live', overview: this.#last });
    } catch (thrown) {
      const why = errorText(thrown);
      const code = thrown instanceof BzzzError && thrown.code;
      if (code === 'NO_TOKEN') return this.#onChange({ state: 'refused', why });
      if (code === 'UNAUTHORISED') {
        const lacksRead = 'This API token lacks the read scope, which the web UI needs.';
        return this.#onChange({ state: 'refused', why: missingScope(thrown) ? lacksRead : why });
      }
      this.#onChange({ state: 'lost', overview: this.#last, error: thrown });
      next = RETRY_MS;
    } finally {
      this.#isFetching = false;
    }
    const pauseMs = PAUSE_FACTOR * (performance.now() - start);
    this.#pauseMs = Math.min(POLL_MS, Math.max(THROTTLE_MS, pauseMs));
    this.refresh(this.#isStale ? this.#pauseMs : next);
  }

  async #snapshot(): Promise<Snapshot> {
    const [overview, user] = await Promise.all([
      this.#connector.call('GET /v1/overview', { timeoutMs: TIMEOUT_MS }),
      this.#user(),
    ]);
    const replacements = may({ ...overview, user }, 'read')
      ? await this.#connector.call('GET /v1/replacements', { timeoutMs: TIMEOUT_MS })
      : [];
    const questions = separateChanges(overview, replacements);
    return { ...overview, questions, replacements, user, receivedAt: Date.now() };
  }

  /** A user's permissions can change at any time, but no other caller becomes a user. */
  async #user(): Promise<User | null> {
    if (this.#last?.user === null) return null;
    return (await this.#connector.call('GET /v1/whoami', { timeoutMs: TIMEOUT_MS })).user;
  }
}
