/**
 * The node's events, as `bzzz events` shows them. Every component emits here, and the control
 * socket subscribes. Events are numbered and the last ones are kept, so that a subscriber can
 * resume. A slow subscriber must never delay the node or another subscriber.
 * @module
 */
import { LIMITS } from '../../base/limits.ts';
import type { Clock } from '../../base/ports.ts';
import { BoundedQueue } from '../../base/queue.ts';

export interface NodeEvent {
  /** Begins at 1 in each run of the daemon. */
  readonly id: number;
  /** ISO 8601 UTC. */
  readonly time: string;
  /** `peer.connected`, `roster.changed`, `session.completed`, ... */
  readonly kind: string;
  readonly data: Readonly<Record<string, unknown>>;
}

type BeforeEach = (kind: string, data: NodeEvent['data']) => void;

/** Keeps the last events in memory; a restart loses them. */
export class EventLog {
  readonly #clock: Clock;
  readonly #queues = new Set<BoundedQueue<NodeEvent>>();
  #history: NodeEvent[] = [];
  #nextId = 1;
  #before: BeforeEach = () => {};

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Sets what sees each event before anybody else: the audit log. */
  beforeEach(listener: BeforeEach): void {
    this.#before = listener;
  }

  emit(kind: string, data: Readonly<Record<string, unknown>> = {}): void {
    this.#before(kind, data);
    const time = new Date(this.#clock.wallMs()).toISOString();
    const event = { id: this.#nextId++, time, kind, data };
    this.#history.push(event);
    if (this.#history.length > LIMITS.eventHistory) this.#history.shift();
    for (const queue of this.#queues) queue.push(event);
  }

  /**
   * @param afterId the queue begins with the kept events after this one; without it, with new
   * events.
   * @returns a queue for one subscriber, who returns it with `release`.
   */
  subscribe(afterId?: number): BoundedQueue<NodeEvent> {
    const owed = afterId === undefined ? [] : this.#history.filter(({ id }) => id > afterId);
    // Room for all events of the history: none of them may be dropped.
    const queue = new BoundedQueue<NodeEvent>(LIMITS.subscriberQueue + owed.length);
    for (const event of owed) queue.push(event);
    this.#queues.add(queue);
    return queue;
  }

  release(queue: BoundedQueue<NodeEvent>): void {
    queue.close();
    this.#queues.delete(queue);
  }
}
