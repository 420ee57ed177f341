/**
 * Admission control for libp2p connections. On every new connection the two peers sync their
 * rosters (signed member lists), and the result decides whether the peer is a member. The decision
 * is repeated whenever the roster changes. Connections from non-members are limited, so that they
 * cannot crowd out members.
 *
 * | Peer | May use | Stays connected |
 * | --- | --- | --- |
 * | member | everything | while it is a member |
 * | non-member | identify, roster exchange, join | for `nonMemberMs`, unless evicted earlier |
 * | removed | identify, roster exchange | for `removedMs`, to learn of its removal |
 *
 * The status value for a non-member is `stranger`, which is its wire name.
 * @module
 */
import type { Connection, PeerId as LibPeerId, Stream } from '@libp2p/interface';
import { peerIdFromString } from '@libp2p/peer-id';
import { BoundedMap } from '../../base/bounded-map.ts';
import type { PeerId } from '../../base/brands.ts';
import { BzzzError, toBzzzError } from '../../base/errors.ts';
import { NOTHING_LOST, SETTLE_FORK } from '../../base/hints.ts';
import { LIMITS } from '../../base/limits.ts';
import type { Cancel, Clock, Logger } from '../../base/ports.ts';
import type { Standing } from '../../roster/types.ts';
import { frameStream } from '../wire/frames.ts';
import { ConnectionLimit, hostOf } from './connection-limit.ts';
import type { Gate } from './gate.ts';
import type { Judge, RosterPort } from './ports.ts';

export interface AdmissionOptions {
  readonly self: PeerId;
  /** The protocol id of the roster exchange. */
  readonly protocol: string;
  /** How long a non-member may stay connected, counted from its first connection. */
  readonly strangerMs?: number;
  /** The most inbound connections from all non-members together. */
  readonly strangers?: number;
  /** How long a removed peer may stay connected. Must be below 2 s. */
  readonly removedMs?: number;
  /** Timeout for one roster exchange. */
  readonly exchangeMs?: number;
  /** How long a stream may wait for the decision about its peer. */
  readonly settleMs?: number;
  /** Roster changes within this window are pushed in one exchange. */
  readonly pushMs?: number;
}

/** The parts of libp2p that admission uses. */
interface AdmissionHost {
  readonly peerId: LibPeerId;
  handle(
    protocol: string,
    handler: (stream: Stream, connection: Connection) => void | Promise<void>,
    options: { maxInboundStreams: number; maxOutboundStreams: number },
  ): Promise<void>;
  unhandle(protocol: string): Promise<void>;
  getConnections(peer?: LibPeerId): Connection[];
  addEventListener(
    type: 'connection:open' | 'connection:close',
    listener: (event: CustomEvent<Connection>) => void,
  ): void;
  removeEventListener(
    type: 'connection:open' | 'connection:close',
    listener: (event: CustomEvent<Connection>) => void,
  ): void;
}

export interface AdmissionDeps {
  readonly host: AdmissionHost;
  readonly gate: Gate;
  readonly roster: RosterPort;
  readonly clock: Clock;
  readonly log: Logger;
}

/** The state of a connected peer. Times are monotonic, in ms. */
interface Guest {
  readonly peer: PeerId;
  /** The number of exchanges in progress, started by either side. */
  running: number;
  /** The exchange that this node started. There is at most one. */
  own: Promise<void> | undefined;
  /** Whether to run that exchange again, because the roster changed during it. */
  again: boolean;
  /** When the last exchange ended. */
  last: number | undefined;
  readonly arrived: number;
  /** When this node learned that the peer was removed. */
  removed: number | undefined;
  /** Cancels the scheduled disconnect. */
  expiry: Cancel | undefined;
  /** Wakes the streams that are waiting for a decision. */
  readonly waiting: Set<() => void>;
}

/** A new stream triggers no exchange if the last one ended this recently. */
const FRESH_MS = 1_000;
/** The dialler starts the exchange. If it has not after this long, the listener does. */
const DIALLER_MS = 2_000;

/** Connection limit per peer. A well-behaved peer needs at most two. */
const PER_PEER = 8;

export class Admission implements Judge {
  readonly #options: Required<AdmissionOptions>;
  readonly #deps: AdmissionDeps;
  readonly #guests = new Map<PeerId, Guest>();
  /** Inbound connections from non-members. Outbound connections are not limited. */
  readonly #strangers: ConnectionLimit<Connection>;
  /** The last roster fork that was logged for each peer. */
  readonly #forks = new BoundedMap<PeerId, string>(LIMITS.rosterMembers);
  readonly #onOpen = (event: CustomEvent<Connection>): void => this.#opened(event.detail);
  readonly #onClose = (event: CustomEvent<Connection>): void => this.#closed(event.detail);
  #unsubscribe: (() => void) | undefined;
  #push: Cancel | undefined;
  #stopped = false;

  constructor(options: AdmissionOptions, deps: AdmissionDeps) {
    this.#options = {
      strangerMs: LIMITS.nonMemberMs,
      strangers: LIMITS.nonMembers,
      removedMs: 1_000,
      exchangeMs: 5_000,
      settleMs: 3_000,
      pushMs: 20,
      ...options,
    };
    this.#deps = deps;
    this.#strangers = new ConnectionLimit(this.#options.strangers);
  }

  async start(): Promise<void> {
    const { host, roster } = this.#deps;
    const answer = (stream: Stream, connection: Connection): Promise<void> =>
      this.#talk(this.#guest(idOf(connection.remotePeer)), stream);
    await host.handle(this.#options.protocol, answer, {
      maxInboundStreams: 4,
      maxOutboundStreams: 4,
    });
    host.addEventListener('connection:open', this.#onOpen);
    host.addEventListener('connection:close', this.#onClose);
    this.#unsubscribe = roster.onChange(() => this.#changed());
  }

  async stop(): Promise<void> {
    this.#stopped = true;
    const { host } = this.#deps;
    this.#unsubscribe?.();
    this.#push?.();
    host.removeEventListener('connection:open', this.#onOpen);
    host.removeEventListener('connection:close', this.#onClose);
    for (const guest of this.#guests.values()) this.#leave(guest);
    await host.unhandle(this.#options.protocol);
  }

  standing(peer: PeerId): Standing {
    const { roster } = this.#deps;
    const view = roster.view();
    const standing = view.standing(peer);
    if (standing !== 'member') return standing;
    const judges = roster.ready() && view.standing(this.#options.self) === 'member';
    return judges ? 'member' : 'stranger';
  }

  async settled(peer: PeerId): Promise<Standing> {
    const { clock } = this.#deps;
    const deadline = clock.now() + this.#options.settleMs;
    for (;;) {
      const standing = this.standing(peer);
      const guest = this.#guests.get(peer);
      const left = deadline - clock.now();
      if (standing === 'member' || guest === undefined || left <= 0) return standing;
      // The member that admitted this node may open streams before the new roster entry gets here.
      if (guest.running === 0 && !this.#awaitsAdmission(peer)) {
        const recent = guest.last !== undefined && clock.now() - guest.last < FRESH_MS;
        if (recent || this.#stopped) return standing;
        void this.exchange(peer);
      }
      await this.#news(guest, left);
    }
  }

  /** Whether the peer is a member while this node's own admission is still in progress. */
  #awaitsAdmission(peer: PeerId): boolean {
    const view = this.#deps.roster.view();
    const waits = view.standing(this.#options.self) === 'stranger' || !this.#deps.roster.ready();
    return waits && !this.#stopped && view.standing(peer) === 'member';
  }

  /** Syncs rosters with a connected peer. Never throws. */
  async exchange(peer: PeerId): Promise<void> {
    const guest = this.#guests.get(peer);
    if (guest === undefined || this.#stopped) return;
    if (guest.own !== undefined) {
      guest.again = true;
      return guest.own;
    }
    guest.running++;
    guest.own = this.#begin(guest).finally(() => {
      guest.running--;
      guest.own = undefined;
      this.#ended(guest);
      if (!guest.again) return;
      guest.again = false;
      void this.exchange(peer);
    });
    return guest.own;
  }

  /** Closes every connection to a peer. */
  cut(peer: PeerId, reason: string): void {
    const connections = this.#deps.host.getConnections(peerIdFromString(peer));
    if (connections.length === 0) return;
    this.#deps.log.info({ peer, reason }, 'disconnected a peer');
    for (const connection of connections) {
      connection
        .close({ signal: AbortSignal.timeout(250) })
        .catch((error: unknown) => connection.abort(toBzzzError(error)));
    }
  }

  // -- connections

  #opened(connection: Connection): void {
    const guest = this.#guest(idOf(connection.remotePeer));
    this.#deps.gate.connected(connection);
    this.#scheduleExpiry(guest);
    this.#makeRoom(connection, guest.peer);
    if (connection.direction === 'outbound') {
      void this.exchange(guest.peer);
      return;
    }
    this.#deps.clock.after(DIALLER_MS, () => {
      if (guest.last === undefined && guest.running === 0) void this.exchange(guest.peer);
    });
  }

  /** Evicts the oldest connection if this peer, or all non-members together, exceed their limit. */
  #makeRoom(connection: Connection, peer: PeerId): void {
    const { host, log, roster } = this.#deps;
    const others = host
      .getConnections(connection.remotePeer)
      .filter(({ id, status }) => id !== connection.id && status === 'open');
    if (others.length >= PER_PEER) {
      others[0]?.abort(
        new BzzzError('TOO_LARGE', `${peer} has more than ${PER_PEER} connections to this host`, {
          hint: NOTHING_LOST,
        }),
      );
    }
    if (connection.direction === 'outbound' || roster.view().standing(peer) === 'member') return;
    const oldest = this.#strangers.take(connection, hostOf(connection));
    if (oldest === undefined) return;
    log.debug({ peer: idOf(oldest.remotePeer) }, 'a stranger makes room for another');
    oldest.abort(new BzzzError('BUSY', 'too many hosts that are no members are connected'));
  }

  #closed(connection: Connection): void {
    this.#strangers.leave(connection);
    const remaining = this.#deps.host
      .getConnections(connection.remotePeer)
      .filter((c) => c.id !== connection.id && c.status === 'open');
    this.#deps.gate.moved(connection, remaining);
    const guest = this.#guests.get(idOf(connection.remotePeer));
    if (remaining.length === 0 && guest !== undefined) this.#leave(guest);
  }

  #guest(peer: PeerId): Guest {
    const existing = this.#guests.get(peer);
    if (existing !== undefined) return existing;
    const guest: Guest = {
      peer,
      running: 0,
      own: undefined,
      again: false,
      last: undefined,
      arrived: this.#deps.clock.now(),
      removed: undefined,
      expiry: undefined,
      waiting: new Set(),
    };
    this.#guests.set(peer, guest);
    return guest;
  }

  #leave(guest: Guest): void {
    guest.expiry?.();
    this.#guests.delete(guest.peer);
    this.#wake(guest);
  }

  // -- roster exchange

  async #begin(guest: Guest): Promise<void> {
    const { host } = this.#deps;
    try {
      const [connection] = host
        .getConnections(peerIdFromString(guest.peer))
        .filter((c) => c.status === 'open');
      if (connection === undefined) return;
      const signal = AbortSignal.timeout(this.#options.exchangeMs);
      const stream = await connection.newStream(this.#options.protocol, { signal });
      await this.#converse(guest, stream);
    } catch (thrown) {
      this.#failed(guest, thrown);
    }
  }

  /** Serves an exchange that the peer started. */
  async #talk(guest: Guest, stream: Stream): Promise<void> {
    guest.running++;
    try {
      await this.#converse(guest, stream);
    } catch (thrown) {
      this.#failed(guest, thrown);
    } finally {
      guest.running--;
      this.#ended(guest);
    }
  }

  async #converse(guest: Guest, stream: Stream): Promise<void> {
    const { exchangeMs } = this.#options;
    const frames = frameStream(stream, { maxBytes: LIMITS.rosterFrameBytes, stepMs: exchangeMs });
    try {
      await this.#deps.roster.exchange(frames, guest.peer, exchangeMs);
      await frames.close();
    } catch (thrown) {
      frames.abort(toBzzzError(thrown));
      throw thrown;
    }
  }

  #failed(guest: Guest, thrown: unknown): void {
    const { code, message, details } = toBzzzError(thrown, 'PEER_UNREACHABLE');
    const fields = { peer: guest.peer, code, message, details };
    if (code === 'ROSTER_FORK') this.#forked(guest.peer, message, fields);
    else if (code === 'BAD_MESSAGE')
      this.#deps.log.warn(
        fields,
        'another host did not give its list of members; it is asked again',
      );
    else this.#deps.log.debug(fields, 'roster exchange failed');
  }

  /** Logs each fork only once, although every exchange rediscovers it. */
  #forked(peer: PeerId, message: string, fields: object): void {
    if (this.#forks.get(peer) === message) return;
    this.#forks.set(peer, message);
    this.#deps.log.error(
      { ...fields, hint: SETTLE_FORK },
      'this host and another one have lists of members that exclude each other',
    );
  }

  #ended(guest: Guest): void {
    guest.last = this.#deps.clock.now();
    this.#judge(guest);
    this.#wake(guest);
  }

  // -- membership decision

  #changed(): void {
    for (const guest of [...this.#guests.values()]) {
      this.#judge(guest);
      if (this.#deps.roster.view().standing(guest.peer) === 'removed') {
        void this.exchange(guest.peer);
      }
    }
    if (this.#push !== undefined) return;
    this.#push = this.#deps.clock.after(this.#options.pushMs, () => {
      this.#push = undefined;
      for (const guest of this.#guests.values()) {
        const standing = this.#deps.roster.view().standing(guest.peer);
        if (standing === 'member') void this.exchange(guest.peer);
      }
    });
  }

  #judge(guest: Guest): void {
    if (this.#guests.get(guest.peer) !== guest) return;
    this.#deps.gate.judged(guest.peer);
    if (this.#deps.roster.view().standing(guest.peer) === 'member') {
      for (const connection of this.#deps.host.getConnections(peerIdFromString(guest.peer))) {
        this.#strangers.leave(connection);
      }
    }
    this.#scheduleExpiry(guest);
    this.#wake(guest);
  }

  /** Schedules a non-member's disconnect, or cancels it if the peer has become a member. */
  #scheduleExpiry(guest: Guest): void {
    guest.expiry?.();
    guest.expiry = undefined;
    const { roster, clock } = this.#deps;
    // Ask the roster directly: a joining node trusts nobody yet, but must not disconnect members.
    const standing = roster.view().standing(guest.peer);
    // Keep the first timestamp, or a peer could postpone the disconnect by repeating exchanges.
    guest.removed = standing === 'removed' ? (guest.removed ?? clock.now()) : undefined;
    if (standing === 'member' || !roster.ready()) return;
    const { strangerMs, removedMs } = this.#options;
    const end =
      guest.removed === undefined ? guest.arrived + strangerMs : guest.removed + removedMs;
    const left = Math.max(0, end - clock.now());
    guest.expiry = clock.after(left, () => this.cut(guest.peer, standing));
  }

  #news(guest: Guest, ms: number): Promise<void> {
    return new Promise((resolve) => {
      const end = (): void => {
        cancel();
        guest.waiting.delete(end);
        resolve();
      };
      const cancel = this.#deps.clock.after(ms, end);
      guest.waiting.add(end);
    });
  }

  #wake(guest: Guest): void {
    for (const end of [...guest.waiting]) end();
  }
}

const idOf = (peer: LibPeerId): PeerId => peer.toString() as PeerId;
