/**
 * Compares this host's wall clock with those of the other members. Each tells the others its time
 * now and then; hosts of 0.1.0 tell nothing and ignore it.
 *
 * No safety rests on a clock. But a wrong one lets invitations run out at once, has consents to
 * changes of keys refused, and gives records and events wrong times.
 * @module
 */
import type { PeerId } from '../base/brands.ts';
import { BzzzError } from '../base/errors.ts';
import type { Cancel, Clock, Direct } from '../base/ports.ts';

/** Clocks may be ten minutes apart; an invitation is valid for an hour by default. */
const TOLERANCE_MS = 15 * 60_000;
const EVERY_MS = 60_000;
const TOPIC = 'clock';
const BYTES = 8;

/**
 * The time on which most clocks agree, as the number of ms by which it is ahead of this host's.
 *
 * | clocks                                                   | result                   |
 * | -------------------------------------------------------- | ------------------------ |
 * | more than half are within 15 minutes of the median       | the median               |
 * | otherwise, such as two that disagree                     | undefined: none is known |
 *
 * @param offsets how far each clock is ahead of this host's, in ms; this host's own is 0. Pure.
 * @param toleranceMs in place of the 15 minutes.
 */
export function commonTime(
  offsets: readonly number[],
  toleranceMs = TOLERANCE_MS,
): number | undefined {
  const sorted = offsets.toSorted((a, b) => a - b);
  const median = sorted[sorted.length >> 1] ?? 0;
  const agreeing = sorted.filter((offset) => Math.abs(offset - median) <= toleranceMs);
  return 2 * agreeing.length > sorted.length ? median : undefined;
}

/** @param common from {@link commonTime}. */
function errorOf(offset: number, common: number | undefined): number {
  const error = common === undefined ? 0 : offset - common;
  return Math.abs(error) > TOLERANCE_MS ? error : 0;
}

export interface ClocksDeps {
  readonly direct: Pick<Direct, 'note' | 'onNote' | 'connected' | 'onPeer'>;
  readonly clock: Clock;
}

/** The clocks of connected members. */
export class Clocks {
  readonly #deps: ClocksDeps;
  /**
   * Each member's wall clock less this host's monotonic one. So a correction of the own wall clock
   * counts at once.
   */
  readonly #told = new Map<PeerId, number>();
  #timer: Cancel | undefined;
  #unsubscribe: Cancel | undefined;

  constructor(deps: ClocksDeps) {
    this.#deps = deps;
    deps.direct.onNote(TOPIC, (from, body) => this.#hear(from, body));
  }

  start(): void {
    this.#unsubscribe = this.#deps.direct.onPeer((peer, live) => {
      if (live) this.#tell([peer]);
      else this.#told.delete(peer);
    });
    this.#tellAll();
  }

  stop(): void {
    this.#timer?.();
    this.#unsubscribe?.();
  }

  /**
   * How far this host's clock is ahead of the time on which most members agree, in ms; 0 within the
   * tolerance, and while there is no such time.
   */
  ownErrorMs(): number {
    return errorOf(0, commonTime([0, ...this.offsetsMs().values()]));
  }

  /** The same for the other members that have told their time. */
  errorsMs(): ReadonlyMap<PeerId, number> {
    const offsets = this.offsetsMs();
    const common = commonTime([0, ...offsets.values()]);
    return new Map([...offsets].map(([peer, offset]) => [peer, errorOf(offset, common)]));
  }

  /** Members whose clocks are far from this host's while nobody knows who errs; ahead in ms. */
  disputed(): ReadonlyMap<PeerId, number> {
    const offsets = this.offsetsMs();
    if (commonTime([0, ...offsets.values()]) !== undefined) return new Map();
    return new Map([...offsets].filter(([, offset]) => Math.abs(offset) > TOLERANCE_MS));
  }

  /** How far each member's clock is ahead of this host's, in ms. */
  offsetsMs(): ReadonlyMap<PeerId, number> {
    const { clock } = this.#deps;
    const own = clock.wallMs() - clock.now();
    return new Map([...this.#told].map(([peer, told]) => [peer, told - own]));
  }

  #tellAll(): void {
    this.#tell(this.#deps.direct.connected());
    this.#timer = this.#deps.clock.after(EVERY_MS, () => this.#tellAll());
  }

  #tell(peers: readonly PeerId[]): void {
    const { direct, clock } = this.#deps;
    const body = Buffer.alloc(BYTES);
    body.writeDoubleBE(clock.wallMs());
    for (const peer of peers) direct.note(peer, TOPIC, new Uint8Array(body));
  }

  #hear(from: PeerId, body: Uint8Array): void {
    const wallMs = body.length === BYTES ? Buffer.from(body).readDoubleBE() : Number.NaN;
    if (!Number.isFinite(wallMs)) {
      throw new BzzzError('BAD_MESSAGE', `${from} sent a time that is none`);
    }
    this.#told.set(from, wallMs - this.#deps.clock.now());
  }
}
