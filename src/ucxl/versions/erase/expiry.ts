/**
 * Deletes values whose time to live has passed. Every host times a value on its own monotonic clock,
 * from when it accepted or stored that version, or else started, and then proposes a conditional
 * deletion. A renewal also goes through the voters, so either it or the deletion wins.
 *
 * A value therefore never expires early, and needs neither a leader nor the wall clock. Hosts take
 * turns, so that normally one proposes.
 * @module
 */
import type { VersionId } from '../../../base/brands.ts';
import { errorText, toBzzzError } from '../../../base/errors.ts';
import type { Cancel, Env } from '../../../base/ports.ts';
import { Task } from '../../../base/task.ts';
import { isShared } from '../../agents.ts';
import { parseSeries } from '../../parse.ts';
import { latestVersion } from '../store/mainline.ts';
import type { VersionStore } from '../store/store.ts';
import { byRank, type Version } from '../store/version.ts';

export interface ExpiryDeps extends Pick<Env, 'clock' | 'log'> {
  readonly store: VersionStore;
  /**
   * When this host voted for a version, if it did. If the writer then stalled, the version arrives
   * seconds later, which must not extend its life.
   */
  readonly acceptedAt: (id: VersionId) => number | undefined;
  /** This host's position among the connected hosts that may write, or -1 if it may not. */
  readonly turn: () => number;
  /** Deletes the address, unless it has another latest version. @throws the errors of a write. */
  readonly expire: (version: Expiring) => Promise<unknown>;
}

export type Expiring = Pick<Version, 'at' | 'id' | 'seq' | 'pin'>;

/** Allows for a clock that runs this much faster than the client's. */
const DRIFT = 1.001;
/** The time between the turns of two hosts. Hosts beyond `LAST_TURN` share that one. */
const TURN_MS = 200;
const LAST_TURN = 5;
const RETRY_MS = 250;
/** A value with conflicting versions stays until a write merges them, or a floor covers the others. */
const CONFLICT_RETRY_MS = 10_000;
const MAX_RUNNING = 32;

/** Works in the background between `start` and `stop`. */
export class Expiry {
  readonly #deps: ExpiryDeps;
  readonly #task: Task;
  /** The latest version of each address that has a time to live. */
  readonly #values = new Map<string, Expiring & { cancel: Cancel }>();
  readonly #due = new Map<VersionId, Expiring>();

  constructor(deps: ExpiryDeps) {
    this.#deps = deps;
    this.#task = new Task(deps.clock, async ({ signal, sleep, wait }) => {
      const unsubscribe = deps.store.onAdded((version) => this.#track(version));
      while (!(await this.#load()) && (await sleep(CONFLICT_RETRY_MS)));
      const running = new Set<Promise<void>>();
      // Without a quorum, each attempt fails at once. A failed one keeps its place for a while.
      const attempt = async (value: Expiring): Promise<void> => {
        if (await this.#expire(value)) return;
        if ((await sleep(RETRY_MS)) && this.#isCurrent(value)) this.#due.set(value.id, value);
      };
      do {
        for (const [id, value] of this.#due) {
          if (running.size === MAX_RUNNING || signal.aborted) break;
          this.#due.delete(id);
          const run: Promise<void> = attempt(value).finally(() => {
            running.delete(run);
            this.#task.wake();
          });
          running.add(run);
        }
      } while (await wait());
      unsubscribe();
      for (const { cancel } of this.#values.values()) cancel();
      this.#values.clear();
      this.#due.clear();
    });
  }

  start(): void {
    this.#task.start();
  }

  /** Does not wait for running deletions. The voters complete them. */
  stop(): Promise<void> {
    return this.#task.stop();
  }

  async #load(): Promise<boolean> {
    const { store, log } = this.#deps;
    try {
      for await (const at of store.expiring()) {
        const latest = await latestVersion(store, parseSeries(at));
        if (latest !== undefined) this.#track(latest);
      }
      return true;
    } catch (thrown) {
      log.warn({ error: errorText(thrown) }, 'failed to load the values that expire; retrying');
      return false;
    }
  }

  /** A version that is not the latest may get a timer too. Its deletion is then refused. */
  #track({ at, id, seq, pin, ttlMs }: Version): void {
    const known = this.#values.get(at);
    if (known !== undefined && byRank(known, { id, seq }) <= 0) return;
    this.#forget(at);
    // Only a faulty host writes a time to live where no other host could end it.
    if (ttlMs === undefined || !isShared(parseSeries(at))) return;
    this.#values.set(at, { at, id, seq, pin, cancel: () => {} });
    const now = this.#deps.clock.now();
    const ageMs = now - (this.#deps.acceptedAt(id) ?? now);
    this.#queueAfter(at, Math.ceil(ttlMs * DRIFT - ageMs));
  }

  #forget(at: string): void {
    const value = this.#values.get(at);
    if (value === undefined) return;
    value.cancel();
    this.#values.delete(at);
    this.#due.delete(value.id);
  }

  #isCurrent({ at, id }: Expiring): boolean {
    return this.#values.get(at)?.id === id;
  }

  /** Queues the value's deletion for this host's turn after `ms`. */
  #queueAfter(at: string, ms: number): void {
    const { clock, turn } = this.#deps;
    const value = this.#values.get(at);
    if (value === undefined) return;
    const endMs = clock.now() + ms;
    const queue = (): void => {
      this.#due.set(value.id, value);
      this.#task.wake();
    };
    // A timer can fire early, and cannot be set for weeks.
    const check = (): void => {
      const leftMs = endMs - clock.now();
      const position = leftMs > 0 ? 0 : turn();
      if (leftMs > 0) value.cancel = clock.after(Math.min(Math.ceil(leftMs), 86_400_000), check);
      else if (position < 0) value.cancel = clock.after(CONFLICT_RETRY_MS, check);
      else value.cancel = clock.after(Math.min(position, LAST_TURN) * TURN_MS, queue);
    };
    check();
  }

  /** Never rejects. @returns false if the attempt should be repeated soon. */
  async #expire(value: Expiring): Promise<boolean> {
    const { store, expire, log } = this.#deps;
    const { at, id } = value;
    try {
      if ((await store.latest(parseSeries(at)))?.id === id) await expire(value);
      if (this.#isCurrent(value)) this.#forget(at);
      return true;
    } catch (thrown) {
      log.debug({ at, error: errorText(thrown) }, 'failed to delete an expired value');
      if (toBzzzError(thrown).code !== 'CONFLICT') return false;
      if (this.#isCurrent(value)) this.#queueAfter(at, CONFLICT_RETRY_MS);
      return true;
    }
  }
}
