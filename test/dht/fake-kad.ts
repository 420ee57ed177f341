/**
 * Test support: a fake kad-dht with in-memory members and injectable faults. A real `DhtStore` runs
 * on top of it, so only the network is simulated.
 */
import { type KadDHT, MessageType } from '@libp2p/kad-dht';
import { peerIdFromString } from '@libp2p/peer-id';
import { Libp2pRecord } from '@libp2p/record';
import type { PeerId } from '../../src/base/brands.ts';
import { BzzzError } from '../../src/base/errors.ts';
import type { Clock, DirectHandler } from '../../src/base/ports.ts';
import { SharedDigests } from '../../src/dht/anti-entropy/shared-digests.ts';
import { serveRecords } from '../../src/dht/anti-entropy/sync-server.ts';
import type { DhtDeps } from '../../src/dht/backends/dht-store.ts';
import { PROBE } from '../../src/dht/probe.ts';
import { nameOf, type Rules } from '../../src/dht/rules.ts';
import { DHT_DEFAULTS } from '../../src/dht/settings.ts';
import { Packs } from '../../src/dht/storage/packs.ts';
import { entryOf, RecordIndex } from '../../src/dht/storage/record-index.ts';
import type { ValidatingDatastore } from '../../src/dht/storage/validating-datastore.ts';
import { testSigner } from '../support/world.ts';

const peer = async (name: string): Promise<PeerId> => (await testSigner(name)).peerId;
export const SELF = await peer('self');
export const OTHERS = await Promise.all(['p1', 'p2', 'p3', 'p4'].map(peer));
export const MEMBERS = [SELF, ...OTHERS];
const OTHERS_OF_LIBP2P = OTHERS.map((id) => peerIdFromString(id));

/**
 * `up`: responds after `latencyMs`. `down`: requests fail immediately. `silent`: never responds.
 * `gone`: no peer is connected.
 */
export type Mode = 'up' | 'down' | 'silent' | 'gone';

interface AbortOptions {
  readonly signal: AbortSignal;
}

interface Message {
  readonly type: MessageType;
  readonly key: Uint8Array;
  readonly record?: Uint8Array;
}

/** The other members, which all share one `mode`. */
export class FakeNetwork {
  /** Each member's records, by name. */
  readonly held = new Map(OTHERS.map((id) => [id, new Map<string, Uint8Array>()]));
  /** The names of the records that members were asked to store, in order. */
  readonly stores: string[] = [];
  mode: Mode = 'up';
  latencyMs = 0;
  /** Names that the members reject, and names that they acknowledge but do not store. */
  readonly refused = new Set<string>();
  readonly forgotten = new Set<string>();
  /** Members whose requests all fail, whatever the mode. */
  readonly failing = new Set<PeerId>();
  readonly #clock: Clock;
  readonly #rules: Rules;

  constructor(clock: Clock, rules: Rules) {
    this.#clock = clock;
    this.#rules = rules;
  }

  /** Returns a record's value from each member that holds it. */
  valuesOf(name: string): readonly Uint8Array[] {
    return [...this.held.values()].flatMap((values) => values.get(name) ?? []);
  }

  readonly host: DhtDeps['host'] = {
    peerId: peerIdFromString(SELF),
    getMultiaddrs: () => [],
    peerStore: { has: async () => true },
  };

  /** The subset of kad-dht that the store uses. */
  get kad(): KadDHT {
    const network = this;
    const routingTable = {
      get size() {
        return network.mode === 'gone' ? 0 : OTHERS.length;
      },
      closestPeers: () => (network.mode === 'gone' ? [] : OTHERS_OF_LIBP2P),
      queueRoutingTableUpdate() {},
      remove: async () => {},
    };
    const none = async () => [];
    const providers = { addProvider: async () => {}, getProviders: none, loadProviders: none };
    const handler = {
      handle: async () => undefined,
      peerRouting: { getClosestPeersOffline: none },
    };
    const sendRequest = this.#request.bind(this);
    return {
      routingTable,
      providers,
      get: async function* () {},
      network: { sendRequest, sendMessage: sendRequest, timeout: { getTimeoutSignal() {} } },
      rpc: {
        handlers: {
          [MessageType.PUT_VALUE]: { ...handler, selectors: {} },
          [MessageType.GET_VALUE]: handler,
        },
      },
    } as unknown as KadDHT;
  }

  /** The members' side of anti-entropy. They take no batches, so replicas travel over kad-dht. */
  get direct(): DhtDeps['direct'] {
    return { handle() {}, request: (to, topic, body) => this.#sync(to, topic, body) };
  }

  async #sync(self: PeerId, topic: string, body: Uint8Array): Promise<Uint8Array> {
    const datastore = memoryDatastore(this.#rules, this.held.get(self));
    const handlers = new Map<string, DirectHandler>();
    const store = async (key: Uint8Array, value: Uint8Array): Promise<Uint8Array> => {
      const record = new Libp2pRecord(key, value, new Date(0)).serialize();
      if (this.#respond(self, { type: MessageType.PUT_VALUE, key, record }) === 'error')
        throw new BzzzError('PEER_UNREACHABLE', 'cut off');
      return this.held.get(self)?.get(nameOf(this.#rules.of(key))) ?? value;
    };
    const { index, sentBy } = datastore;
    const replicas = (): number => DHT_DEFAULTS.replication;
    serveRecords({
      direct: { handle: (name, handler) => void handlers.set(name, handler) },
      datastore: { index, sentBy, store },
      digests: new SharedDigests({
        self,
        members: () => MEMBERS,
        storesPacks: () => true,
        replicas,
        index,
      }),
      refused() {},
    });
    const isThere = this.mode === 'up' && !this.failing.has(self);
    const response = isThere && (await handlers.get(topic)?.(SELF, body));
    if (!response) throw new BzzzError('PEER_UNREACHABLE', 'cut off');
    return response;
  }

  async *#request(to: { toString(): string }, message: Message, { signal }: AbortOptions) {
    const { mode } = this;
    const ms = mode === 'silent' ? Number.POSITIVE_INFINITY : mode === 'up' ? this.latencyMs : 0;
    if (ms > 0) await this.#pass(ms, signal);
    // A member that went down during the request does not respond.
    const isThere = mode === 'up' && this.mode === 'up' && !signal.aborted;
    const response = isThere ? this.#respond(to.toString() as PeerId, message) : 'error';
    if (response !== 'error') yield { name: 'PEER_RESPONSE', record: response, providers: [] };
    else yield { name: 'QUERY_ERROR', error: new BzzzError('PEER_UNREACHABLE', 'cut off') };
  }

  #pass(ms: number, signal: AbortSignal): Promise<void> {
    return new Promise((resolve) => {
      const cancel = Number.isFinite(ms) ? this.#clock.after(ms, resolve) : () => {};
      signal.addEventListener('abort', () => {
        cancel();
        resolve();
      });
      if (signal.aborted) resolve();
    });
  }

  #respond(to: PeerId, { type, key, record }: Message): Libp2pRecord | undefined | 'error' {
    const values = this.held.get(to);
    if (values === undefined) throw new Error(`nobody is ${to}`);
    if (this.failing.has(to)) return 'error';
    const rule = this.#rules.of(key);
    const name = nameOf(rule);
    if (type === MessageType.PUT_VALUE && record !== undefined) {
      this.stores.push(name);
      if (this.refused.has(name)) return 'error';
      const sent = Libp2pRecord.deserialize(record);
      const before = values.get(name);
      const value = new Uint8Array(sent.value);
      const merged = before === undefined ? value : this.#rules.merge(rule, before, value);
      if (!this.forgotten.has(name)) values.set(name, merged);
      return sent;
    }
    const value = values.get(name);
    return value && new Libp2pRecord(key, value, new Date(0));
  }
}

/** An in-memory datastore without quotas. */
export function memoryDatastore(
  rules: Rules,
  held = new Map<string, Uint8Array>(),
): ValidatingDatastore {
  const nameAt = (key: Uint8Array): string => nameOf(rules.of(key));
  const index = new RecordIndex();
  for (const [name, value] of held) {
    const { namespace, suffix } = partsOf(name);
    if (namespace !== PROBE.name) index.set(entryOf(rules.key(namespace, suffix), value));
  }
  const datastore = {
    space: { isNearlyFull: false, hasCapacity: true, fullness: 0 },
    load: async (key: Uint8Array) => held.get(nameAt(key)),
    stored: async (key: Uint8Array) => held.get(nameAt(key)),
    isStored: async (key: Uint8Array) => held.has(nameAt(key)),
    ageOf: async (key: Uint8Array) => (held.has(nameAt(key)) ? 0 : undefined),
    arrivedAt: () => undefined,
    async store(key: Uint8Array, value: Uint8Array) {
      const before = held.get(nameAt(key));
      const stands = before === undefined ? value : rules.merge(rules.of(key), before, value);
      held.set(nameAt(key), stands);
      if (rules.of(key).ttlMs === undefined) index.set(entryOf(key, stands));
      return stands;
    },
    async drop(key: Uint8Array) {
      held.delete(nameAt(key));
      index.removeKey(key);
    },
    index: async () => index,
    packs: async () => new Packs({ packing: undefined, read: async () => undefined }),
    verify: async (key: Uint8Array) => held.has(nameAt(key)),
    isAboutToBeEvicted: async () => false,
    onStored: () => () => {},
    onDiverged: () => () => {},
    beforeEviction: () => {},
    sentBy: (_peer: PeerId, work: () => unknown) => work(),
  };
  return datastore as unknown as ValidatingDatastore;
}

/** Splits `<namespace>/<suffix>`. A suffix contains no slash. */
function partsOf(name: string): { readonly namespace: string; readonly suffix: string } {
  const slash = name.indexOf('/');
  return { namespace: name.slice(0, slash), suffix: name.slice(slash + 1) };
}
