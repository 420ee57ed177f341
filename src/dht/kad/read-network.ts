/**
 * Quorum reads for the DHT record store. A record's *replica set* is the group of members nearest
 * to its key, which should each have a replica.
 *
 * For an immutable record, the first valid replica is the result. For a mutable record, the
 * replicas of the nearest members are merged. The result then says whether a majority of the
 * replica set responded, because only a majority guarantees that no newer value was missed.
 * @module
 */

import type { PeerId } from '../../base/brands.ts';
import { equalBytes } from '../../base/bytes.ts';
import { deadline } from '../../base/deadline.ts';
import type { Clock } from '../../base/ports.ts';
import type { PeerSpeed } from '../../base/slow-peers.ts';
import type { Counters } from '../counters.ts';
import type { Rule, Rules } from '../rules.ts';
import { type FanOutDecision, fanOut } from './fan-out.ts';
import type { PeerRequests } from './peer-requests.ts';
import type { PeerReplica, Replicas } from './replicas.ts';

export interface ReadRequest {
  readonly key: Uint8Array;
  readonly rule: Rule;
  /** This node's own validated replica. */
  readonly local: Uint8Array | undefined;
  /**
   * Whether to merge the replicas of several members. If false, the first valid replica is
   * returned.
   */
  readonly merge: boolean;
  readonly signal: AbortSignal;
}

export interface ReadTiming {
  readonly timeoutMs: number;
  /** How long to wait for more members after enough have responded. */
  readonly graceMs: number;
}

export interface ReadDeps {
  readonly self: PeerId;
  readonly replicas: Replicas;
  readonly requests: PeerRequests;
  readonly rules: Rules;
  readonly clock: Clock;
  readonly speed: Pick<PeerSpeed, 'isSlow'>;
  readonly counters: Counters;
}

export interface ReadResult {
  /** Undefined if no member that responded has a replica. */
  readonly value: Uint8Array | undefined;
  /** The other members that returned a valid replica. */
  readonly holders: readonly PeerId[];
  /**
   * Whether read repair is needed: this node or another member lacks part of `value`. Always false
   * without `merge`.
   */
  readonly repair: boolean;
  /** Whether a majority of the replica set responded. This node counts if it belongs to the set. */
  readonly majority: boolean;
  /**
   * Whether a read quorum responded, so that any record written to a quorum would have been found.
   */
  readonly certain: boolean;
  /** Whether any other member responded. */
  readonly hasResponse: boolean;
}

/** Timeout of the iterative Kademlia query. */
const WALK_MS = 1_500;

/** Never throws. If no member responds, the result has no value. */
export async function readNetwork(
  request: ReadRequest,
  timing: ReadTiming,
  deps: ReadDeps,
): Promise<ReadResult> {
  const { replicas, clock, counters, self } = deps;
  const { key, signal, merge } = request;
  const started = clock.now();
  const sizes = replicas.sizes();
  const replicaSet = new Set(replicas.replicaSet(key));
  const own = replicaSet.has(self) ? 1 : 0;
  const hasResponded = ({ kind }: PeerReplica): boolean => kind !== 'invalid';
  const countResponses = (all: ReadonlyMap<PeerId, PeerReplica>) => {
    const responded = [...all].filter(([, replica]) => hasResponded(replica));
    const inSet = own + responded.filter(([peer]) => replicaSet.has(peer)).length;
    return { responded: responded.length, inSet };
  };
  const responses = await fanOut<PeerReplica>({
    peers: replicas.candidates(key),
    // Query as many members as the replica set has, not just a quorum. The record is then found
    // even if only one of them still has a replica.
    width: sizes.replicas,
    timeoutMs: timing.timeoutMs,
    graceMs: timing.graceMs,
    isSlow: (peer) => deps.speed.isSlow(peer),
    clock,
    signal,
    stragglers: 'abort',
    request: (peer, limit) => replicas.fetch(peer, key, limit),
    // Without `merge`, no response counts towards `width`. Each response then triggers a request to
    // the next nearest member, until a replica is found.
    counts: (replica) => merge && hasResponded(replica),
    decide(all): FanOutDecision {
      const { responded, inSet } = countResponses(all);
      if (!merge) {
        if ([...all.values()].some(({ kind }) => kind === 'valid')) return 'done';
        return inSet >= sizes.readQuorum ? 'enough' : 'more';
      }
      if (responded + own >= sizes.replicas) return 'done';
      return inSet >= sizes.quorum ? 'enough' : 'more';
    },
    onError: () => counters.add('peerError'),
  });
  const { value, holders, repair } = union(request, responses, deps.rules);
  const { responded, inSet } = countResponses(responses);
  const result: ReadResult = {
    value,
    holders,
    repair,
    majority: inSet >= sizes.quorum,
    certain: inSet >= sizes.readQuorum,
    hasResponse: responded > 0,
  };
  if (value !== undefined || result.certain || signal.aborted) return result;
  const leftMs = timing.timeoutMs - (clock.now() - started);
  const walked = await walk(request, Math.min(leftMs, WALK_MS), deps);
  return walked === undefined ? result : { ...result, ...walked };
}

type Union = Pick<ReadResult, 'value' | 'holders' | 'repair'>;

function union(
  request: ReadRequest,
  responses: ReadonlyMap<PeerId, PeerReplica>,
  rules: Rules,
): Union {
  const { rule, local, merge } = request;
  let value = local;
  const holders: PeerId[] = [];
  for (const [peer, seen] of responses) {
    if (seen.kind !== 'valid') continue;
    holders.push(peer);
    value = value === undefined ? seen.value : rules.join(rule, value, seen.value);
  }
  if (value === undefined || !merge) return { value, holders, repair: false };
  const merged = value;
  const lacks = (seen: PeerReplica): boolean =>
    seen.kind === 'none' || (seen.kind === 'valid' && !equalBytes(seen.value, merged));
  const selfLacks = local !== undefined && !equalBytes(local, merged);
  return { value, holders, repair: selfLacks || [...responses.values()].some(lacks) };
}

/** Falls back to an iterative query, for when this node's routing table has too few members. */
async function walk(request: ReadRequest, ms: number, deps: ReadDeps): Promise<Union | undefined> {
  if (ms <= 0 || deps.requests.size() === 0) return undefined;
  const limit = deadline(deps.clock, ms, request.signal);
  try {
    for await (const { from, value } of deps.requests.walk(request.key, limit.signal)) {
      try {
        deps.rules.check(request.key, value);
        return { value, holders: [from], repair: false };
      } catch {
        deps.counters.add('rubbish');
      }
    }
    return undefined;
  } finally {
    limit.end();
  }
}
