/**
 * Typed access to the private members of kad-dht, which are needed to send requests to individual
 * peers and to keep the routing table in line with the roster. No other module may name one without
 * declaring it here. The library's version is pinned, and a node does not start if a member is
 * missing.
 * @module
 */
import type { PeerId } from '@libp2p/interface';
import type { KadDHT, QueryEvent } from '@libp2p/kad-dht';
import type { CID } from 'multiformats/cid';
import { assert } from '../../base/errors.ts';

/** Kademlia's bucket size k: the maximum number of peers to consider for a key. */
export const BUCKET_SIZE = 20;
/** The library requires a query path, but requests to individual peers are not part of a query. */
export const NO_PATH = { index: -1, queued: 0, running: 0, total: 0 } as const;

type Send = (
  to: PeerId,
  message: object,
  options: { signal: AbortSignal; path: typeof NO_PATH },
) => AsyncIterable<QueryEvent>;

interface Handler {
  handle(peer: PeerId, message: unknown): Promise<unknown>;
}

/** The members that are not `readonly` are replaced at run time. */
export interface KadInternals {
  /** Only `size` is public. */
  readonly routingTable: {
    readonly size: number;
    readonly closestPeers: (kadId: Uint8Array, options: { count: number }) => Iterable<PeerId>;
    /** Pings a peer, and adds it if it responds. */
    readonly queueRoutingTableUpdate: (peer: PeerId, options: { activeTimeout: number }) => void;
    readonly remove: (peer: PeerId) => Promise<void>;
  };
  readonly rpc: {
    readonly handlers: {
      /** The handler refuses a value if one of its `selectors` prefers the stored one. */
      PUT_VALUE: Handler & { readonly selectors?: object };
      /** The handler gets the peers that it lists in its response from `peerRouting`. */
      GET_VALUE: Handler & { readonly peerRouting?: { readonly getClosestPeersOffline: unknown } };
    };
  };
  readonly network: {
    readonly sendRequest: Send;
    readonly sendMessage: Send;
    /** Adds the library's adaptive timeout to the signal of each request. */
    readonly timeout?: { readonly getTimeoutSignal: unknown };
  };
  readonly providers: {
    readonly addProvider: (cid: CID, provider: PeerId) => Promise<void>;
    getProviders: (cid: CID) => Promise<PeerId[]>;
    /** Returns each provider with the time at which its record was written. */
    readonly loadProviders: (cid: CID) => Promise<Iterable<[PeerId, Date]>>;
  };
}

/** An instance is checked once, before any of its members is replaced. */
const checked = new WeakSet<KadDHT>();

/** @throws INTERNAL if `dht` is an unsupported version of kad-dht. */
export function internalsOf(dht: KadDHT): KadInternals {
  const internals = dht as unknown as KadInternals;
  if (checked.has(dht)) return internals;
  const { routingTable, rpc, network, providers } = internals;
  const methods = {
    'routingTable.closestPeers': routingTable?.closestPeers,
    'routingTable.queueRoutingTableUpdate': routingTable?.queueRoutingTableUpdate,
    'routingTable.remove': routingTable?.remove,
    'rpc.handlers.PUT_VALUE.handle': rpc?.handlers?.PUT_VALUE?.handle,
    'rpc.handlers.GET_VALUE.handle': rpc?.handlers?.GET_VALUE?.handle,
    'rpc.handlers.GET_VALUE.peerRouting.getClosestPeersOffline':
      rpc?.handlers?.GET_VALUE?.peerRouting?.getClosestPeersOffline,
    'network.sendRequest': network?.sendRequest,
    'network.sendMessage': network?.sendMessage,
    'network.timeout.getTimeoutSignal': network?.timeout?.getTimeoutSignal,
    'providers.addProvider': providers?.addProvider,
    'providers.getProviders': providers?.getProviders,
    'providers.loadProviders': providers?.loadProviders,
  };
  for (const [name, method] of Object.entries(methods)) {
    assert(typeof method === 'function', `kad-dht must have the method ${name}`);
  }
  assert(rpc.handlers.PUT_VALUE.selectors !== undefined, 'kad-dht must have selectors for writes');
  checked.add(dht);
  return internals;
}

/** An arbitrary ID. The library lists peers by their distance from some ID. */
const ANY_ID = new Uint8Array(32);

/** All peers in the routing table. */
export const contactsIn = (table: KadInternals['routingTable']): readonly PeerId[] => [
  ...table.closestPeers(ANY_ID, { count: table.size }),
];
