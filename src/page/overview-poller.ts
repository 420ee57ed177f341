/**
 * Keeps the web UI's overview up to date. It refetches the overview 250 ms after the daemon reports
 * an event (debounced), and polls every ten seconds otherwise. A hidden tab closes its event
 * stream, because browsers allow only six connections per host, but keeps polling to update its
 * title and icon.
 * @module
 */
import type { Connector } from '../client/types.ts';
import type { Overview } from './labels.ts';

export type LoadState =
  | { readonly state: 'loading' }
  | { readonly state: 'live'; readonly overview: Overview }
  /** The daemon is not responding. `overview` is the last one received. */
  | { readonly state: 'lost'; readonly overview: Overview | undefined; readonly why: string }
  | { readonly state: 'refused'; readonly why: string };

const DEBOUNCE_MS = 250;
const POLL_MS = 10_000;
const RETRY_MS = 2_000;

const codeOf = (thrown: unknown): unknown =>
  typeof thrown === 'object' && thrown !== null && 'code' in thrown ? thrown.code : undefined;

export class OverviewPoller {
  readonly #connector: Connector;
  readonly #onChange: (load: LoadState) => void;
  #find = '';
  #last: Overview | undefined;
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

  /** Filters the keys to those whose name or id contains `text`. */
  find(text: string): void {
    this.#find = text;
    this.refresh();
  }

  /** Schedules a fetch in `ms`, replacing any that is already scheduled. */
  refresh(ms = DEBOUNCE_MS): void {
    if (this.#isFetching) this.#isStale = true;
    if (this.#isFetching || this.#isStopped) return;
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
        for await (const _event of this.#connector.events({ signal })) this.refresh();
      } catch {
        // The next fetch detects the failure and displays it.
      }
      await new Promise((done) => setTimeout(done, RETRY_MS));
    }
  }

  async #fetch(): Promise<void> {
    this.#isFetching = true;
    this.#isStale = false;
    let next = POLL_MS;
    try {
      const query = this.#find === '' ? {} : { query: { find: this.#find } };
      this.#last = await this.#connector.call('GET /v1/overview', query);
      this.#onChange({ state: 'live', overview: this.#last });
    } catch (thrown) {
      const why = thrown instanceof Error ? thrown.message : String(thrown);
      if (codeOf(thrown) === 'NO_TOKEN') return this.#onChange({ state: 'refused', why });
      this.#onChange({ state: 'lost', overview: this.#last, why });
      next = RETRY_MS;
    } finally {
      this.#isFetching = false;
    }
    this.refresh(this.#isStale ? DEBOUNCE_MS : next);
  }
}
