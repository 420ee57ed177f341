/**
 * A bounded inbox for one peer's messages. Messages on the same topic are handled in order, while
 * different topics and all requests run concurrently, so a slow handler cannot block other topics.
 * @module
 */
import type { NetEnv } from '../common/env.ts';

export interface InboxOptions {
  /** The most messages that may be queued or running. */
  readonly items: number;
  readonly bytes: number;
  /** If a handler runs longer than this, the next message on its topic starts anyway. */
  readonly slowMs: number;
}

export interface InboxDeps extends NetEnv {
  readonly onSlow: (topic: string) => void;
}

interface Job {
  readonly size: number;
  readonly run: () => Promise<void>;
}

/** The `run` callbacks must not reject: the caller handles errors. */
export class DirectInbox {
  readonly #options: InboxOptions;
  readonly #deps: InboxDeps;
  readonly #topics = new Map<string, Job[]>();
  #items = 0;
  #bytes = 0;

  constructor(options: InboxOptions, deps: InboxDeps) {
    this.#options = options;
    this.#deps = deps;
  }

  /**
   * Queues `run` behind earlier messages on the topic.
   * @returns false if the inbox is full.
   */
  ordered(topic: string, size: number, run: () => Promise<void>): boolean {
    if (!this.#reserve(size)) return false;
    const queue = this.#topics.get(topic);
    if (queue !== undefined) {
      queue.push({ size, run });
      return true;
    }
    this.#topics.set(topic, []);
    void this.#drain(topic, { size, run });
    return true;
  }

  /**
   * Starts `run` at once.
   * @returns false if the inbox is full.
   */
  concurrent(size: number, run: () => Promise<void>): boolean {
    if (!this.#reserve(size)) return false;
    void run().finally(() => this.#release(size));
    return true;
  }

  async #drain(topic: string, first: Job): Promise<void> {
    for (let job: Job | undefined = first; job !== undefined;) {
      const { size } = job;
      const done = job.run().finally(() => this.#release(size));
      await this.#waitAtMostSlowMs(topic, done);
      job = this.#topics.get(topic)?.shift();
    }
    this.#topics.delete(topic);
  }

  #waitAtMostSlowMs(topic: string, done: Promise<void>): Promise<void> {
    return new Promise((resolve) => {
      const cancel = this.#deps.clock.after(this.#options.slowMs, () => {
        this.#deps.onSlow(topic);
        resolve();
      });
      void done.then(() => {
        cancel();
        resolve();
      });
    });
  }

  #reserve(size: number): boolean {
    if (this.#items >= this.#options.items) return false;
    if (this.#bytes + size > this.#options.bytes && this.#items > 0) return false;
    this.#items++;
    this.#bytes += size;
    return true;
  }

  #release(size: number): void {
    this.#items--;
    this.#bytes -= size;
  }
}
