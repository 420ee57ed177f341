/**
 * Outlier detection for peers, as in Envoy and gRPC. A peer is judged by the requests that this host
 * sends it, because a host with a stalled disk still answers pings. Callers use the verdict only to
 * order peers, and to stop waiting for one when the others are a quorum, so safety never depends on it.
 *
 * A peer's latency on a topic is the median, over its last five active seconds, of the longest
 * request in each second. One pause does not move that median. A median of all requests would miss
 * a host that runs in bursts, because most of its requests complete during the bursts.
 *
 * A peer is an outlier if its latency on some topic is several times that of the other peers. A
 * cluster that is slow as a whole therefore has none. A faulty peer has little influence on the
 * verdict about another: only this host's own measurements count, errors never lower a latency,
 * the comparison is with the median peer, and short latencies are never outliers.
 * @module
 */
import type { PeerId } from './brands.ts';
import type { Topic } from './budgets.ts';
import type { Clock } from './ports.ts';

const INTERVAL_MS = 1_000;
const WINDOW = 5;
/** The fewest intervals that can make a peer an outlier. */
const MIN_INTERVALS = 3;
/** An outlier's latency exceeds `FACTOR` times that of the others by at least `MARGIN_MS`. */
const FACTOR = 3;
const MARGIN_MS = 30;
/** A peer is not judged by a topic on which it has had no request for this long. */
const IDLE_MS = 15_000;
/** How often an idle peer is probed while another peer may be slow. */
const COMPARE_MS = 10_000;
const EXPIRY_MS = 60_000;
/**
 * How long a peer stays slow after it was last an outlier. The time doubles with each relapse,
 * because a host that is short of CPU looks healthy as soon as it gets no work.
 */
const HOLD_MS = { first: 5_000, longest: 60_000 };
/** A peer that has not been an outlier for this long starts again with the shortest hold. */
const RELAPSE_MS = 2 * HOLD_MS.longest;

/** What the code that chooses or waits for peers needs to know. */
export interface PeerSpeed {
  /** Whether to prefer other peers, and not to wait for this one unless it is needed. */
  isSlow(peer: PeerId): boolean;
  /**
   * Whether the peer should get a request that no caller waits for. A slow peer needs one a second, to
   * show if it has recovered. An idle peer needs one now and then as a standard for a peer that may be
   * slow. False while a request on the topic is pending.
   */
  needsProbe(peer: PeerId, topic: Topic): boolean;
}

/** Moves the slow peers to the end, and otherwise keeps the order. */
export const slowLast = (
  peers: readonly PeerId[],
  speed: Pick<PeerSpeed, 'isSlow'>,
): readonly PeerId[] => peers.toSorted((a, b) => Number(speed.isSlow(a)) - Number(speed.isSlow(b)));

/** A peer's latency on the topic where it is highest, and the other peers' on that topic. */
interface Excess {
  readonly latencyMs: number;
  readonly othersMs: number;
}

export interface Outlier extends Excess {
  readonly peer: PeerId;
  /** How long the peer has been an outlier without interruption. */
  readonly forMs: number;
}

/** The requests to one peer on one topic. */
interface Series {
  /** In the order in which they began. */
  readonly pending: Set<{ readonly at: number }>;
  begunAt: number;
  /** The longest request in each recent interval, oldest first. */
  readonly intervals: { readonly at: number; ms: number }[];
}

interface Verdict {
  /** Undefined if the peer is no longer an outlier. */
  readonly excess: Excess | undefined;
  readonly since: number;
  readonly lastAt: number;
  readonly holdMs: number;
}

const upperMedian = (values: readonly number[]): number | undefined =>
  values.toSorted((a, b) => a - b)[values.length >> 1];

/** The lower median, so that a peer is judged slow only if most of its intervals were. */
const latencyOf = ({ intervals }: Series): number =>
  intervals.map(({ ms }) => ms).sort((a, b) => a - b)[(intervals.length - 1) >> 1] ?? 0;

/** It has no timer: verdicts are updated on use, at most once in each interval. */
export class SlowPeers implements PeerSpeed {
  readonly #clock: Pick<Clock, 'now'>;
  readonly #series = new Map<PeerId, Map<Topic, Series>>();
  readonly #verdicts = new Map<PeerId, Verdict>();
  /** The topics on which some peer's latency is high enough for an outlier. */
  readonly #suspectTopics = new Set<Topic>();
  /** The start of the current interval. */
  #intervalAt = Number.NEGATIVE_INFINITY;

  constructor(clock: Pick<Clock, 'now'>) {
    this.#clock = clock;
  }

  /**
   * Starts to measure a request. All peers must need about the same time for the topic's requests.
   * @returns a function to call when the request ends. If it failed or was abandoned, its duration
   * counts as a lower bound.
   */
  begin(peer: PeerId, topic: Topic): (isCompleted: boolean) => void {
    const request = { at: this.#advance() };
    const topics = this.#series.get(peer) ?? new Map<Topic, Series>();
    const series: Series = topics.get(topic) ?? { pending: new Set(), begunAt: 0, intervals: [] };
    this.#series.set(peer, topics.set(topic, series));
    series.pending.add(request);
    series.begunAt = request.at;
    return (isCompleted) => {
      const ms = this.#advance() - request.at;
      series.pending.delete(request);
      this.#record(series, ms, isCompleted);
    };
  }

  /**
   * Discards the measurements of a peer that was offline. If it was slow before, it starts another hold,
   * because a congested link keeps breaking.
   */
  reconnected(peer: PeerId): void {
    const now = this.#advance();
    const last = this.#verdicts.get(peer);
    this.#series.delete(peer);
    if (last !== undefined && now - last.lastAt < RELAPSE_MS)
      this.#verdicts.set(peer, { ...last, excess: undefined, lastAt: now });
  }

  /** Forgets a peer that is no longer a member. */
  forget(peer: PeerId): void {
    this.#series.delete(peer);
    this.#verdicts.delete(peer);
  }

  isSlow(peer: PeerId): boolean {
    return this.#isHeld(peer, this.#advance());
  }

  needsProbe(peer: PeerId, topic: Topic): boolean {
    const now = this.#advance();
    const series = this.#series.get(peer)?.get(topic);
    if (series !== undefined && series.pending.size > 0) return false;
    const idleMs = now - (series?.begunAt ?? Number.NEGATIVE_INFINITY);
    if (this.#isHeld(peer, now)) return idleMs >= INTERVAL_MS;
    return idleMs >= COMPARE_MS && this.#suspectTopics.has(topic);
  }

  /** The peers that are outliers now. It omits those that are slow only until their hold ends. */
  outliers(): readonly Outlier[] {
    this.#advance();
    return [...this.#verdicts].flatMap(([peer, { excess, since, lastAt }]) =>
      excess === undefined ? [] : [{ peer, ...excess, forMs: lastAt - since }],
    );
  }

  #isHeld(peer: PeerId, now: number): boolean {
    const verdict = this.#verdicts.get(peer);
    return verdict !== undefined && now - verdict.lastAt < verdict.holdMs;
  }

  #record(series: Series, ms: number, isCompleted: boolean): void {
    if (!isCompleted && ms <= Math.max(MARGIN_MS, latencyOf(series))) return;
    const { intervals } = series;
    const last = intervals.at(-1);
    if (last?.at === this.#intervalAt) last.ms = Math.max(last.ms, ms);
    else if (intervals.push({ at: this.#intervalAt, ms }) > WINDOW) intervals.shift();
  }

  /** Ends the current interval if it is over. Returns the time. */
  #advance(): number {
    const now = this.#clock.now();
    if (now - this.#intervalAt < INTERVAL_MS) return now;
    this.#suspectTopics.clear();
    for (const topics of this.#series.values()) {
      for (const [topic, series] of topics) {
        const [oldest] = series.pending;
        if (oldest !== undefined) this.#record(series, now - oldest.at, false);
        while (now - (series.intervals[0]?.at ?? now) > EXPIRY_MS) series.intervals.shift();
        if (latencyOf(series) > MARGIN_MS && series.intervals.length > 1)
          this.#suspectTopics.add(topic);
      }
    }
    for (const peer of this.#series.keys()) this.#judge(peer, now);
    this.#intervalAt = now;
    return now;
  }

  #judge(peer: PeerId, now: number): void {
    const others = [...this.#series.keys()].filter((other) => other !== peer);
    // A slow peer gets little work, so its latency is no standard for the peers that do the work.
    const prompt = others.filter((other) => !this.#isHeld(other, now));
    const isMinority = others.length - prompt.length < prompt.length;
    const excess = isMinority ? this.#excess(peer, prompt, now) : undefined;
    const last = this.#verdicts.get(peer);
    if (excess === undefined) {
      if (last !== undefined) this.#verdicts.set(peer, { ...last, excess });
      return;
    }
    let holdMs = HOLD_MS.first;
    if (last !== undefined && now - last.lastAt < RELAPSE_MS)
      holdMs = Math.min(HOLD_MS.longest, this.#isHeld(peer, now) ? last.holdMs : 2 * last.holdMs);
    const since = last?.excess === undefined ? now : last.since;
    this.#verdicts.set(peer, { excess, since, lastAt: now, holdMs });
  }

  #excess(peer: PeerId, others: readonly PeerId[], now: number): Excess | undefined {
    let worst: Excess | undefined;
    for (const [topic, series] of this.#series.get(peer) ?? []) {
      const { intervals } = series;
      if (intervals.length < MIN_INTERVALS || now - (intervals.at(-1)?.at ?? 0) > IDLE_MS) continue;
      const latencyMs = latencyOf(series);
      const othersMs = upperMedian(
        others.flatMap((other) => {
          const theirs = this.#series.get(other)?.get(topic)?.intervals ?? [];
          return upperMedian(theirs.map(({ ms }) => ms)) ?? [];
        }),
      );
      if (othersMs === undefined || latencyMs <= FACTOR * othersMs + MARGIN_MS) continue;
      if (latencyMs > (worst?.latencyMs ?? 0)) worst = { latencyMs, othersMs };
    }
    return worst;
  }
}
