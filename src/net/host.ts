/**
 * Creates the libp2p node. TCP, Noise, yamux and identify are open to any peer, while kad-dht and
 * gossipsub are for cluster members only. All dials come from peering, the component that keeps
 * this host connected to the members. A connection gater stops libp2p's services from dialling on
 * their own.
 *
 * Limits and timeouts are tuned for a LAN. libp2p's defaults assume the internet, where a dial may
 * take 10 s and five connections per second from one host count as an attack.
 * @module
 */

import { type GossipSub, type GossipsubOpts, gossipsub, StrictSign } from '@libp2p/gossipsub';
import { type Identify, identify } from '@libp2p/identify';
import type {
  Connection,
  ConnectionGater,
  Ed25519PrivateKey,
  PeerId as LibPeerId,
  Libp2p,
  MultiaddrConnection,
  PeerDiscoveryEvents,
  TypedEventTarget,
} from '@libp2p/interface';
import { type KadDHT, type KadDHTInit, kadDHT } from '@libp2p/kad-dht';
import { noise } from '@libp2p/noise';
import { tcp } from '@libp2p/tcp';
import { multiaddr } from '@multiformats/multiaddr';
import { createLibp2p, type Libp2pOptions } from 'libp2p';
import type { PeerId } from '../base/brands.ts';
import { toHex } from '../base/bytes.ts';
import { BzzzError } from '../base/errors.ts';
import { LIMITS } from '../base/limits.ts';
import { systemReason } from '../base/system-reason.ts';
import { jitterSource, systemClock, systemRandom } from '../system/system.ts';
import { idOf } from './common/connections.ts';
import type { NetEnv } from './common/env.ts';
import { MdnsService, type MemberConnectivity } from './mdns/mdns.ts';
import { ConnectionLimit, hostOf } from './members/connection-limit.ts';
import type { MemberGate } from './members/gate.ts';
import type { MemoryNetwork } from './memory-network.ts';
import type { OwnAddresses } from './own-addresses.ts';
import { DIAL_TIMEOUT_MS } from './peering/peering-core.ts';
import { PingService } from './ping.ts';
import { relayTransport } from './relay.ts';
import { type HttpHandler, sharedPort } from './shared-port.ts';
import { NEVER_MS } from './wire/gossip-heartbeat.ts';
import { muxer } from './wire/muxer.ts';
import { noiseCrypto } from './wire/noise-crypto.ts';
import { GOSSIP_TOPICS, type ProtocolNames } from './wire/protocols.ts';
import { StreamPool } from './wire/stream-pool.ts';
import { withWriteCoalescing } from './wire/write-coalescing.ts';

export interface HostOptions {
  readonly key: Ed25519PrivateKey;
  readonly names: ProtocolNames;

  readonly version: string;
}

export interface HostDeps extends NetEnv {
  readonly gate: MemberGate;
  readonly own: OwnAddresses;
  /** The DHT's protocol id, validators and timeouts. */
  readonly kad: KadDHTInit;
  /**
   * The datastore for DHT records, which validates them. libp2p's peer store does not use it and
   * stays in memory, because peering persists the members' addresses itself.
   */
  readonly datastore: NonNullable<Libp2pOptions['datastore']>;
  /** Called whenever mDNS or the DHT reports a peer. */
  readonly onPeerFound: (source: 'mdns' | 'dht', peer: PeerId, addrs: readonly string[]) => void;
  /** Tells mDNS which members to query for, and which to list as known answers. */
  readonly connectivity: () => MemberConnectivity;
  /** Whether peering is dialling this peer. The connection gater denies all other dials. */
  readonly mayDial: (peer: PeerId) => boolean;
  /** The part of a peer's gossipsub score that the application contributes. */
  readonly gossipScore: (peer: PeerId) => number;
  /** Returns the receiver of HTTP and TLS connections while the control API shares the libp2p port. */
  readonly onHttp?: (() => HttpHandler | undefined) | undefined;
  /** Replaces TCP and mDNS, so that the node opens no socket. */
  readonly sandbox?: MemoryNetwork | undefined;
}

interface HostServices extends Record<string, unknown> {
  readonly identify: Identify;
  readonly ping: PingService;
  readonly dht: KadDHT;
  readonly pubsub: GossipSub;
}

export type Host = Libp2p<HostServices>;

const GOSSIP_RPC_BYTES = 4 * LIMITS.gossipBytes;
const GOSSIP_LIST = 512;
/** The length of an Ed25519 peer ID as a multihash. */
const PEER_ID_BYTES = 38;

/** Headroom above `maxConnections` for non-members, duplicates and closing connections. */
const CONNECTION_HEADROOM = 4 * LIMITS.nonMembers;

/** A connection gater that limits connections still in the handshake, evicting the oldest. */
function limitHandshakes(): ConnectionGater {
  const limit = new ConnectionLimit<MultiaddrConnection>(LIMITS.nonMembers);
  return {
    denyInboundConnection(connection) {
      connection.addEventListener('close', () => limit.remove(connection));
      const oldest = limit.add(connection, hostOf(connection));
      oldest?.abort(new BzzzError('BUSY', 'too many connections are waiting for a handshake'));
      return false;
    },
    denyInboundUpgradedConnection(_peer, connection) {
      limit.remove(connection);
      return false;
    },
  };
}

/** Creates the node without starting it, so that handlers can be registered first. */
export async function createHost(options: HostOptions, deps: HostDeps): Promise<Host> {
  const { listen, maxConnections } = deps.settings.current;
  const { sandbox, onHttp, own } = deps;
  const encrypter = noise({ crypto: noiseCrypto() });
  const host = await createLibp2p<HostServices>({
    start: false,
    privateKey: options.key,
    nodeInfo: { name: 'bzzz', version: options.version },
    addresses: {
      listen: [...listen],
      announceFilter: () =>
        own.announced().map((addr) => multiaddr(`${addr}/p2p/${options.key.publicKey}`)),
    },
    transports: [
      sandbox?.transport ?? (onHttp === undefined ? tcp() : sharedPort(tcp(), onHttp)),
      relayTransport(options.names.relay, deps),
    ],
    connectionEncrypters: [sandbox ? encrypter : withWriteCoalescing(encrypter)],
    streamMuxers: [muxer],
    connectionGater: { denyDialPeer: (peer) => !deps.mayDial(idOf(peer)), ...limitHandshakes() },
    // By default an address expires an hour after it was first seen, even for a connected peer, and
    // the DHT then omits it from responses.
    peerStore: { maxAddressAge: Number.POSITIVE_INFINITY },
    connectionManager: {
      // Keep these limits high, because libp2p applies them to members and non-members alike.
      maxConnections: maxConnections + CONNECTION_HEADROOM,
      inboundConnectionThreshold: 100,
      maxIncomingPendingConnections: CONNECTION_HEADROOM,
      // Only peering decides when to redial. libp2p would try at once whenever a DHT neighbor
      // disconnects. The gater denies that dial, but the attempt delays a failover.
      maxParallelReconnects: 0,
      // These are upper bounds. Peering sets a shorter timeout on each dial.
      dialTimeout: 2 * DIAL_TIMEOUT_MS.longest,
      addressDialTimeout: 2 * DIAL_TIMEOUT_MS.longest,
      inboundUpgradeTimeout: DIAL_TIMEOUT_MS.longest,
      outboundStreamProtocolNegotiationTimeout: 3_000,
      inboundStreamProtocolNegotiationTimeout: 3_000,
    },
    // Our own connection monitor pings over streams that are already open, which is much cheaper.
    connectionMonitor: { enabled: false },
    services: services(options, deps),
  });
  host.addEventListener('transport:listening', ({ detail }) => void own.listeners.add(detail));
  host.addEventListener('transport:close', ({ detail }) => void own.listeners.delete(detail));
  return host;
}

/**
 * Starts the node and binds its listen addresses.
 * @throws BAD_CONFIG if no socket could be bound.
 */
export async function startHost(host: Host, listen: readonly string[]): Promise<void> {
  try {
    await host.start();
  } catch (cause) {
    throw new BzzzError('BAD_CONFIG', `cannot listen on ${listen.join(', ')}`, {
      why: listenErrorsOf(cause instanceof Error ? cause.message : String(cause)),
      hint: 'set BZZZ_LISTEN to a local address (see `ip addr`) and an unused port',
      cause,
    });
  }
}

/**
 * Extracts the reason for each failed address from libp2p's error message. The rest of it is stack
 * traces and advice about libp2p's own options. A relevant line looks like `/ip4/10.0.0.1/tcp/4750:
 * Error: listen EADDRINUSE: address already in use`.
 */
function listenErrorsOf(message: string): string {
  const lines = message.matchAll(/^ *(\/\S+): (?:\w*Error: )?(?:listen (E[A-Z]+): )?(.+)$/gm);
  const reasons = [...lines].map(([, address, code = '', reason]) => {
    return `${address}: ${systemReason(Object.assign(new Error(), { code })) ?? reason}`;
  });
  return reasons.length > 0 ? reasons.join('; ') : (message.split('\n', 1)[0] ?? '');
}

type Factories = NonNullable<Libp2pOptions<HostServices>['services']>;
type Components = Parameters<Factories[string]>[0];

function services(options: HostOptions, deps: HostDeps): Factories {
  const { names } = options;
  const { gate } = deps;
  const factories: Factories = {
    // `VersionCheck` runs identify on each new connection.
    identify: identify({
      protocolPrefix: names.prefix,
      runOnConnectionOpen: false,
      timeout: 3_000,
      maxMessageSize: 8_192,
    }),
    ping: (components) => new PingService(names.ping, components),
    dht: (components) => {
      const connections = membersOnly(components.connectionManager, gate);
      const extra = { datastore: deps.datastore, connectionManager: connections };
      const dht = kadDHT(deps.kad)(gate.components(components, extra));
      const events = dht as unknown as TypedEventTarget<PeerDiscoveryEvents>;
      events.addEventListener('peer', (event) => {
        const { id, multiaddrs } = event.detail;
        deps.onPeerFound('dht', idOf(id), multiaddrs.map(String));
      });
      return dht;
    },
    pubsub: (components) => {
      const pubsub = gossipsub(gossipOptions(names, deps))(gate.components(components));
      // The library declares an option `protocols`, but ignores it.
      pubsub.protocols = [names.gossip];
      return pubsub;
    },
  };
  if (deps.settings.current.mdnsEnabled && deps.sandbox === undefined)
    factories.mdns = (components) => mdns(names.mdns, components, deps);
  return factories;
}

function mdns(service: string, components: Components, deps: HostDeps): MdnsService {
  const { events, peerId } = components;
  const found = new MdnsService(
    { self: idOf(peerId), service },
    {
      clock: systemClock,
      log: deps.log,
      settings: deps.settings,
      members: deps.connectivity,
      jitter: jitterSource(systemRandom),
      addrs: () => deps.own.all(),
      onPeerFound: (peer, addrs) => deps.onPeerFound('mdns', peer, addrs),
    },
  );
  events.addEventListener('peer:connect', () => found.membersChanged());
  events.addEventListener('peer:disconnect', () => found.membersChanged());
  return found;
}

const gossipOptions = (names: ProtocolNames, deps: HostDeps): Partial<GossipsubOpts> => ({
  globalSignaturePolicy: StrictSign,
  fallbackToFloodsub: false,
  allowPublishToZeroTopicPeers: true,
  emitSelf: false,
  // No peer exchange in either direction (see also `maxPeerInfos`): the roster lists the members.
  doPX: false,
  // Never send IDONTWANT. Gossipsub would send one to every mesh peer for each large message, before
  // our validator sees it, so a flooding member could push honest hosts over each other's rate limit.
  idontwantMinDataSize: Number.POSITIVE_INFINITY,
  // Ignore IDONTWANT too. Gossipsub would store its message IDs, whose length it does not limit.
  idontwantMaxMessages: 0,
  // Drop a duplicate before its signature is verified. Gossipsub remembers an ID only once a message
  // with it has passed verification, so a forgery cannot suppress the real message. `from` is
  // truncated, because a padded peer ID also passes verification. A multihash starts with its
  // length, so a longer ID never matches a member's after truncation.
  fastMsgIdFn: ({ from, seqno }) =>
    from && seqno ? `${toHex(from.subarray(0, PEER_ID_BYTES))}/${toHex(seqno)}` : '',
  scoreParams: {
    // More than ten members on one IP address is normal on a container host, so do not penalize it.
    IPColocationFactorWeight: 0,
    appSpecificScore: (peer) => deps.gossipScore(peer as PeerId),
    appSpecificWeight: 1,
    // `GossipHeartbeat` decays the scores instead.
    decayInterval: NEVER_MS,
  },
  allowedTopics: GOSSIP_TOPICS.map(names.topic),
  // The limit applies to each of the two protocol IDs.
  maxInboundStreams: 16,
  maxInboundDataLength: GOSSIP_RPC_BYTES,
  maxOutboundBufferSize: 4 * 1_048_576,
  decodeRpcLimits: {
    maxSubscriptions: GOSSIP_LIST,
    maxMessages: GOSSIP_LIST,
    maxControlMessages: GOSSIP_LIST,
    maxIhaveMessageIDs: GOSSIP_LIST,
    maxIwantMessageIDs: GOSSIP_LIST,
    maxIdontwantMessageIDs: GOSSIP_LIST,
    maxPeerInfos: 0,
  },
});

/**
 * Restricts kad-dht to streams over existing connections to members. Otherwise it would dial every
 * address in a response, and a query would wait seconds for each offline member.
 */
function membersOnly<M extends { getConnections(peer: LibPeerId): unknown[] }>(
  manager: M,
  gate: MemberGate,
): M {
  const streams = new StreamPool(systemClock);
  const openStream = async (peer: LibPeerId, protocol: string, options?: object) => {
    const connections = manager.getConnections(peer) as Connection[];
    const open = connections.find((c) => c.status === 'open' && gate.isCleared(c));
    if (open === undefined || !gate.isMember(idOf(peer))) {
      throw new BzzzError('PEER_UNREACHABLE', `${peer} is not a connected cluster member`);
    }
    return streams.open(open, protocol, options);
  };
  return new Proxy(manager, {
    get: (target, key, receiver) => {
      if (key === 'openStream') return openStream;
      const value: unknown = Reflect.get(target, key, receiver);
      return typeof value === 'function' ? value.bind(target) : value;
    },
  });
}
