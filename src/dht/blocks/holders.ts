/**
 * Recruits *holders*, the members that keep a full replica of a large content. It asks members
 * until enough of them agree, and verifies that they have the content. This runs when content is
 * stored, and hourly to replace lost holders.
 * @module
 */
import type { PeerId } from '../../base/brands.ts';
import { equalBytes } from '../../base/bytes.ts';
import type { Clock, Random } from '../../base/ports.ts';
import { fanOut } from '../kad/fan-out.ts';
import { type BlockClient, type HoldResponse, type PartialBlock, partialBlock } from './client.ts';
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

export interface HolderSearch {
  /** The content's encoded block list. */
  readonly list: Uint8Array;
  /** The candidates in order of preference. Those that refuse or fail are skipped. */
  readonly peers: readonly PeerId[];
  /** The target number of holders and the number needed for a quorum, both excluding this node. */
  readonly wanted: number;
  readonly quorum: number;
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
/**
 * For the check `ends`: how many bytes to request from the end of a block. This node compares them
 * with its own replica.
 */
const TAIL_BYTES = 1_024;
/** The slowest acceptable fetch rate of a holder, and the time that it gets to start. */
const MIN_FETCH_BYTES_PER_MS = 1_024;
const FETCH_START_MS = 15_000;

/** Verifies a member's claim to hold the content. */
type HolderCheck = (peer: PeerId, signal: AbortSignal) => Promise<boolean>;

/** A block to request from holders. With a `tail`, only that part is requested. */
interface Sample extends Pick<PartialBlock, 'cid' | 'tail'> {
  readonly size: number;
}

const requestFor = ({ cid, size, tail }: Sample): PartialBlock => ({
  ...partialBlock(cid, size),
  ...(tail && { tail, filled: size - tail.length }),
});

export class Holders {
  readonly #options: HoldersOptions;
  readonly #deps: HoldersDeps;

  constructor(options: HoldersOptions, deps: HoldersDeps) {
    this.#options = options;
    this.#deps = deps;
  }

  async find(search: HolderSearch): Promise<HoldersFound> {
    const { list, peers, wanted, quorum, signal } = search;
    if (wanted <= 0) return { held: [], gone: [] };
    const { size } = decodeBlockList(list);
    const verify = await this.#createCheck(search);
    const responses = await fanOut<HoldResponse>({
      peers,
      width: wanted,
      timeoutMs: FETCH_START_MS + size / MIN_FETCH_BYTES_PER_MS,
      graceMs: this.#options.graceMs,
      clock: this.#deps.clock,
      signal,
      stragglers: 'finish',
      request: (peer, until) => this.#recruit(peer, search, verify, until),
      counts: (response) => response === 'held',
      decide(soFar) {
        const count = [...soFar.values()].filter((response) => response === 'held').length;
        if (count >= wanted) return 'done';
        return count >= quorum ? 'enough' : 'more';
      },
      onError: () => this.#deps.counters.add('silent'),
    });
    const peersWith = (fields: HoldResponse): readonly PeerId[] =>
      [...responses].filter(([, response]) => response === fields).map(([peer]) => peer);
    return { held: peersWith('held'), gone: peersWith('gone') };
  }

  async #recruit(
    peer: PeerId,
    { list }: HolderSearch,
    verify: HolderCheck,
    signal: AbortSignal,
  ): Promise<HoldResponse> {
    const response = await this.#deps.client.hold(peer, list, signal);
    if (response !== 'held' || (await verify(peer, signal))) return response;
    this.#deps.counters.add('falseHold');
    return 'refused';
  }

  async #createCheck({ list, check, own }: HolderSearch): Promise<HolderCheck> {
    const { client, random } = this.#deps;
    if (check === 'all') {
      const nonce = random.bytes(NONCE_BYTES);
      const expected = await storageProof(nonce, decodeBlockList(list).chunks, own);
      if (expected !== undefined) {
        return async (peer, signal) => {
          const proof = await client.prove(peer, list, nonce, signal);
          return proof !== undefined && equalBytes(proof, expected);
        };
      }
    }
    // All holders are asked for the same blocks, so that this node reads its own replica only once.
    let picked: Promise<readonly Sample[]> | undefined;
    return async (peer, signal) => {
      let received = 0;
      const onBlock = async (): Promise<void> => void received++;
      picked ??= this.#samples(list, check === 'ends' ? own : undefined);
      const samples = await picked;
      await client.fetchBlocks(peer, samples.map(requestFor), onBlock, signal);
      return received === samples.length;
    };
  }

  async #samples(
    list: Uint8Array,
    known: HolderSearch['own'] | undefined,
  ): Promise<readonly Sample[]> {
    const blocks = decodeBlockList(list);
    const { chunks } = blocks;
    const picked = new Set<number>();
    while (picked.size < Math.min(SAMPLES, chunks.length)) {
      const [high = 0, low = 0] = this.#deps.random.bytes(2);
      picked.add((high * 256 + low) % chunks.length);
    }
    const samples: Sample[] = [];
    for (const i of picked) {
      const cid = chunks[i] ?? '';
      const size = chunkSize(blocks, i);
      const own = await known?.(cid);
      samples.push({ cid, size, ...(own?.length === size && { tail: own.subarray(-TAIL_BYTES) }) });
    }
    return samples;
  }
}
