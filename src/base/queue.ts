/**
 * A bounded queue between a fast producer and one slow consumer, such as a client that follows the
 * event log. The producer never waits: when the queue is full, the oldest item is dropped, and the
 * consumer gets a `lagged` marker with the number of items it missed.
 * @module
 */

export type QueueItem<T> =
  | { readonly kind: 'item'; readonly value: T }
  | { readonly kind: 'lagged'; readonly missed: number };

/** A FIFO queue. Iterate over it to consume items, and call `close` to end the iteration. */
export class BoundedQueue<T> implements AsyncIterable<QueueItem<T>> {
  readonly #limit: number;
  #items: T[] = [];
  #missed = 0;
  #droppedTotal = 0;
  #closed = false;
  #wake: (() => void) | undefined;

  constructor(limit: number) {
    this.#limit = limit;
  }

  /** Number of items dropped since the queue was created. */
  get dropped(): number {
    return this.#droppedTotal;
  }

  get size(): number {
    return this.#items.length;
  }

  /** @returns the item that was dropped to make room, if any. */
  push(value: T): T | undefined {
    if (this.#closed) return undefined;
    let dropped: T | undefined;
    if (this.#items.length >= this.#limit) {
      dropped = this.#items.shift();
      this.#missed++;
      this.#droppedTotal++;
    }
    this.#items.push(value);
    this.#wake?.();
    return dropped;
  }

  /** Ends the iteration after the items that are already queued. */
  close(): void {
    this.#closed = true;
    this.#wake?.();
  }

  /** Takes the next item or marker without waiting. */
  take(): QueueItem<T> | undefined {
    if (this.#missed > 0) {
      const missed = this.#missed;
      this.#missed = 0;
      return { kind: 'lagged', missed };
    }
    const value = this.#items.shift();
    return value === undefined ? undefined : { kind: 'item', value };
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<QueueItem<T>, void, undefined> {
    for (;;) {
      const next = this.take();
      if (next !== undefined) {
        yield next;
      } else if (this.#closed) {
        return;
      } else {
        await new Promise<void>((resolve) => {
          this.#wake = resolve;
        });
        this.#wake = undefined;
      }
    }
  }
}
