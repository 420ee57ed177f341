/**
 * The server side of the block protocol (wire.ts), with which members exchange the blocks of large
 * content. Concurrent requests are limited, and each has a timeout and holds one block in memory,
 * so no member can exhaust this node's memory.
 * @module
 */
import type { PeerId } from '../../base/brands.ts';
import { contentPin } from '../../base/codec.ts';
import { BzzzError, toBzzzError } from '../../base/errors.ts';
import type { Clock, Logger } from '../../base/ports.ts';
import type { ProgressDeadline } from '../../base/progress-deadline.ts';
import { every } from '../../base/task.ts';
import { recycle } from './block-buffers.ts';
import type { Block } from './block-disk.ts';
import type { BlockCounters } from './counters.ts';
import { type BlockList, decodeBlockList, rootOf } from './list.ts';
import { PeerDeadlines } from './peer-deadlines.ts';
import { storageProof } from './storage-proof.ts';
import {
  type BlockRequest,
  type BlockResponse,
  type BlockStream,
  DATA_BYTES,
  decodeBlockRequest,
  encodeBlockFrame,
  type PushRequest,
  REQUEST_BYTES,
} from './wire.ts';

export interface ServerOptions {
  /** Maximum numbers of concurrent requests per member and in total. */
  readonly perPeer: number;
  readonly total: number;
  /** How long a request for blocks may go without progress, in ms. */
  readonly serveMs: number;
}

export interface ServerDeps {
  readonly clock: Clock;
  readonly log: Logger;
  readonly counters: BlockCounters;
  /** Reads a block by its CID. The caller owns the buffer. */
  load(cid: string): Promise<Uint8Array | undefined>;
  /**
   * Reads a block of a large message that the cluster is signing. Such blocks are stored only
   * temporarily, and only certain members may read them.
   */
  loadFor(peer: PeerId, cid: string): Promise<Uint8Array | undefined>;
  /**
   * Fetches and keeps a replica of some content, at the request of `peer`.
   * @param blocks the blocks that came with the request.
   * @returns undefined if this node now has the content. If the members that stored the content
   * want it deleted, returns their signed statements to that effect.
   * @throws the reason if the request is refused.
   */
  hold(
    peer: PeerId,
    request: HoldRequest,
    blocks: readonly Block[],
    signal: AbortSignal,
  ): Promise<readonly Uint8Array[] | undefined>;
  /** Returns how many of a content's bytes have arrived. */
  receivedBytes(root: string): number;
  /**
   * Handles a member's signed statement of whether it wants some content kept.
   * @returns whether this node still has the content.
   */
  onStatement(peer: PeerId, statement: Uint8Array): Promise<boolean>;
}

type HoldRequest = Extract<BlockRequest, { t: 'hold' }>;

/** Interval between progress messages to the member that sent a hold request. */
const PROGRESS_MS = 1_000;

const send = (stream: BlockStream, frame: BlockResponse): Promise<void> =>
  stream.write(encodeBlockFrame(frame));

export class BlockServer {
  readonly #options: ServerOptions;
  readonly #deps: ServerDeps;
  readonly #perPeer = new Map<PeerId, number>();
  readonly #deadlines: PeerDeadlines;
  #total = 0;
  #stop = new AbortController();

  constructor(options: ServerOptions, deps: ServerDeps) {
    this.#options = options;
    this.#deps = deps;
    this.#deadlines = new PeerDeadlines(deps.clock);
  }

  start(): void {
    this.#stop = new AbortController();
  }

  stop(): void {
    this.#stop.abort();
  }

  /** Serves the request on one stream. Never throws. */
  async accept(peer: PeerId, stream: BlockStream): Promise<void> {
    const { perPeer, total } = this.#options;
    const mine = this.#perPeer.get(peer) ?? 0;
    const signal = this.#stop.signal;
    if (signal.aborted)
      return stream.abort(new BzzzError('DRAINING', 'the daemon is shutting down'));
    const hasCapacity = mine < perPeer && this.#total < total;
    // Even a `busy` response takes resources. At twice the limit, reset the stream instead.
    if (!hasCapacity && this.#total >= total * 2) return this.#reset(stream);
    this.#perPeer.set(peer, mine + 1);
    this.#total++;
    const abort = (): void => stream.abort(new BzzzError('TIMEOUT', 'block request timed out'));
    const limit = this.#deadlines.start(peer, this.#options.serveMs, signal);
    limit.signal.addEventListener('abort', abort, { once: true });
    try {
      if (!hasCapacity) await this.#respondBusy(stream);
      else await this.#serve(peer, stream, limit);
      // Not awaited, so that a peer that keeps the stream open does not occupy a slot.
      void stream.close();
    } catch (thrown) {
      this.#failed(peer, stream, thrown);
    } finally {
      limit.signal.removeEventListener('abort', abort);
      limit.end();
      this.#total--;
      const left = (this.#perPeer.get(peer) ?? 1) - 1;
      if (left === 0) this.#perPeer.delete(peer);
      else this.#perPeer.set(peer, left);
    }
  }

  /**
   * Stores content that a member has pushed.
   * @throws BAD_MESSAGE unless the bytes are the whole content; DRAINING.
   */
  async acceptPush(peer: PeerId, { bytes, ...fields }: PushRequest): Promise<BlockResponse> {
    const { signal } = this.#stop;
    if (signal.aborted) throw new BzzzError('DRAINING', 'the daemon is shutting down');
    const list = decodeBlockList(fields.list);
    const cid = contentPin(bytes);
    if (list.size !== bytes.length || list.chunks[0] !== cid) {
      throw new BzzzError('BAD_MESSAGE', 'the pushed content does not match its block list');
    }
    this.#deps.counters.add('served');
    this.#deps.counters.add('receivedBytes', bytes.length);
    return this.#hold(peer, { t: 'hold', ...fields }, { list, blocks: [{ cid, bytes }] }, signal);
  }

  async #serve(peer: PeerId, stream: BlockStream, limit: ProgressDeadline): Promise<void> {
    const request = decodeBlockRequest(await stream.read());
    this.#deps.counters.add('served');
    switch (request.t) {
      case 'pull':
        return this.#sendBlocks(peer, request, stream, limit);
      case 'wish': {
        const isHere = await this.#deps.onStatement(peer, request.word);
        return send(stream, isHere ? { t: 'held' } : { t: 'gone', words: [] });
      }
      case 'hold': {
        const list = decodeBlockList(request.list);
        // Cancel the overall timeout. Fetching large content is slow and has its own timeouts.
        limit.end();
        return send(stream, await this.#holdWithProgress(peer, request, list, stream));
      }
    }
  }

  async #holdWithProgress(
    peer: PeerId,
    request: HoldRequest,
    list: BlockList,
    stream: BlockStream,
  ): Promise<BlockResponse> {
    const { clock, receivedBytes } = this.#deps;
    const root = rootOf(request.list);
    const stop = this.#stop.signal;
    // If the peer goes away, the content is still fetched, but nobody needs the proof.
    const waiting = new AbortController();
    const abort = (): void => {
      waiting.abort();
      stream.abort(new BzzzError('DRAINING', 'the daemon is shutting down'));
    };
    stop.addEventListener('abort', abort, { once: true });
    const endReports = every(clock, PROGRESS_MS, () => {
      if (waiting.signal.aborted) return;
      send(stream, { t: 'progress', bytes: receivedBytes(root) }).catch(() => waiting.abort());
    });
    try {
      return await this.#hold(peer, request, { list, blocks: [] }, waiting.signal);
    } finally {
      endReports();
      stop.removeEventListener('abort', abort);
    }
  }

  /** @param signal aborts only the proof. */
  async #hold(
    peer: PeerId,
    request: HoldRequest,
    { list, blocks }: { readonly list: BlockList; readonly blocks: readonly Block[] },
    signal: AbortSignal,
  ): Promise<BlockResponse> {
    const { counters, log } = this.#deps;
    try {
      const gone = await this.#deps.hold(peer, request, blocks, this.#stop.signal);
      if (gone !== undefined) {
        return request.words ? { t: 'gone', words: gone } : { t: 'refused', code: 'NOT_FOUND' };
      }
      return await this.#prove(request, list, signal);
    } catch (thrown) {
      const { code, message } = toBzzzError(thrown);
      counters.add('refused');
      log.debug({ peer, code, reason: message }, 'rejected a request to replicate content');
      return { t: 'refused', code };
    }
  }

  async #prove(
    { nonce }: HoldRequest,
    list: BlockList,
    signal: AbortSignal,
  ): Promise<BlockResponse> {
    if (nonce === undefined) return { t: 'held' };
    const hash = await storageProof(nonce, list, (cid) => {
      signal.throwIfAborted();
      return this.#deps.load(cid);
    });
    return hash === undefined ? { t: 'missing' } : { t: 'mac', hash };
  }

  async #sendBlocks(
    peer: PeerId,
    { blocks }: Extract<BlockRequest, { t: 'pull' }>,
    stream: BlockStream,
    limit: ProgressDeadline,
  ): Promise<void> {
    const { load, loadFor, counters } = this.#deps;
    await send(stream, { t: 'raw' });
    let loaded = 0;
    for (const { cid, from } of blocks) {
      if (loaded >= REQUEST_BYTES) {
        throw new BzzzError('TOO_LARGE', `the requested blocks exceed ${REQUEST_BYTES} bytes`);
      }
      const name = cid.toString();
      const bytes = (await load(name)) ?? (await loadFor(peer, name));
      loaded += bytes?.length ?? 0;
      if (bytes === undefined || from >= bytes.length) return stream.write(new Uint8Array());
      for (let at = from; at < bytes.length;) {
        const length = await stream.pace(Math.min(DATA_BYTES, bytes.length - at));
        await stream.write(bytes.subarray(at, at + length));
        at += length;
        limit.advance(length);
        counters.add('sentBytes', length);
      }
      recycle(bytes);
    }
  }

  async #respondBusy(stream: BlockStream): Promise<void> {
    this.#deps.counters.add('busy');
    await send(stream, { t: 'busy' });
  }

  #reset(stream: BlockStream): void {
    this.#deps.counters.add('busy');
    stream.abort(new BzzzError('BUSY', 'too many block requests'));
  }

  #failed(peer: PeerId, stream: BlockStream, thrown: unknown): void {
    const { counters, log } = this.#deps;
    const error = toBzzzError(thrown);
    const garbage = error.code === 'BAD_MESSAGE' || error.code === 'TOO_LARGE';
    counters.add(garbage ? 'garbage' : 'silent');
    log.debug({ peer, code: error.code, reason: error.message }, 'block request failed');
    stream.abort(error);
  }
}
