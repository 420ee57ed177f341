/**
 * Test support: real libp2p nodes on loopback that exchange blocks and can be made to misbehave.
 */
import { createHash, randomUUID } from 'node:crypto';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Stream } from '@libp2p/interface';
import type { ClusterId, PeerId } from '../../src/base/brands.ts';
import { BzzzError } from '../../src/base/errors.ts';
import type { KeyValue } from '../../src/base/ports.ts';
import { Blocks, type BlocksDeps, type BlocksOptions } from '../../src/dht/blocks/blocks.ts';
import { BlockCounters } from '../../src/dht/blocks/counters.ts';
import { blockFetcher, Spool } from '../../src/dht/blocks/spool.ts';
import type { BlockStream } from '../../src/dht/blocks/wire.ts';
import { Providers } from '../../src/dht/kad/providers.ts';
import { BlockStreams } from '../../src/net/block-streams.ts';
import { spoolFiles } from '../../src/storage/spool-file.ts';
import { systemRandom } from '../../src/system/system.ts';
import { steadyClock } from '../support/steady-clock.ts';
import { NONE_SLOW, quietLogger } from '../support/world.ts';
import { cluster, type Node } from './support.ts';

export const PROTOCOL = '/bzzz/test/blocks/1';
export const MIB = 1_048_576;
export const CLUSTER_ID = 'a'.repeat(52) as ClusterId;

export interface BlockNode extends Node {
  /** Replaced by `restart`. */
  blocks: Blocks;
  readonly streams: BlockStreams;
  /** Temporary storage for large messages that are being signed. */
  readonly spool: Spool;
  /** Serves requests. Tests replace it to misbehave. */
  serve: (peer: PeerId, stream: BlockStream) => Promise<void>;
  /** @param change modifies the disk before the node starts again. */
  restart(change?: (disk: KeyValue) => Promise<void>): Promise<void>;
}

export interface BlockClusterOptions extends BlocksOptions {
  readonly stepMs?: number;
  readonly direct?: (self: PeerId) => BlocksDeps['direct'];
  /** Options that are read again at each restart. */
  readonly overrides?: BlocksOptions;
  /** Nodes that count as removed from the roster. */
  readonly removed?: ReadonlySet<PeerId>;
  /** Whether a node's journal shows that it stored content for which it has no statement. */
  readonly stored?: (self: PeerId, root: string) => boolean;
}

const systemPorts = { clock: steadyClock, random: systemRandom };

/** Long intervals, so that nodes run no background repair unless a test shortens them. */
const QUIET: BlocksOptions = { republishSoonMs: 3_600_000, retryMs: 3_600_000, graceMs: 20_000 };

/** All members count as online, but direct requests fail, so that `serve` sees every request. */
export const streamsOnly = (members: () => readonly PeerId[]): BlocksDeps['direct'] => ({
  connected: members,
  handle() {},
  onPeer: () => () => {},
  request: () => Promise.reject(new BzzzError('BUSY', 'use a stream')),
});

/** Starts `n` connected nodes with their block service. */
export async function blockCluster(
  n: number,
  options: BlockClusterOptions = {},
): Promise<readonly BlockNode[]> {
  const nodes = await cluster(n);
  const members = nodes.map(({ id }) => id);
  const { stepMs = 60_000, stored = () => false, ...rest } = options;
  const { removed = new Set(), direct, overrides, ...own } = rest;
  const all: BlockNode[] = [];
  for (const node of nodes) {
    const streams = new BlockStreams(
      { protocol: PROTOCOL, stepMs },
      { host: node.libp2p, gate: { guard: (handler) => handler, isCleared: () => true } },
    );
    const { id: self, dht: kad, counters, level } = node;
    const roster = (): PeerId[] => members.filter((peer) => !removed.has(peer));
    const basis = { self, members: roster, clock: steadyClock };
    const providers = new Providers(
      { ...basis, kad, host: node.libp2p, counters },
      { timeoutMs: 60_000 },
    );
    const disk = level.root.sub('blocks');
    const open = async (): Promise<Blocks> => {
      const blocks = new Blocks(
        { ...QUIET, ...own, ...overrides },
        {
          ...basis,
          direct: direct?.(self) ?? streamsOnly(roster),
          providers,
          net: streams,
          speed: NONE_SLOW,
          random: systemRandom,
          log: quietLogger,
          disk,
          files: level.blockFiles,
          signer: node.signer,
          clusterId: CLUSTER_ID,
          loadFor: (peer, cid) => blockNode.spool.load(peer, cid),
          wasStoredHere: async (root) => stored(self, root),
          statusOf: (peer) => (removed.has(peer) ? 'removed' : 'member'),
        },
      );
      await blocks.start();
      return blocks;
    };
    const spool = new Spool({
      open: spoolFiles(join(tmpdir(), `bzzz-spool-${randomUUID()}`)),
      fetch: blockFetcher({ net: streams, ...systemPorts, counters: new BlockCounters() }),
    });
    const blockNode: BlockNode = {
      ...node,
      spool,
      blocks: await open(),
      streams,
      serve: (peer, stream) => blockNode.blocks.accept(peer, stream),
      async restart(change) {
        await blockNode.blocks.stop();
        await change?.(disk);
        blockNode.blocks = await open();
      },
      stop: async () => {
        await blockNode.blocks.stop();
        await node.stop();
      },
    };
    await streams.start((peer, stream) => blockNode.serve(peer, stream));
    all.push(blockNode);
  }
  return all;
}

/** Reproducible random bytes. */
export function randomContent(seed: string, size: number): Uint8Array {
  const out = new Uint8Array(size);
  for (let at = 0, i = 0; at < size; i++, at += 32) {
    const hash = createHash('sha256').update(`${seed}/${i}`).digest();
    out.set(hash.subarray(0, Math.min(32, size - at)), at);
  }
  return out;
}

export async function* inParts(bytes: Uint8Array, size = 100_000): AsyncGenerator<Uint8Array> {
  for (let at = 0; at < bytes.length; at += size) yield bytes.subarray(at, at + size);
}

export const digest = (bytes: Uint8Array): string =>
  createHash('sha256').update(bytes).digest('hex');

/** Reads a stream to its end and returns its digest and size. */
export async function drain(
  source: AsyncIterable<Uint8Array>,
  each: (soFar: number) => void | Promise<void> = () => {},
): Promise<{ size: number; hash: string }> {
  const hash = createHash('sha256');
  let size = 0;
  for await (const part of source) {
    hash.update(part);
    size += part.length;
    await each(size);
  }
  return { size, hash: hash.digest('hex') };
}

/** Number of bytes that all nodes have sent. */
export const sentBytes = (nodes: readonly BlockNode[]): number =>
  nodes.reduce((sum, { blocks }) => sum + blocks.counters.get('sentBytes'), 0);

/** Opens a raw protocol stream, for sending malformed data. */
export async function rawStream(from: BlockNode, to: BlockNode): Promise<Stream> {
  return from.libp2p.dialProtocol(to.libp2p.peerId, PROTOCOL);
}
