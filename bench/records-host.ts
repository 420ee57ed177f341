/**
 * A child process of `bench/records.ts` that runs several nodes. The parent sends requests over the
 * `fork` IPC channel, and replies are matched by id.
 * @module
 */
import { setTimeout as pause } from 'node:timers/promises';
import { type Multiaddr, multiaddr } from '@multiformats/multiaddr';
import type { PeerId } from '../src/base/brands.ts';
import {
  type BareNode,
  bareNode,
  content,
  internals,
  type Node,
  numberNodesFrom,
  overrideHandler,
  RULES,
  sequence,
  storeNode,
  until,
} from '../test/dht/support.ts';
import { timed } from './stats.ts';

/** `store` is the daemon's record store. `library` is plain kad-dht. */
export type Kind = 'store' | 'library';

/** The id and addresses needed to dial a node. */
export interface Host {
  readonly id: PeerId;
  readonly addresses: readonly string[];
}

/** A request from the parent. `node` is an index within this process. */
export type Request =
  | { readonly op: 'start'; readonly kind: Kind; readonly first: number; readonly count: number }
  /** Sets the membership and connects to the hosts in `earlier`. */
  | { readonly op: 'mesh'; readonly earlier: readonly Host[]; readonly all: readonly PeerId[] }
  /** Waits until each routing table holds all peers, or at least one full bucket. */
  | { readonly op: 'full' }
  | { readonly op: 'put' | 'get'; readonly node: number; readonly record: number }
  /** An unplugged node keeps its connections open but never responds. */
  | { readonly op: 'unplug' | 'plug' | 'die'; readonly node: number };

/** The value is the latency in ms for put and get, the hosts for start, and null otherwise. */
export type Reply =
  | { readonly id: number; readonly value: readonly Host[] | number | null }
  | { readonly id: number; readonly error: string };

/** The same settings as in the daemon. */
const SETTINGS = {
  timeoutMs: 3_000,
  requestMs: 1_000,
  graceMs: 200,
  republishSoonMs: 3_600_000,
  repairAfterMs: 3_600_000,
};
/** Read timeout. Without it, plain kad-dht would take minutes when peers are unplugged. */
const TIMEOUT_MS = 6_000;

/** kad-dht's bucket size. With more peers than this, a routing table may not hold all of them. */
const BUCKET = 20;

const members: PeerId[] = [];
const nodes: BareNode[] = [];
const restore = new Map<number, readonly (() => void)[]>();
let kind: Kind = 'store';

const text = (record: number): string => `record ${record} ${'.'.repeat(200)}`;
const key = (record: number): Uint8Array => RULES.key('n', `r${record}`);
const signal = (): AbortSignal => AbortSignal.timeout(TIMEOUT_MS);

async function put(node: BareNode, record: number): Promise<void> {
  if (kind === 'library') {
    const value = sequence(text(record), record);
    return node.libp2p.contentRouting.put(key(record), value, { signal: signal() });
  }
  const { suffix, value } = content(text(record));
  const { ack } = await (node as Node).store.put('c', suffix, value);
  if (ack !== 'quorum') throw new Error(`record ${record} reached ${ack}`);
}

async function get(node: BareNode, record: number): Promise<void> {
  if (kind === 'library') {
    await node.libp2p.contentRouting.get(key(record), { signal: signal() });
    return;
  }
  const found = await (node as Node).store.get('c', content(text(record)).suffix);
  if (found === undefined) throw new Error(`record ${record} was not found`);
}

async function start(count: number): Promise<readonly Host[]> {
  for (let i = 0; i < count; i++) {
    nodes.push(kind === 'library' ? await bareNode() : await storeNode(() => members, SETTINGS));
  }
  return nodes.map(({ id, libp2p }) => ({
    id,
    addresses: libp2p.getMultiaddrs().map((address) => address.toString()),
  }));
}

async function mesh(earlier: readonly Host[], all: readonly PeerId[]): Promise<void> {
  members.push(...all);
  for (const [i, node] of nodes.entries()) {
    const inner = nodes.slice(0, i).map(({ libp2p }) => libp2p.getMultiaddrs());
    const outer = earlier.map(({ addresses }) => addresses.map((address) => multiaddr(address)));
    for (const addresses of [...outer, ...inner]) await connect(node, addresses);
  }
}

/**
 * Dials with retries, because fifty hosts connecting on two cores sometimes exceed the dial
 * timeout.
 */
async function connect(node: BareNode, addresses: Multiaddr[]): Promise<void> {
  for (let left = 10; ; left--) {
    try {
      await node.libp2p.dial(addresses);
      return;
    } catch (error) {
      if (left === 0) throw error;
      await pause(200);
    }
  }
}

function unplug(node: BareNode): readonly (() => void)[] {
  const types = ['GET_VALUE', 'PUT_VALUE', 'FIND_NODE'] as const;
  return types.map((type) => overrideHandler(node, type, () => new Promise(() => {})));
}

async function handle(request: Request): Promise<readonly Host[] | number | null> {
  if (request.op === 'start') {
    kind = request.kind;
    numberNodesFrom(request.first);
    return start(request.count);
  }
  if (request.op === 'mesh') {
    await mesh(request.earlier, request.all);
    return null;
  }
  if (request.op === 'full') {
    const enough = Math.min(members.length - 1, BUCKET);
    await until(() => nodes.every(({ dht }) => internals(dht).routingTable.size >= enough), 60_000);
    return null;
  }
  const node = nodes[request.node];
  if (node === undefined) throw new Error(`there is no node ${request.node} here`);
  switch (request.op) {
    case 'put':
      return timed(() => put(node, request.record));
    case 'get':
      return timed(() => get(node, request.record));
    case 'unplug':
      restore.set(request.node, unplug(node));
      return null;
    case 'plug':
      for (const undo of restore.get(request.node) ?? []) undo();
      return null;
    case 'die':
      await node.stop();
      return null;
  }
}

process.on('message', async ({ id, ...request }: Request & { readonly id: number }) => {
  const reply = await handle(request as Request).then(
    (value): Reply => ({ id, value }),
    (thrown): Reply => ({ id, error: String(thrown) }),
  );
  process.send?.(reply);
});
process.on('disconnect', () => process.exit(0));
