/**
 * Keeps this node connected to every member, and a joining node to the hosts that can admit it.
 * This is the I/O shell around the `stepPeering` state machine. No other code may open libp2p
 * connections: the connection gater denies every dial that `mayDial` does not allow. Bootstrap
 * peers are dialled here too, and retried indefinitely, so `@libp2p/bootstrap` is not used.
 * @module
 */

import type { Connection, PeerId as LibPeerId, Libp2p } from '@libp2p/interface';
import { peerIdFromString } from '@libp2p/peer-id';
import { type Multiaddr, multiaddr } from '@multiformats/multiaddr';
import type { BootstrapPeer } from '../../../bootstrap/peer-address.ts';
import type { PeerId } from '../../base/brands.ts';
import { BzzzError, errorText, toBzzzError } from '../../base/errors.ts';
import { graceMs } from '../../base/overload.ts';
import { Timer } from '../../base/task.ts';
import type { MemberStatus, RosterView } from '../../roster/types.ts';
import { isWellConnected } from '../common/batching.ts';
import { idOf, openConnections } from '../common/connections.ts';
import type { NetEnv } from '../common/env.ts';
import type { Addresses } from './address-book.ts';
import { addressesToDial, rotate } from './dial-order.ts';
import {
  emptyPeering,
  handshakeMs,
  type PeeringEffect,
  type PeeringInput,
  type PeeringState,
  stepPeering,
  type TargetKey,
} from './peering-core.ts';

export interface PeeringOptions {
  readonly self: PeerId;
  readonly bootstrapPeers: readonly BootstrapPeer[];
}

export interface PeeringDeps extends NetEnv {
  readonly host: Pick<
    Libp2p,
    'dial' | 'getConnections' | 'addEventListener' | 'removeEventListener'
  >;
  readonly jitter: () => number;
  readonly roster: () => RosterView;
  /** Whether this node is asking to join. A removed host may do so with a new invitation. */
  readonly isJoining: () => boolean;
  /** Whether the roster exchange has cleared a connection. */
  readonly isCleared: (connection: Connection) => boolean;
  /** Whether one side has refused the other's roster on a connection. */
  readonly wasRefused: (connection: Connection) => boolean;
  readonly addrs: (peer: PeerId) => Addresses;
  /** Relay multiaddrs for a peer that is online but cannot be dialled directly. */
  readonly relayAddresses: (peer: PeerId) => readonly string[];
  /** Whether an address reaches this node itself. */
  readonly isOwn: (addr: string) => boolean;
  /** Called when a peer turns out to be at a bootstrap address. */
  readonly onBootstrapPeer: (peer: PeerId, addr: string) => void;
  /** Removes a peer from the DHT's routing table. */
  readonly evict: (peer: LibPeerId) => Promise<void>;
}

type Event = PeeringInput extends infer I ? (I extends unknown ? Omit<I, 'now'> : never) : never;

type DialEffect = Extract<PeeringEffect, { readonly type: 'dial' }>;

/** libp2p's progress event for "TCP connected, handshake starting". */
const ACCEPTED = 'upgrader:encrypt-outbound-connection';
/** Delay before a duplicate connection is closed. */
const DUPLICATE_MS = 500;
/** Connections opened within this time of each other count as a simultaneous dial. */
const SIMULTANEOUS_MS = 3_000;
/** The most relays tried in one attempt. */
const MAX_RELAYS = 2;
/**
 * Report a peer after this many slow handshakes in a row. A single one is normal on a busy host.
 */
const SLOW_DIALS = 2;

/** Runs the effects of `stepPeering`. */
export class Peering {
  readonly #options: PeeringOptions;
  readonly #deps: PeeringDeps;
  readonly #dialling = new Set<PeerId>();
  /** Bootstrap peers discovered at run time, from DNS SRV records. */
  #found: readonly BootstrapPeer[] = [];
  /**
   * For each bootstrap address without a peer id, the peer that was found there. This may be the
   * node itself.
   */
  readonly #owners = new Map<TargetKey, PeerId>();
  readonly #onOpen = (event: CustomEvent<Connection>): void => this.#opened(event.detail);
  readonly #onClose = (event: CustomEvent<Connection>): void => this.#closed(event.detail);
  #state: PeeringState = emptyPeering;
  readonly #wake: Timer;
  #stopped = true;

  constructor(options: PeeringOptions, deps: PeeringDeps) {
    this.#options = options;
    this.#deps = deps;
    this.#wake = new Timer(deps.clock);
  }

  async start(): Promise<void> {
    this.#stopped = false;
    this.#deps.host.addEventListener('connection:open', this.#onOpen);
    this.#deps.host.addEventListener('connection:close', this.#onClose);
    this.refresh();
  }

  async stop(): Promise<void> {
    this.#stopped = true;
    this.#wake.clear();
    this.#deps.host.removeEventListener('connection:open', this.#onOpen);
    this.#deps.host.removeEventListener('connection:close', this.#onClose);
  }

  /**
   * Whether a dial to this peer is in progress here. The connection gater denies all other dials.
   */
  mayDial(peer: PeerId): boolean {
    return this.#dialling.has(peer);
  }

  /** Recomputes the dial targets. Call when the membership or the connections change. */
  refresh(): void {
    if (this.#stopped) return;
    const { self } = this.#options;
    const view = this.#deps.roster();
    const status = this.#ownStatus(view);
    const members = [...view.members.keys()].filter((peer) => peer !== self);
    const keys = status === 'removed' ? [] : members.map(peerKey);
    // While a member is missing, a bootstrap peer may know its address.
    if (this.isIncomplete()) keys.push(...this.#bootstrapTargets());
    this.#step({ type: 'want', keys });
    for (const key of keys) {
      const peer = this.#ownerOf(key);
      if (this.#state.targets.get(key)?.state === 'connected') continue;
      if (peer !== undefined && this.#isDirect(peer)) this.#step({ type: 'connected', key });
    }
  }

  /**
   * Reports that discovery found a peer.
   * @param fresh whether it has a new address.
   */
  hint(peer: PeerId, fresh: boolean): void {
    this.#step({ type: 'hint', key: peerKey(peer), fresh });
  }

  /** Replaces the bootstrap peers that were discovered at run time. */
  setDiscoveredBootstrapPeers(found: readonly BootstrapPeer[]): void {
    this.#found = found;
    this.refresh();
  }

  /** Whether this node is still joining, or is not connected to every member. */
  isIncomplete(): boolean {
    const { self } = this.#options;
    const view = this.#deps.roster();
    const status = this.#ownStatus(view);
    const isMissing = (peer: PeerId): boolean => peer !== self && !this.isConnected(peer);
    return status === 'member' ? [...view.members.keys()].some(isMissing) : status === 'stranger';
  }

  #isWellConnected(): boolean {
    const members = [...this.#deps.roster().members.keys()];
    const missing = members.filter(
      (peer) => peer !== this.#options.self && !this.isConnected(peer),
    );
    return isWellConnected(members.length, missing.length);
  }

  #ownStatus(view: RosterView): MemberStatus {
    const status = view.statusOf(this.#options.self);
    return status === 'removed' && this.#deps.isJoining() ? 'stranger' : status;
  }

  isConnected(peer: PeerId): boolean {
    return this.#open(peer).length > 0;
  }

  /**
   * Whether a direct connection is open. A peer with only a relayed connection is still dialled.
   */
  #isDirect(peer: PeerId): boolean {
    return this.#open(peer).some(({ direct }) => direct);
  }

  /** The members that are connected only through a relay. */
  relayed(): readonly PeerId[] {
    const members = [...this.#deps.roster().members.keys()];
    return members.filter((peer) => this.isConnected(peer) && !this.#isDirect(peer));
  }

  #bootstrapTargets(): readonly TargetKey[] {
    const { self, bootstrapPeers } = this.#options;
    const keys = [...bootstrapPeers, ...this.#found].map(({ addr, peerId }) =>
      peerId === undefined ? addrKey(addr) : peerKey(peerId),
    );
    return [...new Set(keys)].filter((key) => this.#ownerOf(key) !== self);
  }

  #ownerOf(key: TargetKey): PeerId | undefined {
    return key.startsWith('peer:') ? (key.slice(5) as PeerId) : this.#owners.get(key);
  }

  #keysOf(peer: PeerId): readonly TargetKey[] {
    const addresses = [...this.#owners].filter(([, owner]) => owner === peer).map(([key]) => key);
    return [peerKey(peer), ...addresses];
  }

  // -- connections

  #opened(connection: Connection): void {
    const peer = idOf(connection.remotePeer);
    if (connection.direct) {
      for (const key of this.#keysOf(peer)) this.#step({ type: 'connected', key });
    }
    if (this.#open(peer).length > 1) {
      this.#deps.clock.after(DUPLICATE_MS, () => this.#dropDuplicates(peer));
    }
    this.refresh();
  }

  #closed(connection: Connection): void {
    const peer = idOf(connection.remotePeer);
    const others = this.#open(peer).filter((c) => c.id !== connection.id);
    if (others.some((c) => c.direct || !connection.direct)) return;
    const refusal = this.#deps.wasRefused(connection) && { refused: connection.direction };
    for (const key of this.#keysOf(peer)) {
      this.#step(
        connection.direct ? { type: 'lost', key, ...refusal } : { type: 'hint', key, fresh: false },
      );
    }
    this.refresh();
  }

  /**
   * Closes all but one connection to a peer, for example after a simultaneous dial. It prefers the
   * newest, because a peer that redials, even through a relay, has lost its old connection. Among
   * connections of about the same age, it prefers a direct one, and then one that this side dialled.
   *
   * Only the side with the smaller peer id closes duplicates, and only after both sides have had
   * time to see them. Otherwise each side might close a different connection.
   */
  #dropDuplicates(peer: PeerId): void {
    if (this.#stopped) return;
    const open = [...this.#open(peer)].sort((a, b) => a.timeline.open - b.timeline.open);
    if (open.length < 2 || this.#options.self > peer) return;
    // The newest connection may come from a copy of the peer, which must not displace the original.
    if (!open.every((connection) => this.#deps.isCleared(connection))) {
      this.#deps.clock.after(DUPLICATE_MS, () => this.#dropDuplicates(peer));
      return;
    }
    const last = open.at(-1)?.timeline.open ?? 0;
    const recent = open.filter((c) => last - c.timeline.open < SIMULTANEOUS_MS);
    const best = recent.some((c) => c.direct) ? recent.filter((c) => c.direct) : recent;
    const keep = best.find((c) => c.direction === 'outbound') ?? best[0];
    for (const connection of open) {
      if (connection === keep) continue;
      this.#deps.log.debug(
        { peer, direction: connection.direction },
        'closed a duplicate connection',
      );
      connection
        .close({ signal: AbortSignal.timeout(1_000) })
        .catch((error: unknown) => connection.abort(toBzzzError(error)));
    }
  }

  #open(peer: PeerId): readonly Connection[] {
    return openConnections(this.#deps.host, peer);
  }

  /** The members that accept connections but repeatedly time out in the handshake. */
  slowHandshakes(): readonly PeerId[] {
    return [...this.#state.targets].flatMap(([key, { state, slow }]) =>
      key.startsWith('peer:') && state !== 'connected' && slow >= SLOW_DIALS
        ? [key.slice(5) as PeerId]
        : [],
    );
  }

  // -- state machine

  #step(event: Event): void {
    if (this.#stopped) return;
    const { clock, jitter } = this.#deps;
    const first = (key: TargetKey): boolean =>
      !key.startsWith('peer:') || this.#options.self < key.slice(5);
    const input = { ...event, now: clock.now() } as PeeringInput;
    const { state, effects } = stepPeering(this.#state, input, {
      jitter,
      first,
      graceMs: graceMs(clock),
      isWellConnected: event.type === 'failed' && this.#isWellConnected(),
    });
    this.#state = state;
    for (const effect of effects) this.#run(effect);
  }

  #run(effect: PeeringEffect): void {
    const { clock, log } = this.#deps;
    if (effect.type === 'wake') {
      const ms = Math.max(1, effect.at - clock.now());
      this.#wake.set(ms, () => this.#step({ type: 'tick' }));
    } else if (effect.type === 'dial') {
      void this.#dial(effect);
    } else {
      const peer = this.#ownerOf(effect.key);
      if (peer === undefined || this.isConnected(peer)) return;
      this.#deps.evict(peerIdFromString(peer)).catch((error: unknown) => {
        log.debug({ peer, error: errorText(error) }, 'failed to evict host from the routing table');
      });
    }
  }

  async #dial({ key, attempt, timeoutMs }: DialEffect): Promise<void> {
    const peer = key.startsWith('peer:') ? (key.slice(5) as PeerId) : undefined;
    try {
      const addrs = peer === undefined ? [multiaddr(key.slice(5))] : this.#addrsOf(peer, attempt);
      if (peer !== undefined) this.#dialling.add(peer);
      const { connection, slow } = await this.#dialOne(addrs, { key, attempt, timeoutMs });
      if (connection === undefined) this.#step({ type: 'failed', key, slow });
      else this.#onDialled(key, connection);
    } finally {
      if (peer !== undefined) this.#dialling.delete(peer);
    }
  }

  /**
   * Tries the addresses in order. `slow` means that an address accepted the connection but the
   * handshake timed out.
   */
  async #dialOne(
    addrs: readonly Multiaddr[],
    { key, attempt, timeoutMs }: Omit<DialEffect, 'type'>,
  ): Promise<{ readonly connection: Connection | undefined; readonly slow: boolean }> {
    const { host, clock, log } = this.#deps;
    const isRetried = (this.#state.targets.get(key)?.slow ?? 0) > 0;
    let slow = false;
    for (const addr of addrs) {
      const isRelayed = addr.toString().includes('/p2p-circuit/');
      // A relay would not make a slow host faster. It is still tried the next time, because a proxy
      // may accept connections that it cannot forward.
      if (isRelayed && slow && !isRetried) break;
      const timeout = new AbortController();
      const { signal } = timeout;
      const timer = new Timer(clock);
      const expire = (): void => timeout.abort(new BzzzError('TIMEOUT', 'the dial timed out'));
      const startedAt = clock.now();
      timer.set(Math.min(handshakeMs(timeoutMs), timeoutMs + graceMs(clock)), expire);
      // A relayed dial counts as accepted from the start. A relay that cannot reach the peer
      // refuses quickly, so a timeout means that the peer is slow.
      let isAccepted = isRelayed;
      const onProgress = ({ type }: { readonly type: string }): void => {
        if (isAccepted || type !== ACCEPTED) return;
        isAccepted = true;
        timer.set(Math.max(0, startedAt + handshakeMs(timeoutMs) - clock.now()), expire);
      };
      try {
        return { connection: await host.dial(addr, { signal, onProgress }), slow };
      } catch (thrown) {
        const error = String(thrown);
        log.debug(
          { key, addr: addr.toString(), attempt, patienceMs: timeoutMs, error },
          'dial failed',
        );
        // Only an overloaded host accepts and then times out. A dead host never accepts, and a
        // different peer at this address fails the handshake at once.
        slow ||= isAccepted && signal.aborted;
      } finally {
        timer.clear();
      }
    }
    return { connection: undefined, slow };
  }

  #onDialled(key: TargetKey, connection: Connection): void {
    const owner = idOf(connection.remotePeer);
    if (key.startsWith('addr:')) this.#owners.set(key, owner);
    if (owner === this.#options.self) {
      connection.abort(toBzzzError(new Error('this host dialed its own address')));
      this.refresh();
    } else if (connection.status === 'open' && connection.direct) {
      if (key.startsWith('addr:')) this.#deps.onBootstrapPeer(owner, key.slice(5));
      this.#step({ type: 'connected', key });
    } else {
      this.#step({ type: 'failed', key, slow: false });
    }
  }

  #addrsOf(peer: PeerId, attempt: number): readonly Multiaddr[] {
    const { addrs, isOwn } = this.#deps;
    const listed = this.#options.bootstrapPeers.filter((e) => e.peerId === peer).map((e) => e.addr);
    const chosen = addressesToDial({ ...addrs(peer), listed }, attempt, isOwn);
    const isCutOff = attempt > 0 && !this.isConnected(peer);
    const relays = isCutOff ? rotate(this.#deps.relayAddresses(peer), attempt, MAX_RELAYS) : [];
    return [...chosen.map((addr) => `${addr}/p2p/${peer}`), ...relays].map((a) => multiaddr(a));
  }
}

const peerKey = (peer: PeerId): TargetKey => `peer:${peer}`;
const addrKey = (addr: string): TargetKey => `addr:${addr}`;
