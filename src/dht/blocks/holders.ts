/**
 * Recruits *holders*, the members that keep a full replica of a large content. It asks members
 * until enough of them agree, and verifies that they have the content. This runs when content is
 * stored, and hourly to replace lost holders.
 * @module
 */

import type { PeerId } from '../../base/brands.ts';
import { equalBytes } from '../../base/bytes.ts';
import { toBzzzError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import type { Clock, Random } from '../../base/ports.ts';
import { slowestMs } from '../../base/progress-deadline.ts';
import type { PeerSpeed } from '../../base/slow-peers.ts';
import { fanOut } from '../kad/fan-out.ts';
import type { Refusal } from '../refusal.ts';
import { type BlockClient, type HoldResponse, type PartialBlock, partialBlock } from './client.ts';
import type { BlockCounters } from './counters.ts';
import { followHold } from './follow-hold.ts';
import { type BlockList, chunkSize, decodeBlockList } from './list.ts';
import { PeerDeadlines } from './peer-deadlines.ts';
import { NONCE_BYTES, storageProof } from './storage-proof.ts';

export interface HoldersOptions {
  /** How long to wait for slow members after a quorum holds the content, in ms. */
  readonly graceMs: number;
}

export interface HoldersDeps {
  readonly client: BlockClient;
  readonly clock: Clock;
  readonly speed: Pick<PeerSpeed, 'isSlow'>;
  readonly random: Random;
  readonly counters: BlockCounters;
}

/** What a repair pass already knows about the members. */
export interface Known {
  /** Members that count as holders without being asked. */
  readonly confirmed: ReadonlySet<PeerId>;
  /** Members that have timed out, and are not asked again. A search adds to this set. */
  readonly stalled: Set<PeerId>;
  /** Called for a member that claims to hold the content, but fails verification. */
  readonly onFalseClaim: (peer: PeerId) => void;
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
  /** Reads a block from this node's disk. The caller owns the buffer. */
  readonly own: (cid: string) => Promise<Uint8Array | undefined>;
  /** Called with the number of bytes that a quorum has so far. */
  readonly onProgress?: ((bytes: number) => void) | undefined;
  readonly known?: Known | undefined;
}

export interface HoldersFound {
  /** Members that hold all blocks and passed verification. */
  readonly held: readonly PeerId[];
  /** Members that deleted the content on purpose. They do not count as missing holders. */
  readonly gone: readonly PeerId[];
  readonly refusals: readonly Refusal[];
  /** Set if a member failed because it received the content at only this rate. */
  readonly bytesPerSecond?: number | undefined;
}

/** Number of blocks to sample from a holder. */
const SAMPLES = 2;
/**
 * For the check `ends`: how many bytes to request from the end of a block. This node compares them
 * with its own replica.
 */
const TAIL_BYTES = 1_024;
/**
 * How long a member may report no progress. This grows with the size, because the member may be busy
 * with other hosts' content, and must read all blocks back for the proof.
 */
const idleMsFor = (bytes: number): number => 15_000 + bytes / 1_024;

/** Verifies members' claims to hold the content. */
interface HolderCheck {
  /** Set if each member must send a proof of storage. */
  readonly nonce: Uint8Array | undefined;
  verify(peer: PeerId, proof: Uint8Array | undefined, signal: AbortSignal): Promise<boolean>;
}

/** A block to request from holders. With a `tail`, only that part is requested. */
interface Sample extends Pick<PartialBlock, 'cid' | 'tail'> {
  readonly size: number;
}

const requestFor = ({ cid, size, tail }: Sample): PartialBlock => ({
  ...partialBlock(cid, size),
  ...(tail && { tail, filled: size - tail.length }),
});

/** Turns the bytes that each member has into the bytes that a quorum has. */
function progressReporter({
  quorum,
  onProgress,
}: HolderSearch): (peer: PeerId, bytes: number) => void {
  const counts = new Map<PeerId, number>();
  let reported = 0;
  return (peer, bytes) => {
    counts.set(peer, bytes);
    const count = [...counts.values()].sort((a, b) => b - a)[Math.max(0, quorum - 1)] ?? 0;
    if (count <= reported) return;
    reported = count;
    onProgress?.(count);
  };
}

export class Holders {
  readonly #options: HoldersOptions;
  readonly #deps: HoldersDeps;
  readonly #deadlines: PeerDeadlines;

  constructor(options: HoldersOptions, deps: HoldersDeps) {
    this.#options = options;
    this.#deps = deps;
    this.#deadlines = new PeerDeadlines(deps.clock);
  }

  async find(search: HolderSearch): Promise<HoldersFound> {
    const { list, peers, wanted, quorum, signal, own, known } = search;
    if (wanted <= 0) return { held: [], gone: [], refusals: [] };
    const { client, counters, clock, speed } = this.#deps;
    const blocks = decodeBlockList(list);
    const { size, chunks } = blocks;
    const { nonce, verify } = this.#createCheck(search, blocks);
    const isPushed = search.check === 'all' && size <= LIMITS.chunkBytes;
    const content = isPushed ? await own(chunks[0] ?? '') : undefined;
    const report = progressReporter(search);
    // Waiting behind this node's earlier requests must not use up the timeout.
    const ahead = Math.max(0, ...peers.map((peer) => client.bytesAhead(peer, size)));
    const idleMs = idleMsFor(ahead + size);
    let bytesPerSecond: number | undefined;
    const recruit = async (peer: PeerId, until: AbortSignal): Promise<HoldResponse> => {
      if (known?.confirmed.has(peer)) return 'held';
      if (known?.stalled.has(peer)) return 'refused';
      const { response, proof } = await followHold(
        clock,
        this.#deadlines.start(peer, idleMs, until),
        {
          size,
          isWrite: known === undefined,
          send: (signal, onProgress) =>
            client.hold(peer, list, signal, { size, nonce, content, onProgress }),
          onBytes: (bytes) => report(peer, bytes),
          onSlow(rate) {
            bytesPerSecond = Math.max(bytesPerSecond ?? 0, rate);
          },
        },
      );
      if (response !== 'held' || (await verify(peer, proof, until))) return response;
      counters.add('falseHold');
      known?.onFalseClaim(peer);
      return 'refused';
    };
    const responses = await fanOut<HoldResponse>({
      peers,
      width: wanted,
      // A repair must get on to other contents. A slow member keeps fetching, and a retry finds it.
      timeoutMs: idleMs + (known === undefined ? slowestMs(ahead + size) : 0),
      graceMs: this.#options.graceMs,
      isSlow: (peer) => known === undefined && speed.isSlow(peer),
      clock,
      signal,
      stragglers: 'finish',
      request: recruit,
      counts: (response) => response === 'held',
      decide(soFar) {
        const count = [...soFar.values()].filter((response) => response === 'held').length;
        if (count >= wanted) return 'done';
        return count >= quorum ? 'enough' : 'more';
      },
      onError(peer, thrown) {
        counters.add('silent');
        if (toBzzzError(thrown).code === 'TIMEOUT') known?.stalled.add(peer);
      },
    });
    const peersWith = (fields: HoldResponse): readonly PeerId[] =>
      [...responses].filter(([, response]) => response === fields).map(([peer]) => peer);
    const refusals = (['limit', 'disk'] as const).flatMap((reason) =>
      peersWith(reason).map((peerId) => ({ peerId, kind: 'large' as const, reason })),
    );
    return { held: peersWith('held'), gone: peersWith('gone'), refusals, bytesPerSecond };
  }

  #createCheck({ check, own }: HolderSearch, blocks: BlockList): HolderCheck {
    const { client, random } = this.#deps;
    const nonce = check === 'all' ? random.bytes(NONCE_BYTES) : undefined;
    // Computed while the members fetch. If this node cannot read its replica, it checks samples.
    const expected = nonce && storageProof(nonce, blocks, own).catch(() => undefined);
    // All holders are asked for the same blocks, so that this node reads its own replica only once.
    let picked: Promise<readonly Sample[]> | undefined;
    const verify: HolderCheck['verify'] = async (peer, proof, signal) => {
      const hash = await expected;
      if (hash !== undefined) return proof !== undefined && equalBytes(proof, hash);
      let received = 0;
      const onBlock = (): void => void received++;
      picked ??= this.#samples(blocks, check === 'ends' ? own : undefined);
      const samples = await picked;
      await client.fetchBlocks(peer, samples.map(requestFor), onBlock, signal);
      return received === samples.length;
    };
    return { nonce, verify };
  }

  async #samples(
    blocks: BlockList,
    known: HolderSearch['own'] | undefined,
  ): Promise<readonly Sample[]> {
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
