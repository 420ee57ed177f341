/**
 * Hides strangers from kad-dht, gossipsub and our own protocols: it resets their streams, and tells
 * these services about connected members only. `admission.ts` decides who is a member. A stranger
 * must never reach a members-only handler.
 *
 * The services get a registrar that wraps their stream handlers and topologies. Identify, ping, the
 * roster exchange and join use libp2p's own. Two other ways were rejected: libp2p's middleware
 * (`use`) adds its handler again for each inbound stream (connection.js), and a connection gater
 * has to decide before rosters were compared.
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
import { BzzzError, errorText } from '../../base/errors.ts';
import { REPORT_IT } from '../../base/hints.ts';
import type { Cancel, Clock, Logger } from '../../base/ports.ts';
import type { Judge } from './ports.ts';

/** The part of libp2p's registrar that services use. */
export interface RegistrarLike {
  handle(protocol: string, handler: StreamHandler, options?: StreamHandlerOptions): Promise<void>;
  register(protocol: string, topology: Topology): Promise<string>;
  unregister(id: string): void;
  getTopologies(protocol: string): Topology[];
}

export interface GateOptions {
  /** Time between two calls of {@link Gate.sweep}. */
  readonly sweepMs: number;
}

export interface GateDeps {
  readonly clock: Clock;
  readonly log: Logger;
  /** Called before each sweep. */
  readonly beforeSweep?: () => void;
}

/** A service's topology, with connections to the peers that support its protocol. */
interface Guarded {
  readonly inner: Topology;
  readonly immediate: boolean;
  readonly candidates: Map<PeerId, Connection>;
  readonly admitted: Set<PeerId>;
}

/** Delays of extra sweeps after one of two connections to a peer closed, in ms. */
const MEND_MS = [100, 500];

const idOf = (peer: LibPeerId): PeerId => peer.toString() as PeerId;

/** Created before libp2p, which needs it for its services; `bind` passes the judge afterwards. */
export class Gate {
  readonly #options: GateOptions;
  readonly #deps: GateDeps;
  readonly #guarded = new Set<Guarded>();
  #judge: Judge | undefined;
  #cancelSweep: Cancel | undefined;
  readonly #mending = new Set<Cancel>();
  /** One open connection to each connected peer, member or not. */
  readonly #connections = new Map<PeerId, Connection>();
  /** Ids of the connections that existed at the last sweep. */
  readonly #swept = new Map<PeerId, string>();
  #refused = 0;

  constructor(options: GateOptions, deps: GateDeps) {
    this.#options = options;
    this.#deps = deps;
  }

  /** Number of strangers' streams that were reset. */
  get refused(): number {
    return this.#refused;
  }

  /** Until this call, every peer counts as a stranger. */
  bind(judge: Judge): void {
    this.#judge = judge;
  }

  start(): void {
    this.#cancelSweep = this.#deps.clock.after(this.#options.sweepMs, () => {
      this.sweep();
      this.start();
    });
  }

  stop(): void {
    this.#cancelSweep?.();
    this.#cancelSweep = undefined;
    for (const cancel of this.#mending) cancel();
    this.#mending.clear();
  }

  isMember(peer: PeerId): boolean {
    return this.#judge?.standing(peer) === 'member';
  }

  /**
   * Wraps a stream handler so that it runs for members only. Waits for a running roster exchange.
   */
  guard(handler: StreamHandler): StreamHandler {
    return async (stream: Stream, connection: Connection): Promise<void> => {
      const peer = idOf(connection.remotePeer);
      const standing = (await this.#judge?.settled(peer)) ?? 'stranger';
      if (stream.status !== 'open') return;
      if (standing === 'member') {
        await handler(stream, connection);
        return;
      }
      this.#refused++;
      const { protocol } = stream;
      this.#deps.log.debug({ peer, protocol, standing }, 'refused a stream of a non-member');
      stream.abort(new BzzzError('NOT_A_MEMBER', `${peer} is no member`));
    };
  }

  /** libp2p's components for a members-only service. @param extra replaces further components. */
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
   * Wraps a topology so that it sees members only.
   * @param immediate the gate reports connections itself, at once. Otherwise pass the result to the
   * registrar, which reports them after identify.
   */
  topology(inner: Topology, immediate = false): Topology {
    const guarded: Guarded = { inner, immediate, candidates: new Map(), admitted: new Set() };
    this.#guarded.add(guarded);
    return {
      notifyOnLimitedConnection: inner.notifyOnLimitedConnection ?? false,
      onConnect: (peer, connection) => {
        guarded.candidates.set(idOf(peer), connection);
        if (this.isMember(idOf(peer))) this.#admit(guarded, idOf(peer));
      },
      onDisconnect: (peer) => {
        guarded.candidates.delete(idOf(peer));
        this.#dismiss(guarded, idOf(peer), peer);
      },
    };
  }

  /** Notes a new connection. */
  connected(connection: Connection): void {
    const peer = idOf(connection.remotePeer);
    const known = this.#connections.get(peer);
    if (known?.status === 'open') return;
    this.#connections.set(peer, connection);
    for (const guarded of this.#guarded) {
      if (!guarded.immediate) continue;
      guarded.candidates.set(peer, connection);
      if (this.isMember(peer)) this.#admit(guarded, peer);
    }
  }

  /** Updates all topologies after `peer` may have become a member, or have been removed. */
  judged(peer: PeerId): void {
    const member = this.isMember(peer);
    for (const guarded of this.#guarded) {
      const connection = guarded.candidates.get(peer);
      if (connection === undefined) continue;
      if (!member) this.#dismiss(guarded, peer, connection.remotePeer);
      else if (!guarded.admitted.has(peer)) this.#admit(guarded, peer);
    }
  }

  /**
   * Notes a closed connection. If others to the same peer remain, libp2p informs no topology, and
   * gossipsub would keep using the streams that were lost with it.
   */
  moved(closed: Connection, remaining: readonly Connection[]): void {
    const peer = idOf(closed.remotePeer);
    const next = remaining.find((c) => c.id !== closed.id && c.status === 'open');
    if (next === undefined) this.#lost(peer, closed);
    else this.#connections.set(peer, next);
    for (const guarded of this.#guarded) {
      if (next === undefined || guarded.candidates.get(peer)?.id !== closed.id) continue;
      guarded.candidates.set(peer, next);
      if (this.isMember(peer)) this.#admit(guarded, peer);
    }
    // When its old stream ends, gossipsub drops the peer's new one too: sweep again a little later.
    if (next === undefined) return;
    for (const ms of MEND_MS) this.#later(ms);
  }

  /** The last connection to a peer closed. libp2p informs the topologies that are not immediate. */
  #lost(peer: PeerId, closed: Connection): void {
    this.#connections.delete(peer);
    this.#swept.delete(peer);
    for (const guarded of this.#guarded) {
      if (!guarded.immediate || !guarded.candidates.delete(peer)) continue;
      this.#dismiss(guarded, peer, closed.remotePeer);
    }
  }

  #propose(peer: PeerId, connection: Connection): void {
    if (connection.status !== 'open' || !this.isMember(peer)) return;
    for (const { candidates } of this.#guarded) {
      if (!candidates.has(peer)) candidates.set(peer, connection);
    }
  }

  #later(ms: number): void {
    const cancel = this.#deps.clock.after(ms, () => {
      this.#mending.delete(cancel);
      this.sweep();
    });
    this.#mending.add(cancel);
  }

  /**
   * Reports all connected members to every topology again. gossipsub and kad-dht ignore known
   * peers, but replace streams that a peer reset before it knew this node as a member. Members for
   * which identify did not finish, on a busy host, are reported to all topologies.
   */
  sweep(): void {
    this.#deps.beforeSweep?.();
    for (const [peer, connection] of this.#connections) {
      if (this.#swept.get(peer) === connection.id) this.#propose(peer, connection);
      this.#swept.set(peer, connection.id);
    }
    for (const guarded of this.#guarded) {
      for (const [peer, connection] of guarded.candidates) {
        if (connection.status !== 'open') continue;
        if (this.isMember(peer)) this.#admit(guarded, peer);
        else this.#dismiss(guarded, peer, connection.remotePeer);
      }
    }
  }

  #admit(guarded: Guarded, peer: PeerId): void {
    const connection = guarded.candidates.get(peer);
    if (connection === undefined || connection.status !== 'open') return;
    guarded.admitted.add(peer);
    this.#tell(() => guarded.inner.onConnect?.(connection.remotePeer, connection));
  }

  #dismiss(guarded: Guarded, peer: PeerId, remote: LibPeerId): void {
    if (!guarded.admitted.delete(peer)) return;
    this.#tell(() => guarded.inner.onDisconnect?.(remote));
  }

  /** Calls a topology's listener. Its errors are logged and must not disturb the gate. */
  #tell(call: () => void | Promise<void>): void {
    const failed = (error: unknown): void => {
      this.#deps.log.warn(
        { error: errorText(error), hint: REPORT_IT },
        'the daemon could not take note of a connection',
      );
    };
    try {
      const answer = call();
      if (answer instanceof Promise) answer.catch(failed);
    } catch (error) {
      failed(error);
    }
  }
}
