/**
 * Restricts kad-dht, gossipsub and our own protocols to cluster members. The gate resets streams
 * from non-members and reports only members to the services' topologies. `Admission` decides who is
 * a member, after the two peers have exchanged their rosters (signed member lists). It does so on
 * each connection, and the gate uses no connection before that. A sweep
 * reports a member to the topologies again if its connection is new or a service has lost it, so that
 * the services replace broken streams.
 *
 * Each restricted service gets a proxy of libp2p's registrar that wraps its stream handlers and
 * topologies. Identify, ping, the roster exchange and the join protocol are open to any peer and
 * use the real registrar. libp2p's own hooks do not fit: a connection gater must decide before the
 * rosters are exchanged, and stream middleware (`use`) does not cover topologies.
 * @module
 */

import type {
  Connection,
  PeerId as LibPeerId,
  Stream,
  StreamHandler,
  StreamHandlerOptions,
  Topology,
} from '@libp2p/interface';
import type { PeerId } from '../../base/brands.ts';
import { coarseClock } from '../../base/coarse-clock.ts';
import { BzzzError, errorText } from '../../base/errors.ts';
import { REPORT_IT } from '../../base/hints.ts';
import type { Cancel } from '../../base/ports.ts';
import { every } from '../../base/task.ts';
import { idOf } from '../common/connections.ts';
import type { NetEnv } from '../common/env.ts';
import type { MembershipCheck } from './ports.ts';

/** The part of libp2p's registrar that services use. */
export interface RegistrarLike {
  handle(protocol: string, handler: StreamHandler, options?: StreamHandlerOptions): Promise<void>;
  register(protocol: string, topology: Topology): Promise<string>;
  unregister(id: string): void;
  getTopologies(protocol: string): Topology[];
}

export interface MemberGateDeps extends NetEnv {
  /** Called before each sweep. */
  readonly beforeSweep?: () => void;
  /** Whether a service has lost track of this connected member. */
  readonly isLost?: (peer: PeerId) => boolean;
}

/** A service's topology, and a connection to each peer that supports its protocol. */
interface GuardedTopology {
  readonly inner: Topology;
  readonly immediate: boolean;
  readonly candidates: Map<PeerId, Connection>;
  readonly admitted: Set<PeerId>;
}

/** Interval between sweeps, which replace broken gossip and DHT streams. */
const SWEEP_MS = 2_000;
/**
 * The sweeps that report a peer after one of its connections has opened or closed. Later sweeps skip
 * it, because a report costs kad-dht a read of the peer store and several timers.
 */
const SWEEPS_AFTER_CHANGE = 3;
/** One sweep in this many reports every member, in case a service lost one unnoticed. */
const FULL_SWEEP_EVERY = 150;
/** If one of two connections to a peer closes, extra sweeps run after these delays, in ms. */
const EXTRA_SWEEP_MS = [100, 500];

/**
 * libp2p's services need the gate, and the membership check needs libp2p. The gate is therefore
 * created first, and gets the check later through `bind`.
 */
export class MemberGate {
  readonly #deps: MemberGateDeps;
  readonly #guarded = new Set<GuardedTopology>();
  #membership: MembershipCheck | undefined;
  #cancelSweep: Cancel | undefined;
  readonly #extraSweeps = new Set<Cancel>();
  /** One open connection to each connected peer, member or not. */
  readonly #connections = new Map<PeerId, Connection>();
  /** The connections that have been passed to {@link connected}. */
  readonly #cleared = new WeakSet<Connection>();
  /** libp2p's reports of the other connections, which are handled once those are cleared. */
  readonly #deferred = new WeakMap<Connection, readonly (() => void)[]>();
  /** Each peer's connection id at the last sweep. */
  readonly #swept = new Map<PeerId, string>();
  /** For each peer that changed recently, the number of sweeps that must still report it. */
  readonly #changed = new Map<PeerId, number>();
  #sweeps = 0;
  #refused = 0;

  constructor(deps: MemberGateDeps) {
    this.#deps = deps;
  }

  /** The number of streams from non-members that were reset. */
  get refused(): number {
    return this.#refused;
  }

  /** Until this is called, no peer counts as a member. */
  bind(membership: MembershipCheck): void {
    this.#membership = membership;
  }

  start(): void {
    this.#cancelSweep = every(coarseClock(this.#deps.clock), SWEEP_MS, () => {
      this.#sweep(++this.#sweeps % FULL_SWEEP_EVERY === 0);
      for (const [peer, left] of this.#changed) {
        if (left > 1) this.#changed.set(peer, left - 1);
        else this.#changed.delete(peer);
      }
    });
  }

  stop(): void {
    this.#cancelSweep?.();

    for (const cancel of this.#extraSweeps) cancel();
    this.#extraSweeps.clear();
  }

  isMember(peer: PeerId): boolean {
    return this.#membership?.status(peer) === 'member';
  }

  /** Whether the roster exchange has shown that a connection may be used, if its peer is a member. */
  isCleared(connection: Connection): boolean {
    return this.#cleared.has(connection);
  }

  /**
   * Wraps a stream handler so that it runs only for members. If a roster exchange with the peer is
   * in progress, the stream waits for its result.
   */
  guard(handler: StreamHandler): StreamHandler {
    return async (stream: Stream, connection: Connection): Promise<void> => {
      const peer = idOf(connection.remotePeer);
      const status = (await this.#membership?.settledStatus(connection)) ?? 'stranger';
      if (stream.status !== 'open') return;
      if (status === 'member') {
        await handler(stream, connection);
        return;
      }
      this.#refused++;
      const { protocol } = stream;
      this.#deps.log.debug(
        { peer, protocol, standing: status },
        'rejected a stream from a non-member',
      );
      stream.abort(new BzzzError('NOT_A_MEMBER', `${peer} is not a member of the cluster`));
    };
  }

  /**
   * Wraps libp2p's components for a members-only service.
   * @param extra other components to replace.
   */
  components<C extends { readonly registrar: RegistrarLike }>(
    components: C,
    extra: Partial<Record<keyof C, unknown>> = {},
  ): C {
    const { registrar } = components;
    const guarded = new Proxy(registrar, {
      get: (target, key, receiver) => {
        if (key === 'handle') {
          return (protocol: string, handler: StreamHandler, options?: StreamHandlerOptions) =>
            target.handle(protocol, this.guard(handler), options);
        }
        if (key === 'register') {
          return (protocol: string, topology: Topology) =>
            target.register(protocol, this.topology(topology));
        }
        const value: unknown = Reflect.get(target, key, receiver);
        return typeof value === 'function' ? value.bind(target) : value;
      },
    });
    return new Proxy(components, {
      get: (target, key, receiver) => {
        if (key === 'registrar') return guarded;
        if (Object.hasOwn(extra, key)) return Reflect.get(extra, key);
        return Reflect.get(target, key, receiver);
      },
    });
  }

  /**
   * Wraps a topology so that it sees only members.
   * @param immediate if true, the gate itself reports connections as soon as they are cleared. Otherwise,
   * the caller must register the returned topology with libp2p, which reports them after identify.
   */
  topology(inner: Topology, immediate = false): Topology {
    const guarded: GuardedTopology = {
      inner,
      immediate,
      candidates: new Map(),
      admitted: new Set(),
    };
    this.#guarded.add(guarded);
    return {
      notifyOnLimitedConnection: inner.notifyOnLimitedConnection ?? false,
      onConnect: (peer, connection) => {
        const report = (): void => {
          guarded.candidates.set(idOf(peer), connection);
          if (this.isMember(idOf(peer))) this.#reportConnect(guarded, idOf(peer));
        };
        if (this.isCleared(connection)) report();
        else this.#deferred.set(connection, [...(this.#deferred.get(connection) ?? []), report]);
      },
      onDisconnect: (peer) => {
        guarded.candidates.delete(idOf(peer));
        this.#reportDisconnect(guarded, idOf(peer), peer);
      },
    };
  }

  /** Call when the roster exchange has cleared a new connection. */
  connected(connection: Connection): void {
    const peer = idOf(connection.remotePeer);
    this.#cleared.add(connection);
    for (const report of this.#deferred.get(connection) ?? []) report();
    this.#deferred.delete(connection);
    this.#changed.set(peer, SWEEPS_AFTER_CHANGE);
    const known = this.#connections.get(peer);
    if (known?.status === 'open') return;
    this.#connections.set(peer, connection);
    for (const guarded of this.#guarded) {
      if (!guarded.immediate) continue;
      guarded.candidates.set(peer, connection);
      if (this.isMember(peer)) this.#reportConnect(guarded, peer);
    }
  }

  /** Updates all topologies. Call when `peer` may have joined or been removed. */
  membershipChanged(peer: PeerId): void {
    const member = this.isMember(peer);
    for (const guarded of this.#guarded) {
      const connection = guarded.candidates.get(peer);
      if (connection === undefined) continue;
      if (!member) this.#reportDisconnect(guarded, peer, connection.remotePeer);
      else if (!guarded.admitted.has(peer)) this.#reportConnect(guarded, peer);
    }
  }

  /**
   * Call when a connection closes. If another connection to the peer remains, libp2p notifies no
   * topology, and gossipsub would keep using the dead streams. The gate therefore reports the
   * remaining connection to the topologies itself.
   */
  closed(closed: Connection, remaining: readonly Connection[]): void {
    if (!this.isCleared(closed)) return;
    const peer = idOf(closed.remotePeer);
    this.#changed.set(peer, SWEEPS_AFTER_CHANGE);
    const next = remaining.find(
      (c) => c.id !== closed.id && c.status === 'open' && this.isCleared(c),
    );
    if (next === undefined) this.#lost(peer, closed);
    else this.#connections.set(peer, next);
    for (const guarded of this.#guarded) {
      if (next === undefined || guarded.candidates.get(peer)?.id !== closed.id) continue;
      guarded.candidates.set(peer, next);
      if (this.isMember(peer)) this.#reportConnect(guarded, peer);
    }
    // If the peer's inbound stream fails before the peer has replaced it, gossipsub drops the peer
    // and closes the new outbound stream too. Sweep again shortly, so that it opens another.
    if (next === undefined) return;
    for (const ms of EXTRA_SWEEP_MS) this.#sweepAfter(ms);
  }

  /**
   * Handles the loss of a peer's last connection. Notifies only the `immediate` topologies, because
   * libp2p notifies the others.
   */
  #lost(peer: PeerId, closed: Connection): void {
    this.#connections.delete(peer);
    this.#swept.delete(peer);
    for (const guarded of this.#guarded) {
      if (!guarded.immediate || !guarded.candidates.delete(peer)) continue;
      this.#reportDisconnect(guarded, peer, closed.remotePeer);
    }
  }

  #addCandidate(peer: PeerId, connection: Connection): void {
    if (connection.status !== 'open' || !this.isMember(peer)) return;
    for (const { candidates } of this.#guarded) {
      if (!candidates.has(peer)) candidates.set(peer, connection);
    }
  }

  #sweepAfter(ms: number): void {
    const cancel = this.#deps.clock.after(ms, () => {
      this.#extraSweeps.delete(cancel);
      this.#sweep(false);
    });
    this.#extraSweeps.add(cancel);
  }

  /**
   * Reports connected members to every topology again. Gossipsub and kad-dht ignore the report
   * if they have a working stream to the peer, and otherwise open a new one. A stream breaks, for
   * example, if the peer resets it because it does not know yet that this node is a member. The
   * sweep also reports members that libp2p has not reported to a topology.
   * @param isFull whether to include the members for which nothing has changed.
   */
  #sweep(isFull: boolean): void {
    this.#deps.beforeSweep?.();
    for (const [peer, connection] of this.#connections) {
      if (this.#swept.get(peer) === connection.id) this.#addCandidate(peer, connection);
      this.#swept.set(peer, connection.id);
    }
    for (const guarded of this.#guarded) {
      for (const [peer, connection] of guarded.candidates) {
        if (connection.status !== 'open') continue;
        if (!this.isMember(peer)) this.#reportDisconnect(guarded, peer, connection.remotePeer);
        else if (isFull || this.#needsReport(guarded, peer)) this.#reportConnect(guarded, peer);
      }
    }
  }

  #needsReport({ admitted }: GuardedTopology, peer: PeerId): boolean {
    return !admitted.has(peer) || this.#changed.has(peer) || this.#deps.isLost?.(peer) === true;
  }

  #reportConnect(guarded: GuardedTopology, peer: PeerId): void {
    const connection = guarded.candidates.get(peer);
    if (connection === undefined || connection.status !== 'open') return;
    guarded.admitted.add(peer);
    this.#notify(() => guarded.inner.onConnect?.(connection.remotePeer, connection));
  }

  #reportDisconnect(guarded: GuardedTopology, peer: PeerId, remote: LibPeerId): void {
    if (!guarded.admitted.delete(peer)) return;
    this.#notify(() => guarded.inner.onDisconnect?.(remote));
  }

  /** Calls a topology callback and logs its errors, so that they cannot break the gate. */
  #notify(call: () => void | Promise<void>): void {
    const failed = (error: unknown): void => {
      this.#deps.log.warn(
        { error: errorText(error), hint: REPORT_IT },
        'failed to process a connection event',
      );
    };
    try {
      const result = call();
      if (result instanceof Promise) result.catch(failed);
    } catch (error) {
      failed(error);
    }
  }
}
