/**
 * An async channel that merges several producers into one stream. Producers get backpressure by
 * awaiting `ready`.
 * @module
 */

const MAX_WAITING = 64;

/** Supports a single consumer. */
export class Inbox<T> implements AsyncIterable<T> {
  readonly #items: T[] = [];
  #end: { readonly error?: unknown } | undefined;
  #arrived = (): void => undefined;
  #taken = (): void => undefined;

  put(item: T): void {
    this.#items.push(item);
    this.#arrived();
  }

  /** Resolves when the buffer has space. */
  async ready(): Promise<void> {
    while (this.#items.length >= MAX_WAITING && this.#end === undefined) {
      await new Promise<void>((done) => {
        this.#taken = done;
      });
    }
  }

  /** Ends the stream after the buffered items. If `error` is given, the stream then throws it. */
  end(error?: unknown): void {
    this.#end ??= error === undefined ? {} : { error };
    this.#arrived();
    this.#taken();
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<T, void, undefined> {
    for (;;) {
      const [item] = this.#items.splice(0, 1);
      if (item !== undefined) {
        this.#taken();
        yield item;
      } else if (this.#end !== undefined) {
        if ('error' in this.#end) throw this.#end.error;
        return;
      } else {
        await new Promise<void>((done) => {
          this.#arrived = done;
        });
      }
    }
  }
}
