/**
 * Tests the signing state machine with messages that are too large for memory, where every group
 * commitment costs a hashing pass over the file.
 */
import { describe, expect, it } from 'vitest';
import { utf8Bytes } from '../../../../src/base/bytes.ts';
import { SIGNING_TIMING, withHashTime } from '../../../../src/mpc/protocols/sign/machine/timing.ts';
import { createRng } from '../../../sim/random.ts';
import { scalarBytes } from '../../../support/toy-suite.ts';
import { badWire, Net, type NetOptions, peer } from './net.ts';
import { Pools } from './pools.ts';

const message = utf8Bytes('as if it were a file of 100 MiB');
const HASH_MS = 200;
const ALL = [1, 2, 3, 4, 5].map(peer);

function setUp(more: Partial<NetOptions> = {}) {
  const net = new Net({ threshold: 3, n: 5, hashMs: HASH_MS, ...more });
  net.timing = () => withHashTime(SIGNING_TIMING, 2 * HASH_MS);
  const signed = net.proposal(peer(1), message);
  return { net, sealed: signed, sid: signed.sid };
}

function expectSound(net: Net): void {
  expect(net.toy.violations).toEqual([]);
  expect(net.toy.liveNonces()).toBe(0);
}

const passes = (net: Net, n: number): number =>
  net.hashed.filter(({ peerId }) => peerId === peer(n)).length;

describe('a large message', () => {
  it.each([1, 9])(
    'is signed with one hashing pass per host when peer %d proposes (S1)',
    (proposer) => {
      const { net } = setUp();
      const signed = net.proposal(peer(proposer), message);
      net.beginAll(signed, message);
      net.run();
      for (const one of ALL) {
        const { attempts, result } = net.completion(one, signed.sid);
        expect(attempts).toBe(1);
        expect(net.suite.verify(net.dealt.key.groupKey, message, result.signature)).toBe(true);
      }
      for (const n of [1, 2, 3, 4, 5]) expect(passes(net, n)).toBe(1);
      expectSound(net);
    },
  );

  it('is signed with preprocessed commitments', () => {
    const pools = new Pools();
    const { net, sealed: signed, sid } = setUp({ nonces: pools.portOf });
    pools.issue(net, peer(1), 2);
    net.beginAll(signed, message);
    net.run();
    for (const one of ALL) expect(net.completion(one, sid).attempts).toBe(1);
    pools.clear();
    expectSound(net);
  });

  it('is signed by other holders if a signer sends a wrong share (S5)', () => {
    const { net, sealed: signed, sid } = setUp();
    net.wire = ({ from, envelope, message: m }) => {
      if (from !== peer(2) || m.kind !== 'share') return [{ envelope, delayMs: 1 }];
      const share = { kind: 'share', attempt: m.attempt, share: scalarBytes(7n) } as const;
      return [{ envelope: net.seal(from, sid, share), delayMs: 1 }];
    };
    net.beginAll(signed, message);
    net.run();
    for (const one of ALL.filter((id) => id !== peer(2))) {
      expect(net.completion(one, sid).result.signers).not.toContain(peer(2));
      expect([...net.machine(one, sid).state.culprits.keys()]).toEqual([peer(2)]);
    }
    expectSound(net);
  });

  it('is signed despite message loss and crashes, without nonce reuse (N1)', () => {
    for (let seed = 0; seed < 15; seed++) {
      const rng = createRng(seed);
      const weather = { drop: 0.1, duplicate: 0.3, delay: 20, straggle: 0.1, straggleMs: 3_000 };
      const { net } = setUp({ wire: badWire(rng, weather) });
      const signed = net.proposal(peer(1), message, { salt: seed });
      net.beginAll(signed, message);
      const victims = [peer(1 + (seed % 5)), peer(1 + ((seed + 2) % 5))];
      for (const victim of victims) net.at(rng.between(0, 800), () => net.kill(victim));
      net.run();
      for (const one of ALL.filter((id) => !victims.includes(id))) {
        expect(net.outcomes(one, signed.sid).at(-1)?.state, `seed ${seed}`).toBe('completed');
      }
      expect(net.toy.violations, `seed ${seed}`).toEqual([]);
      expect(net.blamed(), `seed ${seed}`).toEqual([]);
    }
  });

  it('costs a bounded number of passes however many attempts a coordinator makes', () => {
    const { net, sealed: signed, sid } = setUp();
    net.begin(peer(2), signed, message);
    net.at(10, () => {
      const members = [1, 2, 3].map((n) => ({ n, holder: peer(n) }));
      for (let counter = 1_000; counter < 1_100; counter++) {
        const pairs = members.map(({ n, holder }) => ({
          holder,
          boot: 1,
          seq: counter,
          hiding: scalarBytes(BigInt(n * counter)),
          binding: scalarBytes(BigInt(n)),
        }));
        const envelope = net.seal(peer(5), sid, { kind: 'pooled', boot: 1, counter, pairs });
        net.inject(peer(5), peer(2), sid, envelope);
      }
    });
    net.run();
    expect(net.machine(peer(2), sid).state.hashesByPeer.get(peer(5))).toBe(32);
    expect(passes(net, 2)).toBeLessThan(64);
  });
});
