/**
 * Batches the blocks of one content into few writes. While one batch is being written the next one
 * fills, so at most two are in memory.
 * @module
 */
import { recycle } from './block-buffers.ts';
import type { Block } from './block-disk.ts';

/** A batch is written when it reaches this size. It becomes one block file. */
export const BATCH_BYTES = 4 * 1_048_576;

export class BlockWriter {
  readonly #put: (blocks: readonly Block[]) => Promise<void>;
  #batch: Block[] = [];
  #bytes = 0;
  #running: Promise<void> = Promise.resolve();

  constructor(put: (blocks: readonly Block[]) => Promise<void>) {
    this.#put = put;
  }

  /** The blocks whose write has not begun. */
  get pending(): readonly Block[] {
    return this.#batch;
  }

  /**
   * Takes ownership of the block's buffer, and recycles it after the write.
   * @throws the error of an earlier write.
   */
  async add(block: Block): Promise<void> {
    this.#batch.push(block);
    this.#bytes += block.bytes.length;
    if (this.#bytes >= BATCH_BYTES) await this.#start();
  }

  /** Resolves when all blocks are durable. @throws the error of any write. */
  async flush(): Promise<void> {
    if (this.#batch.length > 0) await this.#start();
    await this.#running;
  }

  /** Resolves when no write is running. */
  async settled(): Promise<void> {
    await Promise.allSettled([this.#running]);
  }

  async #start(): Promise<void> {
    await this.#running;
    const batch = this.#batch;
    this.#batch = [];
    this.#bytes = 0;
    this.#running = this.#put(batch).then(() => {
      for (const { bytes } of batch) recycle(bytes);
    });
    // The next call reports the error. Until then, it must not count as unhandled.
    this.#running.catch(() => {});
  }
}
