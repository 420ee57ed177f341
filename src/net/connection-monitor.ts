/**
 * The connection monitor: pings connected members, measures round-trip times and disconnects
 * unresponsive peers. A killed process closes its sockets, but an unplugged host does not.
 *
 * It replaces libp2p's monitor, which opens a stream for each ping. Negotiating that stream and
 * updating the peer store would be most of an idle node's work. Here a ping is a small
 * best-effort message on the direct stream, the long-lived stream that carries all point-to-point
 * messages between two members. Any frame on that stream proves liveness, so hosts that exchange
 * other messages ping only to measure the round-trip time. On a quiet stream, the host with the
 * smaller peer ID pings.
 *
 * | Peer | Checked | Action |
 * | --- | --- | --- |
 * | sent a frame in the last two rounds | every `everyMs` | ping only if the round-trip time is stale or has jumped |
 * | has not | every `everyMs` | ping |
 * | has an outdated payload, and got no ping or pong in two rounds | every `everyMs` | ping |
 * | is silent, and has ignored two pings | after `deadMs` | disconnect |
 * | the same, but still sends block data | after `STUCK_STREAM_MS` | disconnect |
 * | is connected without a direct stream | after `noStreamMs` | disconnect |
 *
 * If this process itself was paused, the timeouts start over. While it is overloaded, they are
 * extended by its grace period (base/overload.ts), because reconnecting would add to the load.
 * @module
 */

import type { PeerId } from '../base/brands.ts';
import { coarseClock } from '../base/coarse-clock.ts';
import { BzzzError } from '../base/errors.ts';
import { graceMs } from '../base/overload.ts';
import type { Cancel } from '../base/ports.ts';
import { every } from '../base/task.ts';
import type { NetEnv } from './common/env.ts';
import type { DirectService } from './direct/direct.ts';

export interface ConnectionMonitorOptions {
  readonly everyMs: number;
  readonly deadMs: number;
  readonly noStreamMs: number;
  /** How often to remeasure the round-trip time. */
  readonly measureMs: number;
}

/** State that travels with every ping and pong. */
export interface Piggyback {
  /** The bytes to append, which may be empty. Returns the same array until they change. */
  payload(): Uint8Array;
  /** Handles a payload that is not empty. */
  receive(peer: PeerId, payload: Uint8Array): void;
}

export interface ConnectionMonitorDeps extends NetEnv {
  readonly piggyback?: Piggyback;
  readonly self: PeerId;
  readonly direct: Pick<
    DirectService,
    'note' | 'onNote' | 'connected' | 'onPeer' | 'lastFrameAt' | 'lastProgressAt'
  >;
  /** The members with a libp2p connection, with or without a direct stream. */
  readonly connectedMembers: () => readonly PeerId[];
  /** Aborts all connections to the peer. */
  readonly disconnect: (peer: PeerId, reason: BzzzError) => void;
}

/** The state of one connected peer. Times are monotonic, in ms. */
interface PeerState {
  /** When the stream opened or this process resumed. Silence counts from then at the earliest. */
  watchedSince: number;
  /** When data last arrived on a block stream. */
  blockDataAt?: number;
  /** When the last two pings were sent, newest first. */
  pingedAt: readonly number[];
  /** The send time of each unanswered ping, by sequence number. A slow link may have several. */
  readonly pending: Map<number, number>;
  /** Recent round-trip times in ms, newest first. */
  rtts: readonly number[];
  /** When the newest round-trip time was measured. */
  measuredAt: number;
  /** The payload of the last ping or pong to the peer, and when it was sent. */
  sent?: { readonly payload: Uint8Array | undefined; readonly at: number };
}

const TOPIC = 'pulse';
const PING = 0;
const PONG = 1;
const HEADER_BYTES = 5;
/** Block data excuses a silent direct stream for this long. Only reconnecting repairs a stuck one. */
const STUCK_STREAM_MS = 60_000;
const RTT_SAMPLES = 5;
/** A round-trip time this far above the minimum is measured again, in case the path has changed. */
const RTT_JUMP_MS = 100;
/**
 * The silence, in rounds, after which a host pings. The host with the smaller peer ID thus pings in
 * every second round, and the other only if those pings stop.
 */
const QUIET_ROUNDS = { smallerId: 1.25, largerId: 2.25 };

/**
 * Wire format: one byte for ping or pong, a 32-bit sequence number, and the optional payload. The
 * topic is `pulse`.
 */
export class ConnectionMonitor {
  readonly #options: ConnectionMonitorOptions;
  readonly #deps: ConnectionMonitorDeps;
  readonly #peers = new Map<PeerId, PeerState>();
  /** When each peer was first seen connected without a direct stream. */
  readonly #withoutStream = new Map<PeerId, number>();
  #seq = 0;
  #timer: Cancel | undefined;
  #unsubscribe: Cancel | undefined;
  #lastTick: number;

  constructor(options: ConnectionMonitorOptions, deps: ConnectionMonitorDeps) {
    this.#options = options;
    this.#deps = deps;
    this.#lastTick = deps.clock.now();
    deps.direct.onNote(TOPIC, (from, body) => this.#receive(from, body));
  }

  start(): void {
    const { direct, clock } = this.#deps;
    this.#unsubscribe = direct.onPeer((peer, live) => {
      this.#peers.delete(peer);
      if (live) this.#ping(peer, clock.now());
    });
    this.#lastTick = clock.now();
    this.#timer = every(coarseClock(clock), this.#options.everyMs, () => this.tick());
  }

  stop(): void {
    this.#timer?.();
    this.#unsubscribe?.();
  }

  /** The last round-trip time in ms, or null if none was measured. */
  rtt(peer: PeerId): number | null {
    return this.#peers.get(peer)?.rtts[0] ?? null;
  }

  /**
   * The minimum of the recent round-trip times in ms, or null if there are fewer than `samples`.
   * This filters out the late pongs of a busy or paused host.
   */
  minRttMs(peer: PeerId, samples = RTT_SAMPLES): number | null {
    const rtts = this.#peers.get(peer)?.rtts ?? [];
    return rtts.length < samples ? null : Math.min(...rtts);
  }

  /** Time since the peer's last frame in ms, or null if it has no stream. */
  silentMs(peer: PeerId): number | null {
    const state = this.#peers.get(peer);
    return state === undefined
      ? null
      : Math.max(0, this.#deps.clock.now() - this.#lastSeenAt(peer, state));
  }

  /** Counts data on a block stream as a sign of life, because pongs can wait behind it. */
  onBlockData(peer: PeerId): void {
    const state = this.#peers.get(peer);
    if (state !== undefined) state.blockDataAt = this.#deps.clock.now();
  }

  /** Runs one round: sends the pings that are due and disconnects silent peers. */
  tick(): void {
    const { direct, clock, connectedMembers } = this.#deps;
    const now = clock.now();
    // If this process was paused, peers only seem silent: their pongs are unread in the sockets.
    const paused = now - this.#lastTick > this.#options.deadMs;
    this.#lastTick = now;
    const live = new Set(direct.connected());
    for (const peer of live) {
      const state = this.#peers.get(peer);
      if (state !== undefined && paused) state.watchedSince = now;
      if (state !== undefined && this.#isDead(peer, state, now)) this.#disconnect(peer, state);
      else if (state === undefined || this.#isDue(peer, state, now)) this.#ping(peer, now);
    }
    for (const peer of this.#peers.keys()) if (!live.has(peer)) this.#peers.delete(peer);
    this.#disconnectStreamless(
      connectedMembers().filter((peer) => !live.has(peer)),
      now,
      paused,
    );
  }

  #disconnectStreamless(peers: readonly PeerId[], now: number, paused: boolean): void {
    const withoutStream = new Set(peers);
    for (const peer of this.#withoutStream.keys())
      if (!withoutStream.has(peer)) this.#withoutStream.delete(peer);
    for (const peer of withoutStream) {
      const since = paused ? now : (this.#withoutStream.get(peer) ?? now);
      this.#withoutStream.set(peer, since);
      if (now - since <= this.#options.noStreamMs + graceMs(this.#deps.clock)) continue;
      this.#withoutStream.delete(peer);
      this.#deps.disconnect(
        peer,
        new BzzzError('PEER_UNREACHABLE', `${peer} did not open a direct stream`),
      );
    }
  }

  #lastSeenAt(peer: PeerId, { watchedSince }: PeerState): number {
    return Math.max(watchedSince, this.#deps.direct.lastFrameAt(peer));
  }

  /** A stall of this process can use up the timeout before the peer has been pinged at all. */
  #isDead(peer: PeerId, state: PeerState, now: number): boolean {
    // Pongs wait behind a large frame. The pings continue, and show its sender that this host is up.
    const lastSeenAt = Math.max(
      this.#lastSeenAt(peer, state),
      this.#deps.direct.lastProgressAt(peer),
    );
    const [, secondLastPingAt = Number.NEGATIVE_INFINITY] = state.pingedAt;
    const deadMs = this.#options.deadMs + graceMs(this.#deps.clock);
    const isSending = state.blockDataAt !== undefined && now - state.blockDataAt <= deadMs;
    if (isSending && now - lastSeenAt <= STUCK_STREAM_MS) return false;
    return now - lastSeenAt > deadMs && secondLastPingAt >= lastSeenAt;
  }

  #disconnect(peer: PeerId, state: PeerState): void {
    const silentMs = Math.round(this.#deps.clock.now() - this.#lastSeenAt(peer, state));
    this.#peers.delete(peer);
    this.#deps.log.info({ peer, silentMs }, 'disconnecting unresponsive host');
    this.#deps.disconnect(peer, new BzzzError('PEER_UNREACHABLE', `${peer} is not responding`));
  }

  #isDue(peer: PeerId, state: PeerState, now: number): boolean {
    const { everyMs, measureMs } = this.#options;
    const rounds = this.#deps.self < peer ? QUIET_ROUNDS.smallerId : QUIET_ROUNDS.largerId;
    const isQuiet = now - this.#lastSeenAt(peer, state) > rounds * everyMs;
    if (isQuiet || isUnsettled(state.rtts) || now - state.measuredAt > measureMs) return true;
    // On a quiet stream, the next regular ping or pong delivers a new payload soon enough.
    const { payload, at = now } = state.sent ?? {};
    const isOverdue = now - at > QUIET_ROUNDS.largerId * everyMs;
    return isOverdue && payload !== this.#deps.piggyback?.payload();
  }

  #ping(peer: PeerId, now: number): void {
    const known = this.#peers.get(peer);
    const state: PeerState = known ?? {
      watchedSince: now,
      pingedAt: [],
      pending: new Map(),
      rtts: [],
      measuredAt: now,
    };
    this.#peers.set(peer, state);
    this.#seq = (this.#seq + 1) >>> 0;
    for (const [seq, at] of state.pending) {
      if (now - at > this.#options.deadMs) state.pending.delete(seq);
    }
    state.pending.set(this.#seq, now);
    state.pingedAt = [now, ...state.pingedAt].slice(0, 2);
    this.#send(peer, PING, this.#seq, now);
  }

  #send(peer: PeerId, kind: number, seq: number, now: number): void {
    const payload = this.#deps.piggyback?.payload();
    const state = this.#peers.get(peer);
    const isSent = this.#deps.direct.note(peer, TOPIC, frame(kind, seq, payload));
    if (isSent && state !== undefined) state.sent = { payload, at: now };
  }

  #receive(from: PeerId, body: Uint8Array): void {
    if (body.length < HEADER_BYTES) {
      throw new BzzzError(
        'BAD_MESSAGE',
        `${from} sent a ping of ${body.length} bytes, expected at least 5`,
      );
    }
    if (body.length > HEADER_BYTES)
      this.#deps.piggyback?.receive(from, body.subarray(HEADER_BYTES));
    const seq = Buffer.from(body).readUInt32BE(1);
    const state = this.#peers.get(from);
    const now = this.#deps.clock.now();
    if (body[0] === PING) this.#send(from, PONG, seq, now);
    else if (state !== undefined) recordPong(state, seq, now);
  }
}

/** Whether the samples are too few, or the newest contradicts their minimum. */
const isUnsettled = (rtts: readonly number[]): boolean =>
  rtts.length < RTT_SAMPLES || (rtts[0] ?? 0) - Math.min(...rtts) > RTT_JUMP_MS;

/** Records a round-trip time. Pongs arrive in order, so any earlier outstanding pings were lost. */
function recordPong(state: PeerState, seq: number, now: number): void {
  const sentAt = state.pending.get(seq);
  if (sentAt === undefined) return;
  for (const earlier of state.pending.keys()) {
    state.pending.delete(earlier);
    if (earlier === seq) break;
  }
  state.rtts = [now - sentAt, ...state.rtts].slice(0, RTT_SAMPLES);
  state.measuredAt = now;
}

function frame(kind: number, seq: number, payload: Uint8Array = new Uint8Array()): Uint8Array {
  const bytes = Buffer.alloc(HEADER_BYTES + payload.length);
  bytes.set(payload, HEADER_BYTES);
  bytes[0] = kind;
  bytes.writeUInt32BE(seq, 1);
  return new Uint8Array(bytes);
}
