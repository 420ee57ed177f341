/**
 * Tests simultaneous takeovers. The proposer dies, and clients send the same request to two other
 * hosts. Even if both take over at once and processes pause at random, the clients must get the
 * same signature.
 */
import { expect, it } from 'vitest';
import type { PeerId, SessionId } from '../../../../src/base/brands.ts';
import { toHex, utf8Bytes } from '../../../../src/base/bytes.ts';
import { withLatency } from '../../../../src/mpc/protocols/sign/machine/latency.ts';
import { SIGNING_TIMING } from '../../../../src/mpc/protocols/sign/machine/timing.ts';
import type { SignedProposal, SignProposal } from '../../../../src/mpc/types.ts';
import { createRng, type Rng } from '../../../sim/random.ts';
import { Net, peer } from './net.ts';
import { Pools } from './pools.ts';

const message = utf8Bytes('asked of three');
const REQUESTERS = [2, 3].map(peer);

/** The intervals in which a host is paused, like a process that is starved of CPU. */
class Pauses {
  readonly #all: readonly { readonly from: number; readonly to: number }[];

  constructor(rng: Rng, longestMs: number) {
    const all: { from: number; to: number }[] = [];
    for (let from = rng.between(0, 800); from < 5_000;) {
      const to = from + rng.between(0, longestMs);
      all.push({ from, to });
      from = to + rng.between(50, 800);
    }
    this.#all = all;
  }

  /** Returns when work that is due at `time` actually runs. */
  after = (time: number): number =>
    this.#all.find(({ from, to }) => time >= from && time < to)?.to ?? time;
}

interface Case {
  readonly n: number;
  readonly threshold: number;
  /** True to use preprocessed commitments. */
  readonly pooled: boolean;
  readonly longestMs: number;
}

/** Runs one case and returns the two clients' responses. */
function signaturesFor(seed: number, { n, threshold, pooled, longestMs }: Case): readonly string[] {
  const rng = createRng(seed);
  const pools = new Pools();
  const net = new Net({ threshold, n, ...(pooled ? { nonces: pools.portOf } : {}) });
  net.timing = () => withLatency(SIGNING_TIMING, [10]);
  if (pooled) for (const one of net.dealt.shares.keys()) pools.issue(net, one, 16);
  const still = new Map([...net.dealt.shares.keys()].map((p) => [p, new Pauses(rng, longestMs)]));
  const doneAt = (one: PeerId, time: number): number => still.get(one)?.after(time) ?? time;

  const known = new Map<SessionId, SignedProposal<SignProposal>>();
  const begin = (one: PeerId, signed: SignedProposal<SignProposal>, delayMs = 0): void => {
    net.at(delayMs, () => {
      const ends = [...net.node(one).sessions.values()].flatMap(({ outcomes }) => outcomes);
      const end = ends.find(({ state }) => state === 'completed');
      net.begin(
        one,
        signed,
        message,
        0,
        end?.state === 'completed' ? { results: [end.record] } : {},
      );
    });
  };
  const dead = peer(1);
  const deadAt = rng.between(0, 25);
  const lastAt = new Map<string, number>();
  net.wire = ({ from, to, sid, envelope, now }) => {
    if ((from === dead || to === dead) && now >= deadAt) return [];
    const line = `${from} ${to}`;
    const arrives = doneAt(to, doneAt(from, now) + rng.between(1, 6));
    const at = Math.max(arrives, (lastAt.get(line) ?? 0) + 0.002);
    lastAt.set(line, at);
    const signed = known.get(sid);
    if (signed !== undefined) begin(to, signed, at - now);
    return [{ envelope, delayMs: at - now + 0.001 }];
  };
  const input = net.input.bind(net);
  net.input = (one, sid, what) => {
    const waitMs = doneAt(one, net.now) - net.now;
    // A resumed process handles its timers before its messages.
    const behindMs = what.type === 'message' ? 0.01 : 0;
    if (waitMs === 0) input(one, sid, what);
    else net.at(waitMs + behindMs, () => input(one, sid, what));
  };

  const ask = (one: PeerId): SessionId => {
    const signed = net.proposal(one, message, { salt: seed });
    known.set(signed.sid, signed);
    begin(one, signed);
    return signed.sid;
  };
  const first = ask(dead);
  let sids: readonly SessionId[] = [];
  net.at(rng.between(0, 60), () => {
    // A host that already has a session for the request waits for it instead of starting another.
    sids = REQUESTERS.map((one) => (net.node(one).sessions.has(first) ? first : ask(one)));
  });
  const ends = () => sids.map((sid, i) => net.outcomes(REQUESTERS[i] as PeerId, sid)[0]);
  net.runUntil(() => sids.length > 0 && !ends().includes(undefined));
  // There is no guarantee if the dead host finished a signature and delivered it to only one of
  // them.
  if (net.outcomes(dead, first).length > 0) return ['lost'];
  return ends().map((end) =>
    end?.state === 'completed' ? toHex(end.result.signature) : `${end?.state}`,
  );
}

const SEEDS = Array.from({ length: 100 }, (_, seed) => seed);

it.each<Case>([
  { n: 3, threshold: 2, pooled: false, longestMs: 0 },
  { n: 3, threshold: 2, pooled: false, longestMs: 600 },
  { n: 3, threshold: 2, pooled: true, longestMs: 600 },
  { n: 5, threshold: 3, pooled: false, longestMs: 300 },
])(
  'S6: two hosts return the same signature: $threshold of $n, pooled: $pooled, pauses of $longestMs ms',
  (each) => {
    const signatures = SEEDS.map((seed) => signaturesFor(seed, each));
    const diverged = SEEDS.filter((seed) => new Set(signatures[seed]).size > 1);
    expect(diverged, 'seeds with two signatures').toEqual([]);
    expect(
      signatures.flat().filter((signature) => /^[0-9a-f]{64,}$/.test(signature)).length,
    ).toBeGreaterThan(20);
  },
);
