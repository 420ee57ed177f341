/**
 * Recruits holders for large content: asks members to hold it until enough of them do, and verifies
 * that they have it. This runs when content is stored, and hourly to replace lost holders.
 * @module
 */
import type { PeerId } from '../../base/brands.ts';
import { equalBytes } from '../../base/bytes.ts';
import type { Clock, Random } from '../../base/ports.ts';
import { askPeers } from '../kad/ask-peers.ts';
import { type BlockClient, type HoldAnswer, type PartialBlock, partialBlock } from './client.ts';
import type { BlockCounters } from './counters.ts';
import { chunkSize, decodeBlockList } from './list.ts';
import { NONCE_BYTES, storageProof } from './storage-proof.ts';

export interface HoldersOptions {
  /** How long to wait for slow members after a quorum holds the content, in ms. */
  readonly graceMs: number;
}

export interface HoldersDeps {
  readonly client: BlockClient;
  readonly clock: Clock;
  readonly random: Random;
  readonly counters: BlockCounters;
}

export interface HoldersWanted {
  /** The content's encoded block list. */
  readonly list: Uint8Array;
  /** The candidates in order of preference. Those that refuse or fail are skipped. */
  readonly peers: readonly PeerId[];
  /** The target number of holders and the number needed for a quorum, both excluding this node. */
  readonly wanted: number;
  readonly enough: number;
  readonly signal: AbortSignal;
  /**
   * How to verify a holder.
   * - `all`: a proof over every byte, which needs a local replica. Used when content is stored.
   * - `ends`: the last bytes of two random blocks, which is cheap enough for the hourly pass.
   * - `samples`: two whole random blocks, for when this node does not have the content.
   */
  readonly check: 'all' | 'ends' | 'samples';
  readonly own: (cid: string) => Promise<Uint8Array | undefined>;
}

export interface HoldersFound {
  /** Members that hold all blocks and passed verification. */
  readonly held: readonly PeerId[];
  /** Members that deleted the content on purpose. They do not count as missing holders. */
  readonly gone: readonly PeerId[];
}

/** Number of blocks to sample from a holder. */
const SAMPLES = 2;
/** Number of bytes to request of a block that this node also has. */
const TAIL_BYTES = 1_024;
/** The slowest acceptable fetch rate of a holder, and the time that it gets to start. */
const MIN_FETCH_BYTES_PER_MS = 1_024;
const FETCH_START_MS = 15_000;

/** Verifies a member's claim to hold the content. */
type HolderCheck = (peer: PeerId, signal: AbortSignal) => Promise<boolean>;

export class Holders {
  readonly #options: HoldersOptions;
  readonly #deps: HoldersDeps;

  constructor(options: HoldersOptions, deps: HoldersDeps) {
    this.#options = options;
    this.#deps = deps;
  }

  async find(aim: HoldersWanted): Promise<HoldersFound> {
    const { list, peers, wanted, enough, signal } = aim;
    if (wanted <= 0) return { held: [], gone: [] };
    const { size } = decodeBlockList(list);
    const look = await this.#lookFor(aim);
    const answers = await askPeers<HoldAnswer>({
      peers,
      width: wanted,
      timeoutMs: FETCH_START_MS + size / MIN_FETCH_BYTES_PER_MS,
      graceMs: this.#options.graceMs,
      clock: this.#deps.clock,
      signal,
      rest: 'finish',
      ask: (peer, until) => this.#ask(peer, aim, look, until),
      counts: (answer) => answer === 'held',
      judge(soFar) {
        const count = [...soFar.values()].filter((answer) => answer === 'held').length;
        if (count >= wanted) return 'done';
        return count >= enough ? 'enough' : 'more';
      },
      failed: () => this.#deps.counters.add('silent'),
    });
    const who = (said: HoldAnswer): readonly PeerId[] =>
      [...answers].filter(([, answer]) => answer === said).map(([peer]) => peer);
    return { held: who('held'), gone: who('gone') };
  }

  async #ask(
    peer: PeerId,
    { list }: HoldersWanted,
    look: HolderCheck,
    signal: AbortSignal,
  ): Promise<HoldAnswer> {
    const answer = await this.#deps.client.hold(peer, list, signal);
    if (answer !== 'held' || (await look(peer, signal))) return answer;
    this.#deps.counters.add('falseHold');
    return 'refused';
  }

  async #lookFor({ list, check, own }: HoldersWanted): Promise<HolderCheck> {
    const { client, random } = this.#deps;
    if (check === 'all') {
      const nonce = random.bytes(NONCE_BYTES);
      const expected = await storageProof(nonce, decodeBlockList(list).chunks, own);
      if (expected !== undefined) {
        return async (peer, signal) => {
          const shown = await client.prove(peer, list, nonce, signal);
          return shown !== undefined && equalBytes(shown, expected);
        };
      }
    }
    // Fetch random blocks, which are verified by their CIDs.
    return async (peer, signal) => {
      let back = 0;
      const take = async (): Promise<void> => void back++;
      const samples = await this.#samples(list, check === 'ends' ? own : undefined);
      await client.fetchBlocks(peer, samples, take, signal);
      return back === samples.length;
    };
  }

  async #samples(
    list: Uint8Array,
    known: HoldersWanted['own'] | undefined,
  ): Promise<readonly PartialBlock[]> {
    const blocks = decodeBlockList(list);
    const { chunks } = blocks;
    const picked = new Set<number>();
    while (picked.size < Math.min(SAMPLES, chunks.length)) {
      const [high = 0, low = 0] = this.#deps.random.bytes(2);
      picked.add((high * 256 + low) % chunks.length);
    }
    const samples: PartialBlock[] = [];
    for (const i of picked) {
      const sample = partialBlock(chunks[i] ?? '', chunkSize(blocks, i));
      const own = await known?.(sample.cid);
      if (own !== undefined) {
        sample.filled = Math.max(0, own.length - TAIL_BYTES);
        sample.bytes.set(own.subarray(0, sample.filled));
      }
      samples.push(sample);
    }
    return samples;
  }
}
