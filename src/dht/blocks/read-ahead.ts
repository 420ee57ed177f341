/**
 * Reads the local blocks of one content. The next block is read and verified while the caller uses
 * the current one.
 * @module
 */
import type { BlockList } from './list.ts';
import type { BlockStore } from './store.ts';

type Loading = Promise<Uint8Array | undefined>;

export class ReadAhead {
  readonly #store: Pick<BlockStore, 'get' | 'has'>;
  readonly #list: BlockList;
  #ahead: { readonly at: number; readonly loading: Loading } | undefined;

  constructor(store: Pick<BlockStore, 'get' | 'has'>, list: BlockList) {
    this.#store = store;
    this.#list = list;
  }

  /**
   * Like `BlockStore.get` for the block at index `at`.
   * @param isSkipped matches the blocks that the caller will not ask for.
   */
  async get(at: number, isSkipped?: (cid: string) => boolean): Loading {
    const [cid = '', next] = this.#list.chunks.slice(at, at + 2);
    const ahead = this.#ahead;
    await this.settled();
    this.#ahead = undefined;
    const bytes = await (ahead?.at === at ? ahead.loading : this.#store.get(cid));
    if (bytes !== undefined && next !== undefined && this.#store.has(next) && !isSkipped?.(next)) {
      this.#ahead = { at: at + 1, loading: this.#store.get(next) };
      // The call that asks for that block reports the error.
      this.#ahead.loading.catch(() => {});
    }
    return bytes;
  }

  /** Resolves when no read is running. */
  async settled(): Promise<void> {
    await Promise.allSettled([this.#ahead?.loading]);
  }
}
