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
 * | removed | identify, roster exchange | for `REMOVED_MS`, to learn of its removal |
 * | old release (version-check.ts) | identify | for up to 30 s |
 * | has a recovery that this host has not accepted | identify, roster exchange | until the exchange shows it |
 *
 * A restored copy of a member has the member's identity, so the last rule applies per connection.
 * None carries messages before an exchange on it has *cleared* it. A copy therefore neither displaces the
 * original nor passes on any state.
 *
 * The status value for a non-member is `stranger`, which is its wire name.
 * @module
 */

import type { Connection, Stream } from '@libp2p/interface';
import { peerIdFromString } from '@libp2p/peer-id';
import { BoundedMap } from '../../base/bounded-map.ts';
import type { PeerId } from '../../base/brands.ts';
import { BzzzError, toBzzzError } from '../../base/errors.ts';
import { NOTHING_LOST } from '../../base/hints.ts';
import { LIMITS } from '../../base/limits.ts';
import { graceMs } from '../../base/overload.ts';
import type { Cancel } from '../../base/ports.ts';
import { Timer } from '../../base/task.ts';
import { RefusedRecovery } from '../../roster/recovery-rules.ts';
import type { MemberStatus, RosterView } from '../../roster/types.ts';
import { batchingMs } from '../common/batching.ts';
import { idOf, openConnections, type ProtocolHost } from '../common/connections.ts';
import type { NetEnv } from '../common/env.ts';
import { frameStream } from '../wire/frames.ts';
import { ConnectionLimit, hostOf } from './connection-limit.ts';
import type { MemberGate } from './gate.ts';
import type { MembershipCheck, RosterPort } from './ports.ts';
import type { VersionCheck } from './version-check.ts';

export interface AdmissionOptions {
  readonly self: PeerId;
  /** The protocol id of the roster exchange. */
  readonly protocol: string;
  /** How long a non-member may stay connected, counted from its first connection. */
  readonly nonMemberMs?: number;
  /** The most inbound connections from all non-members together. */
  readonly maxNonMembers?: number;
}

export interface AdmissionDeps extends NetEnv {
  readonly host: ProtocolHost;
  readonly gate: MemberGate;
  readonly roster: RosterPort;
  readonly versions: Pick<VersionCheck, 'check'>;
  /** Called when a second machine, at the other end of `connection`, has used an identity. */
  readonly onCopy: (identity: PeerId, connection: Connection) => void;
}

/** The state of a connected peer. Times are monotonic, in ms. */
interface PeerState {
  readonly peer: PeerId;
  /** Whether the peer has passed the version check. */
  isSupported: boolean;
  /** The version check of the peer's newest connection. */
  checked: Promise<void> | undefined;
  /** The number of roster exchanges in progress, started by either side. */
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
  /** Callbacks that wake the inbound streams waiting to learn whether the peer is a member. */
  readonly waiting: Set<() => void>;
}

/** How long a removed peer may stay connected. A removal must take effect within 2 s. */
const REMOVED_MS = 1_000;
/** Timeout for one roster exchange. */
const EXCHANGE_MS = 5_000;
/** How long a stream may wait for the decision about its peer. */
const SETTLE_MS = 3_000;
/** Roster changes within this window are pushed in one exchange. */
const PUSH_MS = 20;
/** A new stream from a non-member triggers a roster exchange, unless one ended this recently. */
const FRESH_MS = 1_000;
/**
 * The side that dialled starts the exchange. If it has not done so after this long, the side that
 * accepted the connection starts it. An exchange without a result is repeated at this interval.
 */
const DIALLER_MS = 2_000;

/** Connection limit per peer. A well-behaved peer needs at most two. */
const MAX_CONNECTIONS_PER_PEER = 8;

/**
 * The members to which a voter pushes in a large cluster: the other voters, and its share of the
 * rest. Every member is thus compared with a voter, which reveals a fork.
 */
function shareOf(voter: PeerId, { members, voters }: RosterView): readonly PeerId[] {
  const rest = [...members.keys()].filter((peer) => !voters.includes(peer));
  const share = rest.filter((_, index) => voters[index % voters.length] === voter);
  return [...voters.filter((peer) => peer !== voter), ...share];
}

function close(connection: Connection): void {
  connection
    .close({ signal: AbortSignal.timeout(250) })
    .catch((error: unknown) => connection.abort(toBzzzError(error)));
}

/** Whether an exchange failed before it could compare the rosters. CONFLICT is a full write queue. */
function isInconclusive(thrown: unknown): boolean {
  // Every release serves the exchange. A peer that does not could equally lie about its roster.
  if (thrown instanceof Error && thrown.name === 'UnsupportedProtocolError') return false;
  const { code } = toBzzzError(thrown, 'PEER_UNREACHABLE');
  return ['PEER_UNREACHABLE', 'TIMEOUT', 'CONFLICT', 'INTERRUPTED'].includes(code);
}

export class Admission implements MembershipCheck {
  readonly #options: Required<AdmissionOptions>;
  readonly #deps: AdmissionDeps;
  readonly #peers = new Map<PeerId, PeerState>();
  /** Inbound connections from non-members. Outbound connections are not limited. */
  readonly #nonMembers: ConnectionLimit<Connection>;
  /**
   * The last roster fork (two rosters with conflicting histories) that was logged for each peer.
   */
  readonly #forks = new BoundedMap<PeerId, string>(LIMITS.rosterMembers);
  /** The connections on which one side has refused the other's roster. */
  readonly #refused = new WeakSet<Connection>();
  /** The connections on which an exchange has been attempted. */
  readonly #tried = new WeakSet<Connection>();
  readonly #onOpen = (event: CustomEvent<Connection>): void => this.#opened(event.detail);
  readonly #onClose = (event: CustomEvent<Connection>): void => this.#closed(event.detail);
  #unsubscribe: (() => void) | undefined;
  readonly #push: Timer;
  #pushAt = 0;
  #isPushToAll = false;
  /** The members before the latest roster change. */
  #members: readonly PeerId[] = [];
  #stopped = false;

  constructor(options: AdmissionOptions, deps: AdmissionDeps) {
    this.#options = {
      nonMemberMs: LIMITS.nonMemberMs,
      maxNonMembers: LIMITS.nonMembers,

      ...options,
    };
    this.#deps = deps;
    this.#push = new Timer(deps.clock);
    this.#nonMembers = new ConnectionLimit(this.#options.maxNonMembers);
  }

  async start(): Promise<void> {
    const { host, roster, versions } = this.#deps;
    const serve = async (stream: Stream, connection: Connection): Promise<void> => {
      const state = this.#stateOf(idOf(connection.remotePeer));
      if ((await versions.check(connection)) === 'accepted')
        await this.#track(
          state,
          this.#runExchange(state, connection, async () => stream),
        );
      else stream.abort(new BzzzError('NOT_SUPPORTED', `${state.peer} failed the version check`));
    };
    await host.handle(this.#options.protocol, serve, {
      maxInboundStreams: 4,
      maxOutboundStreams: 4,
    });
    host.addEventListener('connection:open', this.#onOpen);
    host.addEventListener('connection:close', this.#onClose);
    this.#members = [...roster.view().members.keys()];
    this.#unsubscribe = roster.onChange(() => this.#changed());
  }

  async stop(): Promise<void> {
    this.#stopped = true;
    const { host } = this.#deps;
    this.#unsubscribe?.();
    this.#push.clear();
    host.removeEventListener('connection:open', this.#onOpen);
    host.removeEventListener('connection:close', this.#onClose);
    for (const state of this.#peers.values()) this.#forget(state);
    await host.unhandle(this.#options.protocol);
  }

  status(peer: PeerId): MemberStatus {
    const { roster } = this.#deps;
    const view = roster.view();
    const status = view.statusOf(peer);
    if (status !== 'member') return status;
    if (this.#peers.get(peer)?.isSupported === false) return 'stranger';
    const isSelfMember = roster.ready() && view.statusOf(this.#options.self) === 'member';
    return isSelfMember ? 'member' : 'stranger';
  }

  async settledStatus(connection: Connection): Promise<MemberStatus> {
    const { clock, gate } = this.#deps;
    const peer = idOf(connection.remotePeer);
    await this.#peers.get(peer)?.checked;
    const deadline = clock.now() + SETTLE_MS;
    for (;;) {
      const isOpen = connection.status === 'open';
      const isCleared = isOpen && gate.isCleared(connection);
      const status = isCleared ? this.status(peer) : 'stranger';
      const state = this.#peers.get(peer);
      const left = deadline - clock.now();
      if (status === 'member' || state?.isSupported !== true || !isOpen || left <= 0) return status;
      // Start an exchange, unless this node is still joining. A joining node waits instead, because
      // a member's streams may arrive before the roster entry that admits this node.
      if (state.running === 0 && !this.#awaitsAdmission(peer)) {
        const recent = state.last !== undefined && clock.now() - state.last < FRESH_MS;
        if ((recent && this.#tried.has(connection)) || this.#stopped) return status;
        void this.exchange(peer);
      }
      await this.#waitForChange(state, left);
    }
  }

  /** Whether the peer is a member while this node's own admission is still in progress. */
  #awaitsAdmission(peer: PeerId): boolean {
    const view = this.#deps.roster.view();
    const waits = view.statusOf(this.#options.self) === 'stranger' || !this.#deps.roster.ready();
    return waits && !this.#stopped && view.statusOf(peer) === 'member';
  }

  /** Syncs rosters with a connected peer. Never throws. */
  async exchange(peer: PeerId): Promise<void> {
    const state = this.#peers.get(peer);
    if (state === undefined || this.#stopped) return;
    if (state.own !== undefined) {
      state.again = true;
      return state.own;
    }
    const { host, gate } = this.#deps;
    const open = openConnections(host, peer);
    const inUse = open.find((connection) => gate.isCleared(connection));
    const chosen = open.filter((connection) => connection === inUse || !gate.isCleared(connection));
    state.own = Promise.all(chosen.map((one) => this.#startExchange(state, one))).then(() => {
      state.own = undefined;
      if (!state.again) return;
      state.again = false;
      void this.exchange(peer);
    });
    return state.own;
  }

  /** Whether a connection was closed, or may be closed, because of a recovery or a fork. */
  wasRefused(connection: Connection): boolean {
    return this.#refused.has(connection);
  }

  /** Closes every connection to a peer. */
  disconnect(peer: PeerId, reason: string): void {
    const connections = this.#deps.host.getConnections(peerIdFromString(peer));
    if (connections.length === 0) return;
    this.#deps.log.info({ peer, reason }, 'disconnected host');
    for (const connection of connections) close(connection);
  }

  // -- connections

  #opened(connection: Connection): void {
    const state = this.#stateOf(idOf(connection.remotePeer));
    state.checked = this.#checkVersion(state, connection);
    this.#scheduleExpiry(state);
    this.#enforceLimits(connection, state.peer);
    if (connection.direction === 'outbound') void this.exchange(state.peer);
    this.#exchangeUntilCleared(state, connection);
  }

  #exchangeUntilCleared(state: PeerState, connection: Connection): void {
    const { clock, gate } = this.#deps;
    clock.after(DIALLER_MS, () => {
      if (this.#stopped || connection.status !== 'open' || gate.isCleared(connection)) return;
      if (state.running === 0) void this.exchange(state.peer);
      this.#exchangeUntilCleared(state, connection);
    });
  }

  async #checkVersion(state: PeerState, connection: Connection): Promise<void> {
    const verdict = await this.#deps.versions.check(connection);
    if (verdict === 'closed') return;
    state.isSupported = verdict === 'accepted';
    this.#decide(state);
  }

  /** Evicts the oldest connection if this peer, or all non-members together, exceed their limit. */
  #enforceLimits(connection: Connection, peer: PeerId): void {
    const { host, log, roster } = this.#deps;
    const others = host
      .getConnections(connection.remotePeer)
      .filter(({ id, status }) => id !== connection.id && status === 'open');
    if (others.length >= MAX_CONNECTIONS_PER_PEER) {
      others[0]?.abort(
        new BzzzError(
          'TOO_LARGE',
          `${peer} has more than ${MAX_CONNECTIONS_PER_PEER} connections to this host`,
          {
            hint: NOTHING_LOST,
          },
        ),
      );
    }
    if (connection.direction === 'outbound' || roster.view().statusOf(peer) === 'member') return;
    const oldest = this.#nonMembers.add(connection, hostOf(connection));
    if (oldest === undefined) return;
    log.debug(
      { peer: idOf(oldest.remotePeer) },
      'closing the oldest non-member connection to accept a new connection',
    );
    oldest.abort(new BzzzError('BUSY', 'too many connections from non-members'));
  }

  #closed(connection: Connection): void {
    this.#nonMembers.remove(connection);
    const remaining = this.#deps.host
      .getConnections(connection.remotePeer)
      .filter((c) => c.id !== connection.id && c.status === 'open');
    this.#deps.gate.closed(connection, remaining);
    const state = this.#peers.get(idOf(connection.remotePeer));
    if (remaining.length === 0 && state !== undefined) this.#forget(state);
  }

  #stateOf(peer: PeerId): PeerState {
    const existing = this.#peers.get(peer);
    if (existing !== undefined) return existing;
    const state: PeerState = {
      peer,
      isSupported: false,
      checked: undefined,
      running: 0,
      own: undefined,
      again: false,
      last: undefined,
      arrived: this.#deps.clock.now(),
      removed: undefined,
      expiry: undefined,
      waiting: new Set(),
    };
    this.#peers.set(peer, state);
    return state;
  }

  #forget(state: PeerState): void {
    state.expiry?.();
    this.#peers.delete(state.peer);
    this.#wake(state);
  }

  // -- roster exchange

  /** @returns whether the rosters are now equal. */
  #startExchange(state: PeerState, connection: Connection): Promise<boolean> {
    const { versions, clock } = this.#deps;
    const open = (): Promise<Stream> => {
      const signal = AbortSignal.timeout(EXCHANGE_MS + graceMs(clock));
      return connection.newStream(this.#options.protocol, { signal });
    };
    const run = async (): Promise<boolean> =>
      (await versions.check(connection)) === 'accepted' &&
      this.#runExchange(state, connection, open);
    this.#tried.add(connection);
    return this.#track(state, run());
  }

  async #track(state: PeerState, exchange: Promise<boolean>): Promise<boolean> {
    state.running++;
    try {
      return await exchange;
    } finally {
      state.running--;
      this.#ended(state);
    }
  }

  /** Runs either side of an exchange, and decides on the connection. Never rejects. */
  async #runExchange(
    state: PeerState,
    connection: Connection,
    open: () => Promise<Stream>,
  ): Promise<boolean> {
    const timeoutMs = EXCHANGE_MS + graceMs(this.#deps.clock);
    let frames: ReturnType<typeof frameStream> | undefined;
    try {
      frames = frameStream(await open(), { maxBytes: LIMITS.rosterFrameBytes, stepMs: timeoutMs });
      await this.#deps.roster.exchange(frames, state.peer, timeoutMs);
      this.#refused.delete(connection);
      this.#clear(state, connection);
      await frames.close();
      return true;
    } catch (thrown) {
      frames?.abort(toBzzzError(thrown));
      if (thrown instanceof RefusedRecovery) this.#refuse(state, connection, thrown);
      else this.#failed(state, connection, thrown);
      return false;
    }
  }

  #clear(state: PeerState, connection: Connection): void {
    const { gate } = this.#deps;
    if (connection.status !== 'open' || gate.isCleared(connection)) return;
    gate.connected(connection);
    this.#wake(state);
  }

  #refuse(state: PeerState, connection: Connection, refusal: RefusedRecovery): void {
    const { host, log, onCopy } = this.#deps;
    const { peer } = state;
    if (connection.status !== 'open') return;
    log.debug({ peer, code: refusal.code }, 'disconnected host because of its roster recovery');
    this.#refused.add(connection);
    close(connection);
    if (refusal.usesOwnIdentity) onCopy(this.#options.self, connection);
    // Another connection leads to the same process, which is then refused too, or to a second one.
    for (const other of openConnections(host, peer).filter((one) => one !== connection)) {
      void this.#startExchange(state, other).then((isEqual) => {
        // The owner may have accepted the recovery in the meantime.
        const { recoveries } = this.#deps.roster.view();
        if (isEqual && !recoveries.includes(refusal.entry.body.epoch)) onCopy(peer, connection);
      });
    }
  }

  #failed(state: PeerState, connection: Connection, thrown: unknown): void {
    const { code, message, hint, details } = toBzzzError(thrown, 'PEER_UNREACHABLE');
    const fields = { peer: state.peer, code, message, details };
    const isUnconfirmed = details.refusal === 'RECOVERY_UNCONFIRMED';
    if (isUnconfirmed || code === 'ROSTER_FORK') this.#refused.add(connection);
    if (!isInconclusive(thrown)) this.#clear(state, connection);
    if (code === 'ROSTER_FORK') this.#forked(state.peer, message, hint, fields);
    else if (code === 'BAD_MESSAGE' && !isUnconfirmed)
      this.#deps.log.warn(
        fields,
        'received an invalid roster exchange message from host; retrying',
      );
    else this.#deps.log.debug(fields, 'roster exchange failed');
  }

  /** Logs each fork only once, although every exchange rediscovers it. */
  #forked(peer: PeerId, message: string, hint: string, fields: object): void {
    if (this.#forks.get(peer) === message) return;
    this.#forks.set(peer, message);
    this.#deps.log.error(
      { ...fields, hint },
      "this host's roster conflicts with the roster of another host",
    );
  }

  #ended(state: PeerState): void {
    state.last = this.#deps.clock.now();
    this.#decide(state);
    this.#wake(state);
  }

  // -- membership decision

  #changed(): void {
    for (const state of [...this.#peers.values()]) {
      this.#decide(state);
      if (this.#deps.roster.view().statusOf(state.peer) === 'removed') {
        void this.exchange(state.peer);
      }
    }
    this.#schedulePush();
  }

  /**
   * Every host pushes a removal or a recovery at once. In a large cluster, only the voters push other changes, in
   * batches. The leader sends its entries to all members anyway, and a host that still misses one
   * fetches it when a member reports a later epoch.
   */
  #schedulePush(): void {
    const { members, voters, recoveries, epoch } = this.#deps.roster.view();
    const isRemoval = this.#members.some((peer) => !members.has(peer));
    this.#members = [...members.keys()];
    const delayMs = isRemoval || recoveries.at(-1) === epoch ? 0 : batchingMs(members.size);
    if (delayMs > 0 && !voters.includes(this.#options.self)) return;
    this.#isPushToAll ||= delayMs === 0;
    const dueAt = this.#deps.clock.now() + PUSH_MS + delayMs;
    if (this.#push.isPending && this.#pushAt <= dueAt) return;
    this.#pushAt = dueAt;
    this.#push.set(PUSH_MS + delayMs, () => {
      const view = this.#deps.roster.view();
      const targets = this.#isPushToAll ? view.members.keys() : shareOf(this.#options.self, view);
      this.#isPushToAll = false;
      for (const peer of targets) void this.exchange(peer);
    });
  }

  #decide(state: PeerState): void {
    if (this.#peers.get(state.peer) !== state) return;
    this.#deps.gate.membershipChanged(state.peer);
    if (this.#deps.roster.view().statusOf(state.peer) === 'member') {
      for (const connection of this.#deps.host.getConnections(peerIdFromString(state.peer))) {
        this.#nonMembers.remove(connection);
      }
    }
    this.#scheduleExpiry(state);
    this.#wake(state);
  }

  /** Schedules a non-member's disconnect, or cancels it if the peer has become a member. */
  #scheduleExpiry(state: PeerState): void {
    state.expiry?.();
    state.expiry = undefined;
    const { roster, clock } = this.#deps;
    // Do not use `this.status`, which reports every peer as a non-member while this node is still
    // joining. The node would then disconnect the members.
    const status = roster.view().statusOf(state.peer);
    // Keep the first timestamp, or a peer could postpone the disconnect by repeating exchanges.
    state.removed = status === 'removed' ? (state.removed ?? clock.now()) : undefined;
    if (status === 'member' || !roster.ready()) return;
    const { nonMemberMs } = this.#options;
    const end =
      state.removed === undefined ? state.arrived + nonMemberMs : state.removed + REMOVED_MS;
    const left = Math.max(0, end - clock.now());
    state.expiry = clock.after(left, () => this.disconnect(state.peer, status));
  }

  #waitForChange(state: PeerState, ms: number): Promise<void> {
    return new Promise((resolve) => {
      const end = (): void => {
        cancel();
        state.waiting.delete(end);
        resolve();
      };
      const cancel = this.#deps.clock.after(ms, end);
      state.waiting.add(end);
    });
  }

  #wake(state: PeerState): void {
    for (const end of [...state.waiting]) end();
  }
}
