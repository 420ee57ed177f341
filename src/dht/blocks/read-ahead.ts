/**
 * Double buffering for the local blocks of one content. The next block is read and verified while
 * the caller uses the current one.
 * @module
 */
import { type BlockList, chunkSize } from './list.ts';
import type { BlockStore } from './store.ts';

type Loading = Promise<Uint8Array | undefined>;

export class ReadAhead {
  readonly #store: Pick<BlockStore, 'get' | 'has'>;
  readonly #list: BlockList;
  readonly #buffers: Uint8Array[] = [];
  #loads = 0;
  #ahead: { readonly at: number; readonly loading: Loading } | undefined;

  constructor(store: Pick<BlockStore, 'get' | 'has'>, list: BlockList) {
    this.#store = store;
    this.#list = list;
  }

  /**
   * Like `BlockStore.get` for the block at index `at`. The next call overwrites the result.
   * @param isSkipped matches the blocks that the caller will not ask for.
   */
  async get(at: number, isSkipped?: (cid: string) => boolean): Loading {
    const ahead = this.#ahead;
    // Even an unwanted read must end before its buffer is used again.
    await this.settled();
    this.#ahead = undefined;
    const bytes = await (ahead?.at === at ? ahead.loading : this.#load(at));
    const next = this.#list.chunks[at + 1];
    if (bytes !== undefined && next !== undefined && this.#store.has(next) && !isSkipped?.(next)) {
      this.#ahead = { at: at + 1, loading: this.#load(at + 1) };
      // The call that asks for that block reports the error.
      this.#ahead.loading.catch(() => {});
    }
    return bytes;
  }

  /** Resolves when no read is running. */
  async settled(): Promise<void> {
    await Promise.allSettled([this.#ahead?.loading]);
  }

  #load(at: number): Loading {
    const cid = this.#list.chunks[at] ?? '';
    const turn = this.#loads++ % 2;
    const size = this.#store.has(cid) ? chunkSize(this.#list, at) : 0;
    if ((this.#buffers[turn]?.length ?? 0) < size) this.#buffers[turn] = new Uint8Array(size);
    return this.#store.get(cid, this.#buffers[turn]);
  }
}
