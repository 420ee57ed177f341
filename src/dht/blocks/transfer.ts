/**
 * Downloads the blocks of large content in order, with failover between providers.
 *
 * If a provider fails in the middle of a block, the next one resumes at the same offset. A provider
 * that sends corrupt data is not used again in this transfer. One that times out or lacks a block
 * is retried once, after all the others.
 * @module
 */

import type { PeerId } from '../../base/brands.ts';
import { counted } from '../../base/counted.ts';
import { BzzzError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import { pause } from '../../base/pause.ts';
import type { Clock, Random } from '../../base/ports.ts';
import { chanceOf } from '../anti-entropy/republish.ts';
import { type BlockClient, type FetchResult, type PartialBlock, partialBlock } from './client.ts';
import { type BlockList, chunkSize } from './list.ts';

export interface TransferDeps {
  readonly client: BlockClient;
  readonly clock: Clock;
  readonly random: Random;
}

/** A provider is dropped after this many failures. */
const MAX_STRIKES = 2;
/** A busy provider is retried after 25 to 50 ms, up to `MAX_BUSY_RESPONSES` times in a row. */
const BUSY_MS = 50;
const MAX_BUSY_ANSWERS = 100;

const isBegun = ({ filled, bytes }: PartialBlock): boolean => filled > 0 && filled < bytes.length;

export class Transfer {
  readonly #deps: TransferDeps;
  readonly #list: BlockList;
  readonly #more: AsyncIterator<PeerId>;
  /** The providers, in the order in which they are tried. */
  readonly #peers: PeerId[] = [];
  readonly #strikes = new Map<PeerId, number>();
  #exhausted = false;
  #unfinished: PartialBlock | undefined;

  /** @param providers in order of preference. They are consumed lazily. */
  constructor(list: BlockList, providers: AsyncIterable<PeerId>, deps: TransferDeps) {
    this.#list = list;
    this.#more = providers[Symbol.asyncIterator]();
    this.#deps = deps;
  }

  /**
   * Yields the blocks at `indexes` in order. Requests up to `LIMITS.blockWants` of them at a time.
   * @throws NOT_FOUND if no provider is left for the next block; the reason of `signal`.
   */
  async *fetch(indexes: readonly number[], signal: AbortSignal): AsyncGenerator<Uint8Array> {
    for (let at = 0; at < indexes.length; ) {
      const wanted = indexes.slice(at, at + LIMITS.blockWants);
      const came: Uint8Array[] = [];
      await this.#round(wanted, came, signal);
      at += came.length;
      yield* came;
    }
  }

  /** Ends the search for providers. */
  async end(): Promise<void> {
    await this.#more.return?.();
  }

  /** Tries one provider after another until at least one block has arrived. */
  async #round(indexes: readonly number[], came: Uint8Array[], signal: AbortSignal): Promise<void> {
    const { client, clock, random } = this.#deps;
    for (let busy = 0; came.length === 0; ) {
      signal.throwIfAborted();
      const peer = this.#peers[0] ?? (await this.#next());
      if (peer === undefined) throw this.#nobody(indexes);
      const pieces = this.#pieces(indexes);
      const take = async (piece: PartialBlock): Promise<void> => void came.push(piece.bytes);
      const ending = await client.fetchBlocks(peer, pieces, take, signal);
      // Keep a partial block for the next provider, unless this provider sent corrupt data.
      this.#unfinished = ending === 'wrong' ? undefined : pieces.find(isBegun);
      if (ending === 'busy' && ++busy < MAX_BUSY_ANSWERS) {
        await pause(clock, BUSY_MS * (0.5 + chanceOf(random) / 2), signal);
      } else if (ending !== 'done' && ending !== 'mixed') {
        await this.#strike(peer, ending);
      }
    }
  }

  /**
   * Creates the buffers for a request. The unfinished block is resumed only once, even if its CID
   * occurs several times.
   */
  #pieces(indexes: readonly number[]): readonly PartialBlock[] {
    let unfinished = this.#unfinished;
    return indexes.map((index) => {
      const cid = this.#list.chunks[index] ?? '';
      if (unfinished?.cid !== cid) return partialBlock(cid, chunkSize(this.#list, index));
      const piece = unfinished;
      unfinished = undefined;
      return piece;
    });
  }

  /** Moves a failed provider to the end of the list, or drops it. */
  async #strike(peer: PeerId, ending: FetchResult): Promise<void> {
    this.#peers.shift();
    const strikes = (this.#strikes.get(peer) ?? 0) + (ending === 'wrong' ? MAX_STRIKES : 1);
    this.#strikes.set(peer, strikes);
    if (strikes < MAX_STRIKES) this.#peers.push(peer);
    // Prefer an untried provider to those that have failed.
    const fresh = await this.#next();
    if (fresh !== undefined && this.#peers[0] !== fresh) {
      this.#peers.splice(this.#peers.indexOf(fresh), 1);
      this.#peers.unshift(fresh);
    }
  }

  /**
   * Adds the next provider to the list and returns it, or returns undefined if there are no more.
   */
  async #next(): Promise<PeerId | undefined> {
    while (!this.#exhausted) {
      const { value, done } = await this.#more.next();
      if (done === true) this.#exhausted = true;
      else if (!this.#strikes.has(value) && !this.#peers.includes(value)) {
        this.#peers.push(value);
        return value;
      }
    }
    return undefined;
  }

  #nobody([index = 0]: readonly number[]): BzzzError {
    const { chunks } = this.#list;
    const asked = this.#strikes.size;
    return new BzzzError(
      'NOT_FOUND',
      `piece ${index + 1} of ${chunks.length} could not be fetched`,
      {
        why: asked === 0 ? 'nobody is known to have it' : `asked: ${counted(asked, 'member')}`,
        hint: 'start the hosts that hold it, and try again',
        details: { piece: chunks[index], asked, certain: false },
      },
    );
  }
}
