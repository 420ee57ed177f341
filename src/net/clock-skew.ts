/**
 * Clock skew detection. Members send each other their wall-clock time once a minute, and a clock
 * far from the majority's is reported as wrong.
 *
 * Safety never depends on clocks, but a wrong clock is still harmful. Invitations to join expire
 * early, operators' approvals of key changes are rejected, and records and events get wrong
 * timestamps.
 * @module
 */

import type { PeerId } from '../base/brands.ts';
import { coarseClock } from '../base/coarse-clock.ts';
import { BzzzError } from '../base/errors.ts';
import type { Cancel, Direct } from '../base/ports.ts';
import { every } from '../base/task.ts';
import type { NetEnv } from './common/env.ts';

/**
 * A clock further than this from the majority's is wrong. The value lies between the supported skew
 * (ten minutes) and the default lifetime of an invitation (one hour).
 */
const TOLERANCE_MS = 15 * 60_000;
const INTERVAL_MS = 60_000;
/** Two consecutive samples that are this close confirm each other. */
const JITTER_MS = 1_000;
const TOPIC = 'clock';
const BYTES = 8;

/**
 * The majority's time, as an offset in ms from this host's clock. This is the median offset,
 * provided that more than half of the clocks are within the tolerance of it. Pure.
 * @param offsets how far each clock is ahead of this host's, in ms, including 0 for this host.
 * @returns undefined if there is no majority, for example with two clocks that disagree.
 */
export function majorityOffset(
  offsets: readonly number[],
  toleranceMs = TOLERANCE_MS,
): number | undefined {
  const sorted = offsets.toSorted((a, b) => a - b);
  const median = sorted[sorted.length >> 1] ?? 0;
  const agreeing = sorted.filter((offset) => Math.abs(offset - median) <= toleranceMs);
  return 2 * agreeing.length > sorted.length ? median : undefined;
}

/** A clock's distance from the majority's time, or 0 if it is within the tolerance. */
function errorOf(offset: number, majority: number | undefined): number {
  const error = majority === undefined ? 0 : offset - majority;
  return Math.abs(error) > TOLERANCE_MS ? error : 0;
}

/** A member's wall clock minus this host's monotonic clock. */
interface Reading {
  readonly estimate: number;
  readonly lastSample: number;
}

/**
 * Clock filter. A delayed message makes its sender's clock look behind, but never ahead. A sample
 * below the estimate therefore counts only if the previous sample confirms it, or if no connection
 * would have survived such a delay.
 */
function withSample(before: Reading | undefined, sample: number): Reading {
  const { estimate = sample, lastSample = sample } = before ?? {};
  const mayBeDelayed = sample < estimate && estimate - sample < TOLERANCE_MS;
  const isConfirmed = Math.abs(sample - lastSample) <= JITTER_MS;
  return { estimate: mayBeDelayed && !isConfirmed ? estimate : sample, lastSample: sample };
}

export interface ClockSkewDeps extends NetEnv {
  readonly direct: Pick<Direct, 'note' | 'onNote' | 'connected' | 'onPeer'>;
}

/** Tracks the clock offsets of connected members. */
export class ClockSkew {
  readonly #deps: ClockSkewDeps;
  /** Because the reference is monotonic, correcting this host's wall clock takes effect immediately. */
  readonly #reported = new Map<PeerId, Reading>();
  /** The last estimate of each member's clock, which outlasts its connection. */
  readonly #lastEstimates = new Map<PeerId, number>();
  #cleanups: readonly Cancel[] = [];

  constructor(deps: ClockSkewDeps) {
    this.#deps = deps;
    deps.direct.onNote(TOPIC, (from, body) => this.#receive(from, body));
  }

  start(): void {
    const { direct, clock } = this.#deps;
    const broadcast = (): void => this.#send(direct.connected());
    this.#cleanups = [
      direct.onPeer((peer, live) => (live ? this.#send([peer]) : this.#reported.delete(peer))),
      every(coarseClock(clock), INTERVAL_MS, broadcast),
    ];
    broadcast();
  }

  stop(): void {
    for (const cleanup of this.#cleanups) cleanup();
  }

  /**
   * How far this host's clock is ahead of the majority's, in ms. Returns 0 if it is within the
   * tolerance or there is no majority.
   */
  ownErrorMs(): number {
    return errorOf(0, majorityOffset([0, ...this.offsetsMs().values()]));
  }

  /**
   * A Unix time in ms for a timestamp that must not be in the future. It is this host's time, unless
   * that is ahead of the lower median of the clocks, including those of members that have
   * disconnected. A minority of the clocks cannot move the median beyond the others.
   */
  cautiousWallMs(): number {
    const { clock } = this.#deps;
    const [own, now] = [clock.wallMs(), clock.now()];
    const others = [...this.#lastEstimates.values()].map((estimate) => estimate + now);
    const median = [own, ...others].sort((a, b) => a - b)[others.length >> 1] ?? own;
    return own - median > JITTER_MS ? Math.max(0, Math.floor(median)) : own;
  }

  /** Like {@link ownErrorMs}, for each member that has reported its time. */
  errorsMs(): ReadonlyMap<PeerId, number> {
    const offsets = this.offsetsMs();
    const majority = majorityOffset([0, ...offsets.values()]);
    return new Map([...offsets].map(([peer, offset]) => [peer, errorOf(offset, majority)]));
  }

  /**
   * If there is no majority among the clocks, returns the offsets of those far from this host's.
   * Otherwise returns an empty map, because the majority shows which clocks are wrong.
   */
  disputed(): ReadonlyMap<PeerId, number> {
    const offsets = this.offsetsMs();
    if (majorityOffset([0, ...offsets.values()]) !== undefined) return new Map();
    return new Map([...offsets].filter(([, offset]) => Math.abs(offset) > TOLERANCE_MS));
  }

  /** How far each member's clock is ahead of this host's, in ms. */
  offsetsMs(): ReadonlyMap<PeerId, number> {
    const { clock } = this.#deps;
    const own = clock.wallMs() - clock.now();
    return new Map([...this.#reported].map(([peer, { estimate }]) => [peer, estimate - own]));
  }

  #send(peers: readonly PeerId[]): void {
    const { direct, clock } = this.#deps;
    const body = Buffer.alloc(BYTES);
    body.writeDoubleBE(clock.wallMs());
    for (const peer of peers) direct.note(peer, TOPIC, new Uint8Array(body));
  }

  #receive(from: PeerId, body: Uint8Array): void {
    const wallMs = body.length === BYTES ? Buffer.from(body).readDoubleBE() : Number.NaN;
    if (!Number.isFinite(wallMs)) {
      throw new BzzzError('BAD_MESSAGE', `${from} sent an invalid timestamp`);
    }
    const reading = withSample(this.#reported.get(from), wallMs - this.#deps.clock.now());
    this.#reported.set(from, reading);
    this.#lastEstimates.set(from, reading.estimate);
  }
}
