/**
 * Decides which connected peers are members, and disconnects the others. It compares rosters on
 * every connection, and decides again when the roster grows. The gate asks it before every stream.
 * A stranger must never keep a member out by using up connections.
 *
 * | standing | may use                         | stays connected                               |
 * | -------- | ------------------------------- | --------------------------------------------- |
 * | member   | everything                      | while it is a member                          |
 * | stranger | identify, roster exchange, join | for `strangerMs`, unless others need its place |
 * | removed  | identify, roster exchange       | for `removedMs`, to learn of its removal      |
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

/** All but `self` and `protocol` have defaults. */
export interface AdmissionOptions {
  readonly self: PeerId;
  /** `ProtocolNames.roster`. */
  readonly protocol: string;
  /** Time from a stranger's first connection until it is disconnected. */
  readonly strangerMs?: number;
  /** Connections of all strangers together. */
  readonly strangers?: number;
  /** Time until a removed peer is disconnected; it must stay below 2 s. */
  readonly removedMs?: number;
  /** Time for one exchange of rosters. */
  readonly exchangeMs?: number;
  /** Longest time that a stream waits for the decision about its peer. */
  readonly settleMs?: number;
  /** Changes of the roster within this time are sent in one exchange. */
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

/** A connected peer. Times by the monotonic clock, in ms. */
interface Guest {
  readonly peer: PeerId;
  /** Number of running exchanges, begun by either side. */
  running: number;
  /** The exchange that this node began; at most one. */
  own: Promise<void> | undefined;
  /** Whether to repeat it, because the roster changed meanwhile. */
  again: boolean;
  /** End of the last exchange. */
  last: number | undefined;
  readonly arrived: number;
  /** When this node learned that the peer was removed. */
  removed: number | undefined;
  /** Cancels the scheduled disconnection. */
  expiry: Cancel | undefined;
  /** Callbacks of streams that wait for a decision. */
  readonly waiting: Set<() => void>;
}

/** A stream does not cause another exchange if the last one ended this recently. */
const FRESH_MS = 1_000;
/** The dialling side begins the exchange. If it does not, the other side does after this time. */
const DIALLER_MS = 2_000;

/** Connections of one peer; a correct peer needs two at most. */
const PER_PEER = 8;

/** The {@link Judge} of a node. */
export class Admission implements Judge {
  readonly #options: Required<AdmissionOptions>;
  readonly #deps: AdmissionDeps;
  readonly #guests = new Map<PeerId, Guest>();
  /** Connections that strangers opened; those that this node opened are not limited. */
  readonly #strangers: ConnectionLimit<Connection>;
  /** The last logged fork of each peer whose roster differs. */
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
      // The member that admitted this node may open streams before the roster entry arrives here.
      if (guest.running === 0 && !this.#awaitsAdmission(peer)) {
        const recent = guest.last !== undefined && clock.now() - guest.last < FRESH_MS;
        if (recent || this.#stopped) return standing;
        void this.exchange(peer);
      }
      await this.#news(guest, left);
    }
  }

  /** Whether the peer is a member and this node is still being admitted. */
  #awaitsAdmission(peer: PeerId): boolean {
    const view = this.#deps.roster.view();
    const waits = view.standing(this.#options.self) === 'stranger' || !this.#deps.roster.ready();
    return waits && !this.#stopped && view.standing(peer) === 'member';
  }

  /** Compares rosters with a connected peer. Never throws. */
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

  /** Closes the oldest connection if a peer, or all strangers together, have too many. */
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

  // -- the exchange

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

  /** Answers an exchange that the peer began. */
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

  /** Logs each fork once, because every exchange finds it again. */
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

  // -- the decision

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

  /** Schedules the disconnection of a peer that is no member, or cancels it. */
  #scheduleExpiry(guest: Guest): void {
    guest.expiry?.();
    guest.expiry = undefined;
    const { roster, clock } = this.#deps;
    // By the roster, not `this.standing`: a joining node must not disconnect the members.
    const standing = roster.view().standing(guest.peer);
    // Measured from the first moment, or a peer could postpone it by repeated exchanges.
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
