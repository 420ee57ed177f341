/**
 * Test harness that runs real network layers in one process over loopback, each with its own
 * roster.
 */

import type { Libp2p, Stream } from '@libp2p/interface';
import { noise } from '@libp2p/noise';
import { tcp } from '@libp2p/tcp';
import { yamux } from '@libp2p/yamux';
import { multiaddr } from '@multiformats/multiaddr';
import { MemoryDatastore } from 'datastore-core';
import { createLibp2p } from 'libp2p';
import type { BootstrapPeer } from '../../bootstrap/peer-address.ts';
import type { ResolveSrv } from '../../bootstrap/srv-discovery.ts';
import type { PeerId } from '../../src/base/brands.ts';
import { createSigner } from '../../src/base/envelope.ts';
import type { BzzzError } from '../../src/base/errors.ts';
import type { KeyValue, Logger } from '../../src/base/ports.ts';
import { kadInit } from '../../src/dht/kad/kad-init.ts';
import type { NetworkOptions } from '../../src/net/network.ts';
import { Network } from '../../src/net/network.ts';
import { entriesFrom } from '../../src/roster/chain.ts';
import { createGenesis, type Genesis } from '../../src/roster/genesis.ts';
import { type Invitation, parseInvitation } from '../../src/roster/invitation.ts';
import { InvitationStore } from '../../src/roster/invitation-store.ts';
import { RosterService } from '../../src/roster/service.ts';
import { systemRandom } from '../../src/system/system.ts';
import { admit } from '../roster/support.ts';
import { testSettings } from '../support/settings.ts';
import { steadyClock, steadySleep } from '../support/steady-clock.ts';
import { memoryKeyValue, quietLogger, testKey } from '../support/world.ts';

export interface Node {
  readonly name: string;
  readonly peerId: PeerId;
  readonly network: Network;
  readonly roster: RosterService;
  readonly invitations: InvitationStore;
  readonly events: { kind: string; data: Readonly<Record<string, unknown>> }[];
  readonly refusals: BzzzError[];
}

export interface NodeSettings {
  readonly bootstrapPeers?: readonly BootstrapPeer[];
  readonly invitation?: Invitation;
  readonly services?: readonly string[];
  readonly resolveSrv?: ResolveSrv;
  readonly mdns?: boolean;
  readonly listen?: string;
  /** The node listens on no address, so it cannot be dialled. */
  readonly dialOnly?: true;
  readonly boot?: number;
  readonly maxConnections?: number;
  readonly store?: KeyValue;
  readonly timing?: NetworkOptions['timing'];
  readonly announceIntervalMs?: number;
  readonly discoveryRefreshMs?: number;
  readonly log?: Logger;
  /** The protocol features that it announces. None by default. */
  readonly protocols?: readonly string[];
  /** How far the host's wall clock is ahead, in ms. */
  readonly aheadMs?: number;
  readonly version?: string;
}

export const sleep = steadySleep;

/** Polls until a condition holds. The timeout is generous, because the machine may be busy. */
export async function until(
  what: string,
  holds: () => boolean | Promise<boolean>,
  limitMs = 120_000,
): Promise<void> {
  const end = Date.now() + limitMs;
  while (!(await holds())) {
    if (Date.now() > end) throw new Error(`not within ${limitMs} ms: ${what}`);
    await sleep(20);
  }
}

export const peerIdOf = async (name: string): Promise<PeerId> =>
  createSigner(await testKey(name)).peerId;

/** Creates a cluster's genesis entry. Each `cluster` name gives a different cluster. */
export async function genesisOf(founder: string, cluster = 'lab'): Promise<Genesis> {
  const salt = new Uint8Array(16).fill(cluster.length);
  return createGenesis({ name: cluster, salt, founder: await peerIdOf(founder) });
}

/** A test cluster. `close` stops every node that it created. */
export class TestNetwork {
  readonly #genesis: Genesis;
  readonly #nodes: Node[] = [];

  constructor(genesis: Genesis) {
    this.#genesis = genesis;
  }

  /** Builds a roster chain in which `founder` admits the others. */
  async entries(founder: string, others: readonly string[]): Promise<readonly Uint8Array[]> {
    const roster = await this.#roster(founder, memoryKeyValue());
    for (const name of others) await roster.propose(admit({ peerId: await peerIdOf(name) }));
    return entriesFrom(roster.chain, 1);
  }

  async #roster(name: string, store: KeyValue, invitation?: Invitation): Promise<RosterService> {
    const signer = createSigner(await testKey(name));
    return RosterService.open(
      {
        genesis: this.#genesis.bytes,
        ...(invitation === undefined ? {} : { checkpoint: invitation.checkpoint }),
      },
      { store, signer, clock: steadyClock, log: quietLogger },
    );
  }

  /** Creates a node without starting it. */
  async make(name: string, chain: readonly Uint8Array[], s: NodeSettings = {}): Promise<Node> {
    const key = await testKey(name);
    const signer = createSigner(key);
    const store = s.store ?? memoryKeyValue();
    const roster = await this.#roster(name, store.sub('roster'), s.invitation);
    if (chain.length > 0) await roster.extend(chain);
    const invitations = new InvitationStore({
      store: store.sub('invitations'),
      roster,
      signer,
      random: systemRandom,
      clock: { ...steadyClock, wallMs: () => steadyClock.wallMs() + (s.aheadMs ?? 0) },
    });
    const events: Node['events'] = [];
    const refusals: BzzzError[] = [];
    const network = await Network.create(
      {
        key,
        boot: s.boot ?? 1,
        version: s.version ?? '0.0.0',
        name,

        bootstrapPeers: s.bootstrapPeers ?? [],
        srvNames: s.services ?? [],

        state: {
          partyReady: true,
          draining: false,
          suites: ['ed25519'],
          protocols: s.protocols ?? [],
          load: 0,
        },
        invitation: s.invitation,
        ...(s.timing === undefined ? {} : { timing: s.timing }),
      },
      {
        roster,
        invitations,
        signer,
        clock: { ...steadyClock, wallMs: () => steadyClock.wallMs() + (s.aheadMs ?? 0) },
        random: systemRandom,
        log: s.log ?? quietLogger,
        settings: testSettings({
          listen: s.dialOnly ? [] : [s.listen ?? '/ip4/127.0.0.1/tcp/0'],
          maxConnections: s.maxConnections ?? 300,
          mdnsEnabled: s.mdns ?? false,
          discoveryRefresh: s.discoveryRefreshMs ?? 30_000,
          announceInterval: s.announceIntervalMs ?? 120_000,
        }),
        store: store.sub('net'),
        kad: kadInit(roster.view.tag, []),
        datastore: new MemoryDatastore(),
        emit: (kind, data) => void events.push({ kind, data }),
        onJoinRefused: (reason) => void refusals.push(reason),
        ...(s.resolveSrv === undefined ? {} : { resolveSrv: s.resolveSrv }),
      },
    );
    const node = { name, peerId: signer.peerId, network, roster, invitations, events, refusals };
    this.#nodes.push(node);
    return node;
  }

  async start(name: string, chain: readonly Uint8Array[], s: NodeSettings = {}): Promise<Node> {
    const node = await this.make(name, chain, s);
    await node.network.start();
    return node;
  }

  async close(): Promise<void> {
    await Promise.all(this.#nodes.splice(0).map((node) => node.network.stop()));
  }
}

/** A started node's address, for use as a bootstrap peer. */
export function bootstrapPeerOf(node: Node, options: { named?: boolean } = {}): BootstrapPeer {
  const [full = ''] = node.network.addresses();
  const [addr = ''] = full.split('/p2p/');
  return options.named === true ? { addr, peerId: node.peerId } : { addr };
}

/** Whether every node has a direct stream to every other. */
export const meshed = (nodes: readonly Node[]): boolean =>
  nodes.every((node) =>
    nodes.every((o) => o === node || node.network.direct.connected().includes(o.peerId)),
  );

/** Issues and parses an invitation from `node`. */
export async function invite(node: Node, ttlMs = 60_000, hosts = 1): Promise<Invitation> {
  const { text } = await node.invitations.issue({
    role: 'persistent',
    noVoter: false,
    ttlMs,
    hosts,
    addresses: node.network.addresses(),
    issuerName: node.name,
    members: node.network.contacts(),
  });
  return parseInvitation(text);
}

/** A logger that records every line in `into`. `DEBUG_NET=1` also prints them. */
export function recordingLog(into: { level: string; message: string; fields: object }[]): Logger {
  const take = (level: string) => (fields: object, message: string) => {
    into.push({ level, message, fields });
  };
  const log: Logger = {
    error: take('error'),
    warn: take('warn'),
    info: take('info'),
    debug: take('debug'),
    child: () => log,
  };
  return log;
}

/** A plain libp2p host with the identity of `name` and none of our protocols. */
export async function bareHost(name: string): Promise<Libp2p> {
  return createLibp2p({
    privateKey: await testKey(name),
    addresses: { listen: [] },
    transports: [tcp()],
    streamMuxers: [yamux()],
    connectionEncrypters: [noise()],
    connectionMonitor: { enabled: false },
  });
}

/** Dials `node` and opens a stream for `protocol`. */
export async function rawStream(from: Libp2p, node: Node, protocol: string): Promise<Stream> {
  const [addr = ''] = node.network.addresses();
  const connection = await from.dial(multiaddr(addr));
  return connection.newStream(protocol);
}

/** Resolves when the peer closes or resets the stream. */
export const ended = (stream: Stream): Promise<string> =>
  new Promise((resolve) => {
    if (stream.status !== 'open') resolve(stream.status);
    stream.addEventListener('close', () => resolve(stream.status));
  });
