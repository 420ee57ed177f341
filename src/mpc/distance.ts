/**
 * Latency-aware signer selection. Ranks the holders of a key (the hosts with a share) by the
 * round-trip time (RTT) that the host already measures. A signature is as slow as its slowest
 * signer, so nearby holders are preferred, and session timeouts include the RTT to the signers.
 * Holders with a smaller distance are selected first:
 *
 * | holder                                    | distance                             |
 * | ----------------------------------------- | ------------------------------------ |
 * | among the nearest that a signature needs  | near                                 |
 * | RTT up to about twice that of the nearest | also near; ring order breaks ties    |
 * | higher RTT                                | its RTT                              |
 * | has not answered a ping yet               | greater than any RTT                 |
 * | slow (base/slow-peers.ts), or not ready   | greater than that of any other peer  |
 * | missed a timeout in a recent session      | greater still; the latest miss last  |
 * @module
 */
import type { PeerId } from '../base/brands.ts';
import type { PeerSpeed } from '../base/slow-peers.ts';

/** Returns the RTT to a peer in ms, or null if none has been measured. */
export type RoundTrip = (peer: PeerId) => number | null;

/** Allowance for RTT variation while this host is busy. */
const JITTER_MS = 10;
/** Above any RTT. */
const UNMEASURED_MS = 2 ** 40;

/**
 * Returns the other connected holders in ring order, starting after `self`. Different coordinators
 * thus prefer different holders, which spreads the load.
 */
export function ringAfter(
  self: PeerId,
  holders: readonly PeerId[],
  connected: readonly PeerId[],
): readonly PeerId[] {
  const own = holders.indexOf(self);
  const ring = [...holders.slice(own + 1), ...holders.slice(0, Math.max(0, own))];
  const online = new Set(connected);
  return ring.filter((peer) => online.has(peer));
}

/** Returns the highest RTT among the `count` nearest peers in ms, or 0 if no RTT is known. */
export function slowestOfNearestMs(
  peers: readonly PeerId[],
  count: number,
  roundTrip: RoundTrip,
): number {
  const known = peers.flatMap((peer) => roundTrip(peer) ?? []).sort((a, b) => a - b);
  return known[Math.min(count, known.length) - 1] ?? 0;
}

/**
 * Returns each peer's distance in ms, for selecting `count` of them. All near peers tie.
 * @param peers the connected peers.
 */
export function distances(
  peers: readonly PeerId[],
  count: number,
  roundTrip: RoundTrip,
): ReadonlyMap<PeerId, number> {
  const near = 2 * slowestOfNearestMs(peers, count, roundTrip) + JITTER_MS;
  const distanceOf = (peer: PeerId): number => Math.max(near, roundTrip(peer) ?? UNMEASURED_MS);
  return new Map(peers.map((peer) => [peer, distanceOf(peer)]));
}

/** What this host knows about the other holders. */
export interface Standing extends Pick<PeerSpeed, 'isSlow'> {
  readonly roundTrip: RoundTrip;
  /** False if the member announces that it is not ready. */
  isReady(peer: PeerId): boolean;
}

/**
 * Like {@link distances}, but peers that are likely to delay a signature are farther than all others.
 * A recent miss ranks after slowness, because a slow holder is better than one that never signs.
 * @param penaltyMs how much longer a peer is penalized for a missed timeout; 0 or less if it is not.
 */
export function penalizedDistances(
  peers: readonly PeerId[],
  count: number,
  reach: Standing,
  penaltyMs: (peer: PeerId) => number = () => 0,
): ReadonlyMap<PeerId, number> {
  const penalties = peers.map((peer) => {
    const lags = reach.isSlow(peer) || !reach.isReady(peer);
    return [peer, 2 * Math.max(0, Math.ceil(penaltyMs(peer))) + Number(lags)] as const;
  });
  const prompt = penalties.flatMap(([peer, penalty]) => (penalty === 0 ? [peer] : []));
  const near = distances(prompt, count, reach.roundTrip);
  return new Map(
    penalties.map(([peer, penalty]) => [peer, near.get(peer) ?? UNMEASURED_MS + penalty]),
  );
}

/** Sorts peers by distance. Peers that tie keep their order. */
export const nearestFirst = (distance: ReadonlyMap<PeerId, number>): readonly PeerId[] =>
  [...distance].sort(([, a], [, b]) => a - b).map(([peer]) => peer);
