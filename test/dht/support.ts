/**
 * Test support: real libp2p nodes on loopback, with plain kad-dht ("bare") or with the record
 * store, and simple test namespaces.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { identify } from '@libp2p/identify';
import { type Libp2p, type PeerId as Libp2pPeerId, serviceCapabilities } from '@libp2p/interface';
import { type KadDHT, type KadDHTInit, kadDHT, type QueryEvent } from '@libp2p/kad-dht';
import { noise } from '@libp2p/noise';
import { Libp2pRecord } from '@libp2p/record';
import { tcp } from '@libp2p/tcp';
import { LevelDatastore } from 'datastore-level';
import type { Datastore } from 'interface-datastore';
import { createLibp2p } from 'libp2p';
import type { PeerId } from '../../src/base/brands.ts';
import { compareBytes, equalBytes, sha256, toBase32, utf8Bytes } from '../../src/base/bytes.ts';
import { encode } from '../../src/base/codec.ts';
import { createSigner } from '../../src/base/envelope.ts';
import { BzzzError } from '../../src/base/errors.ts';
import type { DirectHandler, Signer } from '../../src/base/ports.ts';
import { type DhtDeps, type DhtOptions, DhtStore } from '../../src/dht/backends/dht-store.ts';
import { Counters } from '../../src/dht/counters.ts';
import { kadInit } from '../../src/dht/kad/kad-init.ts';
import { createRules, datastoreKey } from '../../src/dht/rules.ts';
import { Journal } from '../../src/dht/storage/journal.ts';
import {
  type DatastoreOptions,
  KAD_PREFIX,
  ValidatingDatastore,
} from '../../src/dht/storage/validating-datastore.ts';
import type { Namespace } from '../../src/dht/store.ts';
import { muxer } from '../../src/net/wire/muxer.ts';
import { openStore, type Store } from '../../src/storage/store.ts';
import { systemRandom } from '../../src/system/system.ts';
import { steadyClock } from '../support/steady-clock.ts';
import { NONE_SLOW, quietLogger, testKey } from '../support/world.ts';

/** Content-addressed values: the key is the hash of the value. */
export const CONTENT: Namespace = {
  name: 'c',
  maxBytes: 32_768,
  validate(suffix, value) {
    if (contentKey(value) !== suffix) throw new BzzzError('BAD_MESSAGE', 'hash is not the key');
  },
  merge: (_suffix, a) => a,
};
export const contentKey = (value: Uint8Array): string => toBase32(sha256(value));

/** A 4-byte `seq` followed by the suffix. The higher `seq` wins. */
export const SEQUENCE: Namespace = {
  name: 'n',
  maxBytes: 200,
  validate(suffix, value) {
    if (value.length < 4 || !equalBytes(value.subarray(4), utf8Bytes(suffix))) {
      throw new BzzzError('BAD_MESSAGE', 'not bound to its key');
    }
  },
  merge: (_suffix, a, b) => (compareBytes(a, b) >= 0 ? a : b),
};
export function sequence(suffix: string, seq: number): Uint8Array {
  const value = new Uint8Array(4 + suffix.length);
  new DataView(value.buffer).setUint32(0, seq);
  value.set(utf8Bytes(suffix), 4);
  return value;
}
export const seqOf = (value: Uint8Array): number =>
  new DataView(value.buffer, value.byteOffset, value.byteLength).getUint32(0);

/** A grow-only set of at most 8 bytes, in ascending order. */
export const UNION: Namespace = {
  name: 'u',
  maxBytes: 8,
  validate(_suffix, value) {
    if (value.length === 0 || value.some((byte, i) => i > 0 && byte <= (value[i - 1] ?? 0))) {
      throw new BzzzError('BAD_MESSAGE', 'not an ascending set');
    }
  },
  merge: (_suffix, a, b) => Uint8Array.from([...new Set([...a, ...b])].sort((x, y) => x - y)),
};

/** Arbitrary values from one writer. A full store evicts the oldest. */
export const EVICTABLE: Namespace = {
  name: 'a',
  maxBytes: 100,
  validate: () => {},
  merge: (_suffix, a) => a,
  writers: () => ['12D3KooWGRUVhyVkWDDVn2SvXWWJLSvMVU6LWpyTWdkF1GdxWxSR' as PeerId],
  isEvictable: true,
};

/** An empty datastore. */
export const EMPTY_DATASTORE: Pick<ValidatingDatastore, 'load' | 'onStored'> = {
  load: async () => undefined,
  onStored: () => () => {},
};

/** An evictable grow-only set, like the results of a signing request. */
const RESULTS: Namespace = { ...EVICTABLE, ...UNION, name: 'r' };

export const NAMESPACES = [CONTENT, SEQUENCE, UNION, EVICTABLE, RESULTS];
export const RULES = createRules(NAMESPACES);
export const content = (text: string): { suffix: string; value: Uint8Array } => {
  const value = encode({ text });
  return { suffix: contentKey(value), value };
};

/** Private members of the class that implements `KadDHT`, which tests use. */
interface KadInternals {
  readonly routingTable: { readonly size: number; remove(peer: Libp2pPeerId): Promise<void> };
  readonly network: {
    sendRequest(to: Libp2pPeerId, message: object, options: object): AsyncIterable<QueryEvent>;
    readonly timeout: object;
  };
  readonly rpc: {
    readonly handlers: Record<
      string,
      { handle(peer: Libp2pPeerId, message: Message): Promise<Message | undefined> }
    >;
  };
}
export interface Message {
  readonly type: string;
  readonly key?: Uint8Array;
  readonly record?: Uint8Array;
  readonly closer: readonly unknown[];
  readonly providers: readonly unknown[];
}
export const internals = (dht: KadDHT): KadInternals => dht as unknown as KadInternals;

export interface BareNode {
  readonly id: PeerId;
  readonly signer: Signer;
  readonly libp2p: Libp2p<{ dht: KadDHT }>;
  readonly dht: KadDHT;
  /** Direct access to the disk, without validation. */
  readonly disk: LevelDatastore;
  readonly level: Store;
  stop(): Promise<void>;
}
export interface Node extends BareNode {
  readonly store: DhtStore;
  readonly journal: Journal;
  readonly datastore: ValidatingDatastore;
  readonly counters: Counters;
}

const open: BareNode[] = [];
/**
 * Cleanups for stopped nodes. They are deferred because libp2p still writes to its peer store after
 * stopping.
 */
const left: (() => Promise<void>)[] = [];
/** Stops all remaining nodes and removes their files. Use it in `afterAll`. */
export async function stopAll(): Promise<void> {
  await Promise.all(open.splice(0).map((node) => node.stop()));
  await new Promise((resolve) => setTimeout(resolve, 300));
  await Promise.all(left.splice(0).map((remove) => remove()));
}

/** kad-dht needs a ping service to test new contacts. Opening a connection is enough here. */
const reachable = (components: {
  connectionManager: { openConnection(peer: Libp2pPeerId): Promise<unknown> };
}) => ({
  [serviceCapabilities]: ['@libp2p/ping'],
  ping: async (peer: Libp2pPeerId) => {
    await components.connectionManager.openConnection(peer);
    return 0;
  },
});

let nodes = 0;
/** Node keys are derived from a counter, so each process must use a different range. */
export const numberNodesFrom = (first: number): void => {
  nodes = first;
};
export async function openDisk(): Promise<{ store: Store; remove(): Promise<void> }> {
  const folder = mkdtempSync(join(tmpdir(), 'bzzz-dht-'));
  const store = await openStore(join(folder, 'db'), 'create');
  return {
    store,
    async remove() {
      await store.close();
      rmSync(folder, { recursive: true, force: true });
    },
  };
}

async function start(
  init: KadDHTInit,
  disk: { store: Store; remove(): Promise<void> },
  datastore: Datastore,
): Promise<BareNode> {
  const privateKey = await testKey(`dht ${nodes++}`);
  const libp2p = await createLibp2p({
    privateKey,
    datastore,
    addresses: { listen: ['/ip4/127.0.0.1/tcp/0'] },
    transports: [tcp()],
    streamMuxers: [muxer],
    connectionEncrypters: [noise()],
    // Fifty hosts in one process would spend most of their time pinging each other.
    connectionMonitor: { enabled: false },
    connectionManager: {
      inboundConnectionThreshold: 100,
      reconnectRetries: 0,
      dialTimeout: 15_000,
      inboundStreamProtocolNegotiationTimeout: 60_000,
      outboundStreamProtocolNegotiationTimeout: 60_000,
    },
    services: { identify: identify(), ping: reachable, dht: kadDHT(init) },
  });
  let stopped = false;
  const node: BareNode = {
    id: libp2p.peerId.toString() as PeerId,
    signer: createSigner(privateKey),
    libp2p,
    dht: libp2p.services.dht,
    disk: new LevelDatastore(disk.store.db),
    level: disk.store,
    async stop() {
      if (stopped) return;
      stopped = true;
      for (const connection of libp2p.getConnections()) connection.abort(new Error('died'));
      await libp2p.stop();
      left.push(() => disk.remove());
    },
  };
  open.push(node);
  return node;
}

/** kad-dht's own minimum timeout is too short for a machine that runs all nodes and other tests. */
const LONG_KAD_TIMEOUT = { minTimeout: 60_000, maxTimeout: 60_000 };

/** Starts plain kad-dht with LAN settings and a selector that prefers the higher `seq`. */
export async function bareNode(): Promise<BareNode> {
  const disk = await openDisk();
  const { validators: _v, selectors: _s, ...lan } = kadInit('bare', NAMESPACES);
  const init: KadDHTInit = {
    ...lan,
    networkDialTimeout: LONG_KAD_TIMEOUT,
    validators: { ucxl: (_key, value) => void seqOf(value) },
    selectors: {
      ucxl: (_key, records) =>
        records.reduce((best, r, i) => (seqOf(r) > seqOf(records[best]!) ? i : best), 0),
    },
  };
  return start(init, disk, new LevelDatastore(disk.store.db));
}

/** Timeouts that even a busy machine does not reach. Tests of timeouts set their own. */
const LONG_TIMEOUTS: DhtOptions = { timeoutMs: 20_000, requestMs: 10_000, graceMs: 10_000 };

/** The request handlers of all nodes, by `<peer id> <topic>`. */
const directHandlers = new Map<string, DirectHandler>();

/** Delivers direct requests in memory, between nodes that have a libp2p connection. */
const directOf = ({ id, libp2p }: BareNode): DhtDeps['direct'] => ({
  handle: (topic, handler) => void directHandlers.set(`${id} ${topic}`, handler),
  async request(to, topic, body) {
    const isConnected = libp2p.getPeers().some((peer) => peer.toString() === to);
    const response = isConnected && (await directHandlers.get(`${to} ${topic}`)?.(id, body));
    if (!response) throw new BzzzError('PEER_UNREACHABLE', 'no response');
    return response;
  },
});

/** Starts a node with the record store. `members` returns the current roster. */
export async function storeNode(
  members: () => readonly PeerId[],
  options: DhtOptions & {
    datastore?: DatastoreOptions;
    namespaces?: readonly Namespace[];
    storesPacks?: DhtDeps['storesPacks'];
    refused?: DhtDeps['refused'];
    speed?: DhtDeps['speed'];
    direct?: (self: PeerId) => DhtDeps['direct'];
  } = {},
): Promise<Node> {
  const disk = await openDisk();
  const counters = new Counters();
  const { namespaces = NAMESPACES } = options;
  const rules = namespaces === NAMESPACES ? RULES : createRules(namespaces);
  const deps = { rules, clock: steadyClock, log: quietLogger, counters };
  const datastore = new ValidatingDatastore(disk.store.db, options.datastore ?? {}, deps);
  const init = { ...kadInit('ours', namespaces, counters), networkDialTimeout: LONG_KAD_TIMEOUT };
  const bare = await start(init, disk, datastore);
  const journal = new Journal({
    ...deps,
    disk: disk.store.root.sub('journal'),
    random: systemRandom,
  });
  const store = new DhtStore(
    { ...LONG_TIMEOUTS, ...options },
    {
      ...deps,
      self: bare.id,
      members,
      ...(options.refused === undefined ? {} : { refused: options.refused }),
      speed: options.speed ?? NONE_SLOW,
      storesPacks: options.storesPacks ?? (() => true),
      direct: options.direct?.(bare.id) ?? directOf(bare),
      datastore,
      journal,
      kad: bare.dht,
      host: bare.libp2p,
      random: systemRandom,
    },
  );
  const stop = async (): Promise<void> => {
    await store.stop();
    await bare.stop();
  };
  return { ...bare, store, journal, datastore, counters, stop };
}

/** Connects all nodes to each other and waits until the routing tables are complete. */
export async function mesh(all: readonly BareNode[]): Promise<void> {
  for (const [i, node] of all.entries()) {
    for (const other of all.slice(0, i)) await node.libp2p.dial(other.libp2p.getMultiaddrs());
  }
  await until(() => all.every((n) => internals(n.dht).routingTable.size >= all.length - 1));
}

/** Starts a cluster of `n` nodes, without starting anti-entropy. */
export async function cluster(
  n: number,
  options: DhtOptions & { datastore?: DatastoreOptions } = {},
): Promise<readonly Node[]> {
  const members: PeerId[] = [];
  const all: Node[] = [];
  for (let i = 0; i < n; i++) all.push(await storeNode(() => members, options));
  members.push(...all.map(({ id }) => id));
  await mesh(all);
  return all;
}

export async function until(
  condition: () => boolean | Promise<boolean>,
  withinMs = 60_000,
): Promise<void> {
  const end = Date.now() + withinMs;
  while (!(await condition())) {
    if (Date.now() > end) throw new Error(`never came true: ${condition}`);
    await new Promise((resolve) => setTimeout(resolve, 10));
  }
}

/**
 * Writes a record directly to disk, bypassing validation, as an attacker or an older version could.
 */
export async function plant(
  node: BareNode,
  key: Uint8Array,
  value: Uint8Array,
  received = new Date(),
): Promise<void> {
  const raw = new Libp2pRecord(key, value, received).serialize();
  await node.level.db.put(datastoreKey(KAD_PREFIX, key), raw);
}

/** Reads a node's replica directly from its disk. */
export async function onDisk(node: BareNode, key: Uint8Array): Promise<Uint8Array | undefined> {
  const raw = await node.level.db.get(datastoreKey(KAD_PREFIX, key));
  return raw === undefined ? undefined : new Uint8Array(Libp2pRecord.deserialize(raw).value);
}

/**
 * Replaces a node's handler for one message type.
 * @returns a function that restores the original.
 */
export function overrideHandler(
  node: BareNode,
  type: 'PUT_VALUE' | 'GET_VALUE' | 'FIND_NODE',
  handle: (message: Message) => Promise<Message | undefined>,
): () => void {
  const { handlers } = internals(node.dht).rpc;
  const before = handlers[type]!;
  handlers[type] = { handle: (_peer, message) => handle(message) };
  return () => {
    handlers[type] = before;
  };
}

/** Sends one PUT_VALUE without any validation on the sender's side, as an attacker would. */
export async function sendPut(
  from: BareNode,
  to: BareNode,
  key: Uint8Array,
  record: Uint8Array,
): Promise<'stored' | 'refused'> {
  const path = { index: -1, queued: 0, running: 0, total: 0 };
  const options = { signal: AbortSignal.timeout(15_000), path };
  const message = { type: 'PUT_VALUE', key, record };
  for await (const event of internals(from.dht).network.sendRequest(
    to.libp2p.peerId,
    message,
    options,
  )) {
    if (event.name === 'PEER_RESPONSE') return 'stored';
  }
  return 'refused';
}

/** Puts through plain kad-dht and returns what it reports. */
export async function barePut(
  node: BareNode,
  key: Uint8Array,
  value: Uint8Array,
): Promise<{ acks: number; errors: number }> {
  let acks = 0;
  let errors = 0;
  for await (const event of node.dht.put(key, value, { signal: AbortSignal.timeout(15_000) })) {
    if (event.name === 'PEER_RESPONSE' && event.messageName === 'PUT_VALUE') acks++;
    if (event.name === 'QUERY_ERROR') errors++;
  }
  return { acks, errors };
}
