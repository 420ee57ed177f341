/**
 * Publishes results at their addresses, after the client has its answer.
 *
 * | role    | task                                                                             |
 * | ------- | -------------------------------------------------------------------------------- |
 * | author  | publishes all copies, one result after the other, a moment later; for a small     |
 * |         | part of the time while this node signs, without a pause when it does not          |
 * | witness | stores its own copy a few seconds later, unless the author's has arrived;         |
 * |         | publishes to all if its result takes the place of the one that stands there       |
 *
 * A record in the DHT costs more than its signature, so only one of the hosts with the result
 * publishes all copies. The others store their own without asking anybody. If the author dies,
 * hosts that hold its records restore missing copies (src/dht/anti-entropy/repair.ts).
 * @module
 */
import { errorText } from '../../../base/errors.ts';
import type { Clock, Logger } from '../../../base/ports.ts';
import { Timer } from '../../../base/task.ts';
import { refusalOf } from '../../../dht/rules.ts';
import type { RecordsPort } from '../../runtime/ports.ts';
import { replacesAll } from './machine/result.ts';

/** Delay of a publication, so that the client gets its answer first. In ms. */
const PUBLISH_DELAY_MS = 15;
/** This node counts as signing while sessions run, and for this long after a result. In ms. */
const SIGNING_MS = 500;
/** Shortest and longest pause after a publication while this node signs, in ms. */
const PAUSE_MS = [200, 3_000] as const;
/** The pause as a multiple of the publication's own time: longer on slower machines. */
const PAUSE_FACTOR = 30;
/** How long a witness waits for the author's record, in ms; it comes soon on an idle network. */
const WITNESS_MS = 3_000;
/** Results that wait here. Further ones go to the store's own bounded backlog. */
const MAX_BACKLOG = 4_096;

interface Result {
  readonly address: string;
  readonly record: Uint8Array;
}

/** @property busy whether sessions are under way. */
export interface PublisherDeps {
  readonly records: RecordsPort;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly busy: () => boolean;
  /** The record is published, the store will publish it, or the store has no room for it. */
  readonly done: (address: string) => void;
}

/** Publishes the results of this node. Failures are logged; the store tries again by itself. */
export class ResultPublisher {
  readonly #deps: PublisherDeps;
  readonly #waiting: Result[] = [];
  readonly #watched: Result[] = [];
  #publishing = false;
  #newest = Number.NEGATIVE_INFINITY;
  readonly #pause: Timer;
  readonly #keepTimer: Timer;
  #closed = false;

  constructor(deps: PublisherDeps) {
    this.#deps = deps;
    this.#pause = new Timer(deps.clock);
    this.#keepTimer = new Timer(deps.clock);
  }

  /** Timers under way. */
  get timers(): number {
    return [this.#pause, this.#keepTimer].filter((timer) => timer.isPending).length;
  }

  /** This node sealed the record. */
  author(result: Result): void {
    if (this.#waiting.length >= MAX_BACKLOG) {
      void this.#publish(result, 'publish');
      return;
    }
    this.#waiting.push(result);
    this.#newest = this.#deps.clock.now();
    this.#arm(PUBLISH_DELAY_MS);
  }

  /** Another node sealed it, and publishes its copies. */
  witness(result: Result): void {
    this.#watched.push(result);
    if (!this.#keepTimer.isPending) this.#keepTimer.set(WITNESS_MS, () => void this.#keepDue());
  }

  /** Stores waiting results without the network: the node is stopping. */
  async flush(): Promise<void> {
    const waiting = this.#waiting.splice(0);
    await Promise.all(waiting.map((result) => this.#publish(result, 'publish')));
  }

  close(): void {
    this.#closed = true;
    this.#pause.clear();
    this.#keepTimer.clear();
    this.#watched.length = 0;
  }

  #arm(ms: number): void {
    if (this.#publishing || this.#pause.isPending || this.#closed) return;
    if (this.#waiting.length === 0) return;
    this.#pause.set(ms, () => {
      const next = this.#waiting.shift();
      if (next === undefined) return;
      const { clock, busy } = this.#deps;
      const started = clock.now();
      this.#publishing = true;
      void this.#publish(next, 'complete').then(() => {
        this.#publishing = false;
        const now = clock.now();
        const signing = busy() || now - this.#newest < SIGNING_MS;
        this.#arm(signing ? pauseAfter(now - started) : 0);
      });
    });
  }

  /** Keeps the results whose wait is over. */
  async #keepDue(): Promise<void> {
    for (const result of this.#watched.splice(0)) {
      if (!this.#closed) await this.#publish(result, 'keep');
    }
  }

  async #publish({ address, record }: Result, how: 'complete' | 'keep' | 'publish'): Promise<void> {
    const { records, done } = this.#deps;
    try {
      // Only stored here; the store completes missing copies later.
      if (how === 'publish') await records.publish(address, record, 'witness');
      else if (how === 'complete') await records.complete(address, record);
      else await this.#keep({ address, record });
      done(address);
    } catch (error) {
      this.#deps.logger.warn(
        { error: errorText(error) },
        'a signature was not published yet; it is tried again',
      );
      // The store keeps newer results only, and would refuse this one after each restart too.
      if (refusalOf(error) === 'quota') done(address);
    }
  }

  /**
   * The author of a second result may have died before it published. Hosts that know the smaller
   * result answer with it, so all hosts must get it.
   */
  async #keep({ address, record }: Result): Promise<void> {
    const { records } = this.#deps;
    const existing = await records.keep(address, record);
    if (existing.length === 0 || !replacesAll(record, existing)) return;
    await records.publish(address, record, 'witness');
  }
}

const pauseAfter = (spentMs: number): number =>
  Math.min(PAUSE_MS[1], Math.max(PAUSE_MS[0], PAUSE_FACTOR * spentMs));
