/**
 * Quorum reads for the `dht` backend of the record store.
 *
 * For an immutable record, the first valid replica is the result. For a mutable record, the
 * replicas of the nearest members are merged. The result then says whether a majority of the
 * record's replica set responded, because only a majority guarantees that no newer value was
 * missed.
 * @module
 */
import type { PeerId } from '../../base/brands.ts';
import { equalBytes } from '../../base/bytes.ts';
import { deadline } from '../../base/deadline.ts';
import type { Clock } from '../../base/ports.ts';
import type { Counters } from '../counters.ts';
import type { Rule, Rules } from '../rules.ts';
import { askPeers, type Verdict } from './ask-peers.ts';
import type { Copies, PeerCopy } from './copies.ts';
import type { PeerRequests } from './peer-requests.ts';

export interface Reading {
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

export interface ReadTimes {
  readonly timeoutMs: number;
  /** How long to wait for more members after enough have responded. */
  readonly graceMs: number;
}

export interface ReadDeps {
  readonly self: PeerId;
  readonly copies: Copies;
  readonly requests: PeerRequests;
  readonly rules: Rules;
  readonly clock: Clock;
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
  readonly hasAnswer: boolean;
}

/** Timeout of the iterative Kademlia query. */
const WALK_MS = 1_500;

/** Never throws. If no member responds, the result has no value. */
export async function readNetwork(
  reading: Reading,
  times: ReadTimes,
  deps: ReadDeps,
): Promise<ReadResult> {
  const { copies, clock, counters, self } = deps;
  const { key, signal, merge } = reading;
  const started = clock.now();
  const need = copies.need();
  const replicaSet = new Set(copies.replicaSet(key));
  const own = replicaSet.has(self) ? 1 : 0;
  const hasAnswered = ({ kind }: PeerCopy): boolean => kind !== 'rubbish';
  const countAnswers = (all: ReadonlyMap<PeerId, PeerCopy>) => {
    const answered = [...all].filter(([, copy]) => hasAnswered(copy));
    const inSet = own + answered.filter(([peer]) => replicaSet.has(peer)).length;
    return { answered: answered.length, inSet };
  };
  const answers = await askPeers<PeerCopy>({
    peers: copies.candidates(key),
    // Query as many members as the replica set has, so that a sole survivor is among them.
    width: need.copies,
    timeoutMs: times.timeoutMs,
    graceMs: times.graceMs,
    clock,
    signal,
    rest: 'abort',
    ask: (peer, limit) => copies.fetch(peer, key, limit),
    // Without `merge`, no response counts, so farther members are tried until one has a replica.
    counts: (copy) => merge && hasAnswered(copy),
    judge(all): Verdict {
      const { answered, inSet } = countAnswers(all);
      if (!merge) {
        if ([...all.values()].some(({ kind }) => kind === 'valid')) return 'done';
        return inSet >= need.blocking ? 'enough' : 'more';
      }
      if (answered + own >= need.copies) return 'done';
      return inSet >= need.quorum ? 'enough' : 'more';
    },
    failed: () => counters.add('peerError'),
  });
  const { value, holders, repair } = union(reading, answers, deps.rules);
  const { answered, inSet } = countAnswers(answers);
  const result: ReadResult = {
    value,
    holders,
    repair,
    majority: inSet >= need.quorum,
    certain: inSet >= need.blocking,
    hasAnswer: answered > 0,
  };
  if (value !== undefined || result.certain || signal.aborted) return result;
  const leftMs = times.timeoutMs - (clock.now() - started);
  const walked = await walk(reading, Math.min(leftMs, WALK_MS), deps);
  return walked === undefined ? result : { ...result, ...walked };
}

type Union = Pick<ReadResult, 'value' | 'holders' | 'repair'>;

function union(reading: Reading, answers: ReadonlyMap<PeerId, PeerCopy>, rules: Rules): Union {
  const { rule, local, merge } = reading;
  let value = local;
  const holders: PeerId[] = [];
  for (const [peer, seen] of answers) {
    if (seen.kind !== 'valid') continue;
    holders.push(peer);
    value = value === undefined ? seen.value : rules.join(rule, value, seen.value);
  }
  if (value === undefined || !merge) return { value, holders, repair: false };
  const whole = value;
  const lacks = (seen: PeerCopy): boolean =>
    seen.kind === 'none' || (seen.kind === 'valid' && !equalBytes(seen.value, whole));
  const selfLacks = local !== undefined && !equalBytes(local, whole);
  return { value, holders, repair: selfLacks || [...answers.values()].some(lacks) };
}

/** Falls back to an iterative query, for when this node's routing table has too few members. */
async function walk(reading: Reading, ms: number, deps: ReadDeps): Promise<Union | undefined> {
  if (ms <= 0 || deps.requests.size() === 0) return undefined;
  const limit = deadline(deps.clock, ms, reading.signal);
  try {
    for await (const { from, value } of deps.requests.walk(reading.key, limit.signal)) {
      try {
        deps.rules.check(reading.key, value);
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
