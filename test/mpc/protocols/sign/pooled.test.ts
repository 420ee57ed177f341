/**
 * Tests one-round FROST signing with preprocessed (pooled) nonce commitments, and its failure
 * modes.
 */
import { describe, expect, it } from 'vitest';
import type { PeerId, SessionId } from '../../../../src/base/brands.ts';
import { utf8Bytes } from '../../../../src/base/bytes.ts';
import type { MessageBody } from '../../../../src/mpc/protocols/sign/machine/messages.ts';
import { SIGNING_TIMING } from '../../../../src/mpc/protocols/sign/machine/timing.ts';
import type { PooledCommitment } from '../../../../src/mpc/protocols/sign/nonces/types.ts';
import { createRng } from '../../../sim/random.ts';
import { scalarBytes } from '../../../support/toy-suite.ts';
import { badWire, Net, peer } from './net.ts';
import { Pools } from './pools.ts';

const message = utf8Bytes('in one exchange');
const PARTIES = [1, 2, 3, 4, 5].map(peer);

function setUp(threshold = 3, n = 5) {
  const pools = new Pools();
  const net = new Net({ threshold, n, nonces: pools.portOf });
  const signed = net.proposal(peer(1), message);
  const kinds = (sid: SessionId = signed.sid) => [
    ...new Set(net.sent.filter((s) => s.sid === sid).map((s) => net.decode(sid, s.envelope).kind)),
  ];
  return { net, pools, sealed: signed, sid: signed.sid, kinds };
}

const pairOf = ({ author, holderBoot, seq, hiding, binding }: PooledCommitment) => ({
  holder: author,
  boot: holderBoot,
  seq,
  hiding,
  binding,
});

/** Builds the package that a coordinator would sign, with one issued commitment per holder. */
function packageOf(
  issued: readonly PooledCommitment[],
  holders: readonly PeerId[],
  counter = 1,
): MessageBody {
  const pairs = holders.flatMap((holder) => {
    const one = issued.find(({ author }) => author === holder);
    return one === undefined ? [] : [pairOf(one)];
  });
  return { kind: 'pooled', boot: 1, counter, pairs };
}

function expectClean(net: Net, pools: Pools, named: readonly PeerId[] = []): void {
  pools.clear();
  expect(net.toy.violations).toEqual([]);
  expect(net.toy.liveNonces()).toBe(0);
  expect(net.blamed()).toEqual(named);
}

describe('a pooled attempt', () => {
  it.each([
    [2, 3],
    [3, 5],
    [7, 10],
  ])('completes in one round trip with %d of %d signers, skipping round one', (t, n) => {
    const { net, pools, sealed: signed, sid, kinds } = setUp(t, n);
    pools.issue(net, peer(1), 2);
    net.beginAll(signed, message, 0);
    net.run();
    for (let i = 1; i <= n; i++) expect(net.completion(peer(i), sid).attempts).toBeLessThan(2);
    expect(kinds().sort()).toEqual(['pooled', 'result', 'share']);
    expectClean(net, pools);
  });

  it.each([
    [2, 3],
    [7, 10],
  ])(
    'with %d of %d sends one package and share per other signer, one result per holder',
    (t, n) => {
      const { net, pools, sealed: signed, sid } = setUp(t, n);
      pools.issue(net, peer(1), 2);
      net.beginAll(signed, message, 0);
      net.run();
      const received = net.sent.map(({ envelope }) => net.decode(sid, envelope).kind);
      const count = (kind: string) => received.filter((one) => one === kind).length;
      expect([count('pooled'), count('share'), count('result')]).toEqual([t - 1, t - 1, n - 1]);
      expectClean(net, pools);
    },
  );

  it("S3: sends the coordinator's share to the signers if none of theirs arrive", () => {
    const { net, pools, sealed: signed, sid } = setUp();
    pools.issue(net, peer(1), 2);
    net.wire = ({ to, envelope, message: { kind } }) =>
      to === peer(1) && kind === 'share' ? [] : [{ envelope, delayMs: 1 }];
    net.beginAll(signed, message, 0);
    net.runUntil(() => net.outcomes(peer(2), sid).length > 0);
    expect(net.completion(peer(2), sid).attempts).toBe(1);
    expect(net.now).toBeGreaterThanOrEqual(SIGNING_TIMING.exchangeMs);
    net.run();
    expectClean(net, pools);
  });

  it('falls back to round one while the pool is short, then uses the pool again', () => {
    const { net, pools, sealed: signed, kinds } = setUp();
    net.beginAll(signed, message);
    net.run();
    expect(kinds()).toContain('commitRequest');
    pools.issue(net, peer(1), 1);
    const next = net.proposal(peer(1), message, { salt: 1, fresh: true });
    net.beginAll(next, message);
    net.run();
    expect(kinds(next.sid)).not.toContain('commitRequest');
    expectClean(net, pools);
  });

  it('N1: lets a restarted signer report its lost pair without blame, and others sign', () => {
    const { net, pools, sealed: signed, sid, kinds } = setUp();
    pools.issue(net, peer(1), 1);
    for (const one of PARTIES.slice(1)) net.restart(one);
    net.beginAll(signed, message);
    net.run();
    expect(kinds()).toContain('spent');
    expect(pools.lost.length).toBeGreaterThan(0);
    for (const one of PARTIES) expect(net.completion(one, sid).state).toBe('completed');
    expectClean(net, pools);
  });

  it('S3: completes although faulty signers keep issuing pairs and reporting them lost', () => {
    const { net, pools, sealed: signed, sid } = setUp();
    const faulty = [peer(2), peer(3)];
    pools.issue(net, peer(1), 1);
    net.wire = ({ message: m, envelope }) => {
      if (m.kind === 'pooled') {
        pools.issue(net, peer(1), 1);
        for (const one of faulty) pools.of(net, one).store.clear();
      }
      return [{ envelope, delayMs: 1 }];
    };
    net.beginAll(signed, message, 0);
    net.runUntil(() => net.outcomes(peer(1), sid).length > 0 || net.now > 200);
    expect(net.completion(peer(1), sid).attempts).toBe(3);
  });

  it.each([
    ['its stream closes', (peer: PeerId) => ({ type: 'gone', peer }) as const],
    ['it refuses', (from: PeerId) => ({ type: 'refused', from, code: 'BUSY' }) as const],
  ])('replaces a signer as soon as %s, without waiting for a timeout', (_when, inputFor) => {
    const { net, pools, sealed: signed, sid } = setUp();
    pools.issue(net, peer(1), 2);
    net.beginAll(signed, message, 0);
    let struck: PeerId | undefined;
    net.wire = ({ message: m, to, envelope }) => {
      if (m.kind === 'pooled' && struck === undefined) {
        struck = to;
        net.at(0, () => net.kill(to));
        net.at(5, () => net.input(peer(1), sid, inputFor(to)));
      }
      return [{ envelope, delayMs: 1 }];
    };
    net.runUntil(() => net.outcomes(peer(1), sid).length > 0);
    expect(net.completion(peer(1), sid).attempts).toBe(2);
    expect(net.now).toBeLessThan(50);
    net.run();
    expect(net.blamed()).toEqual([]);
  });

  it('S3: gets a new coordinator soon after the old one disconnects', () => {
    const { net, pools, sealed: signed, sid } = setUp();
    pools.issue(net, peer(1), 1);
    net.beginAll(signed, message, 0);
    net.at(1, () => net.kill(peer(1)));
    for (const one of PARTIES.slice(1)) {
      net.at(2, () => net.input(one, sid, { type: 'gone', peer: peer(1) }));
    }
    net.runUntil(() => PARTIES.slice(1).every((one) => net.outcomes(one, sid).length > 0));
    expect(net.now).toBeLessThan(400);
    expect(net.blamed()).toEqual([]);
  });

  it('S5: blames the signer of a wrong share', () => {
    const { net, pools, sealed: signed, sid } = setUp();
    pools.issue(net, peer(1), 2);
    let culprit: PeerId | undefined;
    net.wire = ({ from, envelope, message: m }) => {
      if (m.kind !== 'share' || from === peer(1)) return [{ envelope, delayMs: 1 }];
      culprit ??= from;
      if (from !== culprit) return [{ envelope, delayMs: 1 }];
      const wrong = net.seal(from, sid, { ...m, share: scalarBytes(5n) });
      return [{ envelope: wrong, delayMs: 1 }];
    };
    net.beginAll(signed, message, 0);
    net.run();
    expect(net.completion(peer(1), sid).culprits).toEqual([culprit]);
    expectClean(net, pools, culprit === undefined ? [] : [culprit]);
  });
});

describe('N1, N2: a nonce pair yields at most one share', () => {
  it('when a package arrives twice, in any session state', () => {
    const { net, pools, sealed: signed, sid } = setUp();
    pools.issue(net, peer(1), 1);
    net.wire = ({ envelope, message: m }) =>
      m.kind === 'pooled'
        ? [1, 1, 3, 700].map((delayMs) => ({ envelope, delayMs }))
        : [{ envelope, delayMs: 2 }];
    net.beginAll(signed, message, 0);
    net.run();
    for (const one of PARTIES) {
      const events = net.machine(one, sid).events.filter(({ kind }) => kind === 'share');
      expect(events.length).toBeLessThan(2);
    }
    expectClean(net, pools);
  });

  it('when another coordinator names it, which gets a `spent` reply instead', () => {
    const { net, pools, sealed: signed, sid } = setUp();
    const issued = pools.issue(net, peer(1), 1);
    pools.of(net, peer(1)).pool.prune(() => true);
    net.beginAll(signed, message, 0);
    net.runUntil(() => net.node(peer(3)).sessions.has(sid));
    const body = packageOf(issued, [peer(2), peer(3), peer(4)]);
    net.inject(peer(2), peer(3), sid, net.seal(peer(2), sid, body));
    const responses = net.sent.filter(({ from, to }) => from === peer(3) && to === peer(2));
    expect(responses.map((s) => net.decode(sid, s.envelope).kind)).toEqual(['spent']);
    net.run();
    expectClean(net, pools);
  });

  it('S5: when two sessions of one coordinator name it, and nobody is blamed', () => {
    const { net, pools } = setUp();
    const issued = pools.issue(net, peer(1), 1);
    pools.of(net, peer(1)).pool.prune(() => true);
    const signers = [1, 2, 3].map(peer);
    const sids = [1, 2].map((salt) => {
      const signed = net.proposal(peer(1), message, { salt, fresh: true });
      for (const one of PARTIES) net.begin(one, signed, message);
      net.runUntil(() => PARTIES.every((one) => net.node(one).sessions.has(signed.sid)));
      const seal = net.seal(peer(1), signed.sid, packageOf(issued, signers, 9));
      for (const one of [2, 3]) net.inject(peer(1), peer(one), signed.sid, seal);
      return signed.sid;
    });
    const [first, second] = sids as [SessionId, SessionId];
    const shares = (sid: SessionId, one: PeerId) =>
      net.machine(one, sid).events.filter(({ kind }) => kind === 'share').length;
    expect([2, 3].map((one) => shares(first, peer(one)))).toEqual([1, 1]);
    expect([2, 3].map((one) => shares(second, peer(one)))).toEqual([0, 0]);
    const responses = net.sent
      .filter(({ from, to, sid }) => from !== peer(1) && to === peer(1) && sid === second)
      .map(({ envelope }) => net.decode(second, envelope).kind);
    expect(responses.filter((kind) => kind === 'spent')).toHaveLength(2);
    net.run();
    for (const one of PARTIES) expect(net.completion(one, second).culprits).toEqual([]);
    expectClean(net, pools);
  });

  it('when the coordinator swaps its points, which consumes the pair without signing', () => {
    const { net, pools, sealed: signed, sid } = setUp();
    const issued = pools.issue(net, peer(1), 1);
    net.wire = ({ envelope, message: m, to }) => {
      if (m.kind !== 'pooled' || to === peer(1)) return [{ envelope, delayMs: 1 }];
      const pairs = m.pairs.map((pair) => ({ ...pair, hiding: scalarBytes(77n) }));
      const lie = net.seal(peer(1), sid, { ...m, pairs });
      return [{ envelope: lie, delayMs: 1 }];
    };
    net.beginAll(signed, message, 0);
    net.run();
    for (const one of PARTIES) expect(net.completion(one, sid).attempts).toBeGreaterThan(0);
    for (const { author, seq } of issued) {
      const { store } = pools.of(net, author);
      const keyEpoch = { keyId: net.dealt.key.keyId, epoch: 0 };
      const taken = store.take(keyEpoch, peer(1), seq);
      const members = net.sent.some(({ to, envelope }) => {
        const sent = net.decode(sid, envelope);
        return to === author && sent.kind === 'pooled';
      });
      if (members) expect(taken).toBeUndefined();
      else if (taken !== undefined) net.suite.wipeNonces(taken.nonces);
    }
    expectClean(net, pools);
  });
});

describe('pooled signing on a lossy network', () => {
  it('N1, S1, S5: completes despite random kills and restarts, without nonce reuse', () => {
    for (let seed = 0; seed < 40; seed++) {
      const rng = createRng(seed);
      const { net, pools, sealed: signed, sid } = setUp();
      const weather = { drop: 0.15, duplicate: 0.3, delay: 30, straggle: 0, straggleMs: 0 };
      net.wire = badWire(rng, weather);
      for (const coordinator of PARTIES) pools.issue(net, coordinator, 1 + rng.below(3));
      net.beginAll(signed, message);
      const victims = PARTIES.filter(() => rng.chance(0.5));
      for (const victim of victims) {
        net.at(rng.between(0, 100), () => net.kill(victim));
        for (const one of PARTIES) {
          net.at(rng.between(0, 300), () => net.input(one, sid, { type: 'gone', peer: victim }));
        }
        if (rng.chance(0.7) || victims.length > 2) {
          net.at(rng.between(400, 1_400), () => {
            net.restart(victim);
            if (rng.chance(0.5)) pools.issue(net, victim, 1);
            net.begin(victim, signed, message);
          });
        }
      }
      net.run();
      for (const [id, node] of net.nodes) {
        if (!node.alive) continue;
        expect(net.outcomes(id, sid).at(-1)?.state, `seed ${seed}`).toBe('completed');
      }
      expect(net.toy.violations, `seed ${seed}`).toEqual([]);
      expect(net.blamed(), `seed ${seed}`).toEqual([]);
    }
  });
});
