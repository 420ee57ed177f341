/**
 * Pure functions that score how suitable each voter is as leader. Voters campaign in order of
 * score, which avoids split votes, and a leader transfers leadership to a clearly better voter.
 * Scores never affect how a node votes. Nodes may therefore disagree about them, and a node that
 * lies about itself only gets to campaign earlier.
 *
 * | component    | weight | source                                     | scores 1 at           |
 * | ------------ | ------ | ------------------------------------------ | --------------------- |
 * | uptime       | 0.3    | measured: time continuously connected      | 1 h or more           |
 * | capabilities | 0.2    | self-reported: suites and protocols        | all known ones        |
 * | resources    | 0.2    | self-reported: free memory, CPU load       | idle                  |
 * | network      | 0.15   | measured: median round-trip time           | 0 ms (0.5 at 20 ms)   |
 * | experience   | 0.15   | observed: terms led without timing out     | 5 or more             |
 *
 * The two self-reported components together contribute at most {@link SELF_REPORTED_CAP}.
 * @module
 */
import type { Millis, PeerId, Term } from '../../base/brands.ts';
import { compareBytes, taggedHash, utf8Bytes } from '../../base/bytes.ts';
import { DEFAULT_WEIGHTS, type Weights } from './weights.ts';

/** The ciphersuites and protocols that a node announces. */
export interface Capabilities {
  readonly suites: readonly string[];
  readonly protocols: readonly string[];
}

/** Resources that a node reports. */
export interface Resources {
  /** Fraction of memory that is free, from 0 to 1. */
  readonly freeMemory: number;
  readonly cpus: number;
  /** Load average of the last minute. */
  readonly load1: number;
}

/** This node's observations of one voter, which may be the node itself. */
export interface Observation {
  /** How long the voter has been continuously connected. For this node, its uptime. */
  readonly connectedMs: number;
  /** null if not reported. */
  readonly capabilities: Capabilities | null;
  readonly resources: Resources | null;
  /** Median round-trip time (for this node, to its peers). null if unmeasured, which scores 0.5. */
  readonly rttMs: number | null;
  /** Number of terms in the local history that the voter led and that did not end in a timeout. */
  readonly termsLed: number;
}

/** Upper limit on the self-reported share of a score. */
export const SELF_REPORTED_CAP = 0.3;

/** The values at which a component reaches its full score, or half of it. */
const FULL_SCORE_UPTIME_MS = 3_600_000;
const HALF_SCORE_RTT_MS = 20;
const FULL_SCORE_TERMS = 5;

/**
 * Returns the score components, each in [0, 1].
 * @param known the ciphersuites and protocols that this host supports.
 */
export function scoreComponents(seen: Observation, known: Capabilities): Weights {
  return {
    uptime: unit(seen.connectedMs / FULL_SCORE_UPTIME_MS),
    capabilities: seen.capabilities === null ? 0 : knownFraction(seen.capabilities, known),
    resources: seen.resources === null ? 0 : idleness(seen.resources),
    network:
      seen.rttMs === null
        ? 0.5
        : unit(HALF_SCORE_RTT_MS / (HALF_SCORE_RTT_MS + Math.max(0, seen.rttMs))),
    experience: unit(seen.termsLed / FULL_SCORE_TERMS),
  };
}

/** Returns a voter's score, which is in [0, 1] if the weights sum to 1. */
export function scoreOf(
  seen: Observation,
  known: Capabilities,
  weights: Weights = DEFAULT_WEIGHTS,
): number {
  const parts = scoreComponents(seen, known);
  const observed =
    parts.uptime * weights.uptime +
    parts.network * weights.network +
    parts.experience * weights.experience;
  const reported = parts.capabilities * weights.capabilities + parts.resources * weights.resources;
  return observed + Math.min(reported, SELF_REPORTED_CAP);
}

/** Scores are rounded to this many steps, so that small differences do not change the order. */
const STEPS = 20;
const stepOf = (score: number): number => Math.round(score * STEPS);

/**
 * Returns the voters in the order in which they should campaign. Ties are broken by a hash of the
 * term and the peer id, so the order is the same on all nodes but varies between terms.
 * @param scores from {@link scoreOf}. A missing score counts as 0.
 */
export function rank(
  voters: readonly PeerId[],
  scores: ReadonlyMap<PeerId, number>,
  term: Term,
): readonly PeerId[] {
  return voters
    .map((peer) => ({ peer, step: stepOf(scores.get(peer) ?? 0), lot: tieBreaker(term, peer) }))
    .sort((a, b) => b.step - a.step || compareBytes(a.lot, b.lot))
    .map(({ peer }) => peer);
}

const tieBreaker = (term: Term, peer: PeerId): Uint8Array =>
  taggedHash('bzzz/rank/1', utf8Bytes(String(term)), utf8Bytes(peer));

/** A leader transfers leadership only to a voter whose score exceeds its own by more than this. */
const CLEARLY_BETTER = 0.2;
/** Allows for rounding errors in sums of decimal fractions. */
const TOLERANCE = 1e-9;

/** The voters that clearly outscore the leader, each with the time since which it has done so. */
export type TransferWatch = ReadonlyMap<PeerId, Millis>;

export interface TransferInput {
  /** The leader. */
  readonly self: PeerId;
  /** Scores of the leader and of all voters that are ready to take over. */
  readonly scores: ReadonlyMap<PeerId, number>;
  readonly term: Term;
  /** Monotonic clock. */
  readonly now: Millis;
  /** How long a voter must outscore the leader before a transfer. */
  readonly minTermMs: number;
}

export interface TransferAdvice {
  /** Pass this to the next call. */
  readonly watch: TransferWatch;
  /** The voter that should become the leader, if any. */
  readonly target: PeerId | undefined;
}

/**
 * Decides whether the leader should transfer leadership voluntarily. The target must have outscored
 * the leader by more than 0.2 in every call during the last `minTermMs`.
 */
export function transferTarget(before: TransferWatch, input: TransferInput): TransferAdvice {
  const { self, scores, term, now, minTermMs } = input;
  const own = scores.get(self) ?? 0;
  const better = [...scores].filter(
    ([peer, score]) => peer !== self && score - own > CLEARLY_BETTER + TOLERANCE,
  );
  const watch = new Map(better.map(([peer]) => [peer, before.get(peer) ?? now]));
  const due = [...watch].filter(([, since]) => now - since > minTermMs).map(([peer]) => peer);
  return { watch, target: rank(due, scores, term)[0] };
}

const unit = (n: number): number => (n > 0 ? Math.min(1, n) : 0);

/** Unknown suites and protocols do not count, so a long list gives no advantage. */
function knownFraction(reported: Capabilities, known: Capabilities): number {
  const words = [
    ...known.suites.map((word) => reported.suites.includes(word)),
    ...known.protocols.map((word) => reported.protocols.includes(word)),
  ];
  return words.length === 0 ? 1 : words.filter(Boolean).length / words.length;
}

function idleness({ freeMemory, cpus, load1 }: Resources): number {
  const idle = cpus > 0 ? 1 - unit(load1 / cpus) : 0;
  return (unit(freeMemory) + idle) / 2;
}
