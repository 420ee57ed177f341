/**
 * The node's publish-subscribe event stream, shown by `bzzz events`. Components emit events, and
 * API clients subscribe. Events are numbered and recent ones are kept, so that a subscriber can
 * resume. Each subscriber has a bounded queue, so a slow one never delays the node or other
 * subscribers.
 * @module
 */
import { isoTime } from '../../base/iso-time.ts';
import { LIMITS } from '../../base/limits.ts';
import type { Clock } from '../../base/ports.ts';
import { BoundedQueue } from '../../base/queue.ts';

export interface NodeEvent {
  /** Starts at 1 in each run of the daemon. */
  readonly id: number;
  /** ISO 8601 UTC. */
  readonly time: string;
  /** For example `peer.connected`, `roster.changed` or `session.completed`. */
  readonly kind: string;
  readonly data: Readonly<Record<string, unknown>>;
}

type BeforeEach = (kind: string, data: NodeEvent['data']) => void;

/** The history is in memory only, so a restart loses it. */
export class EventLog {
  readonly #clock: Clock;
  readonly #queues = new Set<BoundedQueue<NodeEvent>>();
  #history: NodeEvent[] = [];
  #nextId = 1;
  #before: BeforeEach = () => {};

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /**
   * Sets the one listener that sees each event before the subscribers do. The audit log uses it.
   */
  beforeEach(listener: BeforeEach): void {
    this.#before = listener;
  }

  /** The id of the latest event, or 0. */
  get lastId(): number {
    return this.#nextId - 1;
  }

  /** Events named `audit.*` reach only the `beforeEach` listener, because their data can be large. */
  emit(kind: string, data: Readonly<Record<string, unknown>> = {}): void {
    this.#before(kind, data);
    if (kind.startsWith('audit.')) return;
    const time = isoTime(this.#clock.wallMs());
    const event = { id: this.#nextId++, time, kind, data };
    this.#history.push(event);
    if (this.#history.length > LIMITS.eventHistory) this.#history.shift();
    for (const queue of this.#queues) queue.push(event);
  }

  /**
   * @param afterId replay the retained events after this one. If omitted, only new events are sent.
   * @returns the subscriber's queue, which must be passed to `release` afterwards.
   */
  subscribe(afterId?: number): BoundedQueue<NodeEvent> {
    const replay = afterId === undefined ? [] : this.#history.filter(({ id }) => id > afterId);
    // Enlarge the queue so that no replayed event is dropped.
    const queue = new BoundedQueue<NodeEvent>(LIMITS.subscriberQueue + replay.length);
    for (const event of replay) queue.push(event);
    this.#queues.add(queue);
    return queue;
  }

  release(queue: BoundedQueue<NodeEvent>): void {
    queue.close();
    this.#queues.delete(queue);
  }
}
