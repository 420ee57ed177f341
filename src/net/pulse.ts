/**
 * The connection monitor: pings connected members, measures round-trip times and disconnects
 * unresponsive peers. A killed process closes its sockets, but an unplugged host does not.
 *
 * It replaces libp2p's monitor, which opens a stream for each ping. The negotiation and peer store
 * write for that stream would be most of an idle node's work. Here a ping is a five-byte
 * best-effort message on the existing direct stream. A received ping also proves liveness, so
 * usually only one of two hosts pings.
 *
 * | Peer | Checked | Action |
 * | --- | --- | --- |
 * | has just sent a ping or pong | every `everyMs` | ping only if the round-trip time is stale |
 * | has not | every `everyMs` | ping |
 * | is silent | after `deadMs` | disconnect |
 * | is connected without a direct stream | after `noStreamMs` | disconnect |
 *
 * If this process itself was paused, the timeouts start over.
 * @module
 */
import type { PeerId } from '../base/brands.ts';
import { BzzzError } from '../base/errors.ts';
import type { Cancel, Clock, Direct, Logger } from '../base/ports.ts';

export interface PulseOptions {
  readonly everyMs: number;
  readonly deadMs: number;
  readonly mutedMs: number;
  /** How often to remeasure the round-trip time. */
  readonly measureMs: number;
}

export interface PulseDeps {
  readonly direct: Pick<Direct, 'note' | 'onNote' | 'connected' | 'onPeer'>;
  readonly clock: Clock;
  readonly log: Logger;
  /** The members with a libp2p connection, with or without a direct stream. */
  readonly linked: () => readonly PeerId[];
  /** Aborts all connections to the peer. */
  readonly cut: (peer: PeerId, reason: BzzzError) => void;
}

/** The state of one connected peer. Times are monotonic, in ms. */
interface Beat {
  /** When the last ping or pong arrived, or else when the stream opened. */
  heardAt: number;
  /** The send time of each outstanding ping. A slow link may have several. */
  readonly asked: Map<number, number>;
  /** Recent round-trip times in ms, newest first. */
  rtts: readonly number[];
  /** When the newest one was measured. */
  measuredAt: number;
}

const TOPIC = 'pulse';
const ASK = 0;
const ANSWER = 1;
const RTTS = 5;

/** Wire format: one byte for ping or pong, then a 32-bit sequence number. The topic is `pulse`. */
export class Pulse {
  readonly #options: PulseOptions;
  readonly #deps: PulseDeps;
  readonly #beats = new Map<PeerId, Beat>();
  /** When each peer was first seen connected without a direct stream. */
  readonly #muted = new Map<PeerId, number>();
  #seq = 0;
  #timer: Cancel | undefined;
  #unsubscribe: Cancel | undefined;
  #lastTick: number;

  constructor(options: PulseOptions, deps: PulseDeps) {
    this.#options = options;
    this.#deps = deps;
    this.#lastTick = deps.clock.now();
    deps.direct.onNote(TOPIC, (from, body) => this.#note(from, body));
  }

  start(): void {
    const { direct, clock } = this.#deps;
    this.#unsubscribe = direct.onPeer((peer, live) => {
      this.#beats.delete(peer);
      if (live) this.#ask(peer, clock.now());
    });
    this.#lastTick = clock.now();
    this.#schedule();
  }

  stop(): void {
    this.#timer?.();
    this.#unsubscribe?.();
  }

  /** The last round-trip time in ms, or null if none was measured. */
  rtt(peer: PeerId): number | null {
    return this.#beats.get(peer)?.rtts[0] ?? null;
  }

  /**
   * The minimum of the last five round-trip times, in ms. This filters out delays on busy hosts.
   */
  lineMs(peer: PeerId): number | null {
    const rtts = this.#beats.get(peer)?.rtts ?? [];
    return rtts.length < RTTS ? null : Math.min(...rtts);
  }

  /** Time since the peer's last ping or pong in ms, or null if it has no stream. */
  silentMs(peer: PeerId): number | null {
    const beat = this.#beats.get(peer);
    return beat === undefined ? null : Math.max(0, this.#deps.clock.now() - beat.heardAt);
  }

  /** Runs one round: sends the pings that are due and disconnects silent peers. */
  tick(): void {
    const { direct, clock, linked } = this.#deps;
    const now = clock.now();
    // If this process was paused, the peers were not silent: their pongs are waiting in the
    // sockets.
    const paused = now - this.#lastTick > this.#options.deadMs;
    this.#lastTick = now;
    const live = new Set(direct.connected());
    for (const peer of live) {
      const beat = this.#beats.get(peer);
      if (beat !== undefined && paused) beat.heardAt = now;
      if (beat !== undefined && now - beat.heardAt > this.#options.deadMs) this.#cut(peer, beat);
      else if (beat === undefined || this.#isDue(beat, now)) this.#ask(peer, now);
    }
    for (const peer of this.#beats.keys()) if (!live.has(peer)) this.#beats.delete(peer);
    this.#cutMuted(
      linked().filter((peer) => !live.has(peer)),
      now,
      paused,
    );
  }

  #cutMuted(peers: readonly PeerId[], now: number, paused: boolean): void {
    const muted = new Set(peers);
    for (const peer of this.#muted.keys()) if (!muted.has(peer)) this.#muted.delete(peer);
    for (const peer of muted) {
      const since = paused ? now : (this.#muted.get(peer) ?? now);
      this.#muted.set(peer, since);
      if (now - since <= this.#options.mutedMs) continue;
      this.#muted.delete(peer);
      this.#deps.cut(peer, new BzzzError('PEER_UNREACHABLE', `${peer} opens no direct stream`));
    }
  }

  #cut(peer: PeerId, { heardAt }: Beat): void {
    const silentMs = Math.round(this.#deps.clock.now() - heardAt);
    this.#beats.delete(peer);
    this.#deps.log.info({ peer, silentMs }, 'a silent peer is given up');
    this.#deps.cut(peer, new BzzzError('PEER_UNREACHABLE', `${peer} is silent`));
  }

  #isDue({ heardAt, rtts, measuredAt }: Beat, now: number): boolean {
    const { everyMs, measureMs } = this.#options;
    return now - heardAt > everyMs / 2 || rtts.length < RTTS || now - measuredAt > measureMs;
  }

  #ask(peer: PeerId, now: number): void {
    const known = this.#beats.get(peer);
    const beat = known ?? { heardAt: now, asked: new Map(), rtts: [], measuredAt: now };
    this.#beats.set(peer, beat);
    this.#seq = (this.#seq + 1) >>> 0;
    for (const [seq, at] of beat.asked) {
      if (now - at > this.#options.deadMs) beat.asked.delete(seq);
    }
    beat.asked.set(this.#seq, now);
    this.#deps.direct.note(peer, TOPIC, frame(ASK, this.#seq));
  }

  #note(from: PeerId, body: Uint8Array): void {
    if (body.length !== 5) {
      throw new BzzzError('BAD_MESSAGE', `${from} sent a ping of ${body.length} bytes, not 5`);
    }
    const seq = Buffer.from(body).readUInt32BE(1);
    const beat = this.#beats.get(from);
    const now = this.#deps.clock.now();
    if (beat !== undefined) beat.heardAt = now;
    if (body[0] === ASK) this.#deps.direct.note(from, TOPIC, frame(ANSWER, seq));
    else if (beat !== undefined) answered(beat, seq, now);
  }

  #schedule(): void {
    this.#timer = this.#deps.clock.after(this.#options.everyMs, () => {
      this.tick();
      this.#schedule();
    });
  }
}

/** Records a round-trip time. Pongs arrive in order, so any earlier outstanding pings were lost. */
function answered(beat: Beat, seq: number, now: number): void {
  const askedAt = beat.asked.get(seq);
  if (askedAt === undefined) return;
  for (const earlier of beat.asked.keys()) {
    beat.asked.delete(earlier);
    if (earlier === seq) break;
  }
  beat.rtts = [now - askedAt, ...beat.rtts].slice(0, RTTS);
  beat.measuredAt = now;
}

function frame(kind: number, seq: number): Uint8Array {
  const bytes = Buffer.alloc(5);
  bytes[0] = kind;
  bytes.writeUInt32BE(seq, 1);
  return new Uint8Array(bytes);
}
