/**
 * Kills parties at every step of a signing session. The request must complete as long as at least
 * `threshold` holders survive (S3).
 */
import { describe, expect, it } from 'vitest';
import type { PeerId } from '../../../../src/base/brands.ts';
import { utf8Bytes } from '../../../../src/base/bytes.ts';
import { Net, peer } from './net.ts';

const message = utf8Bytes('survives');
const T = 3;
const N = 5;
const HOLDERS = [1, 2, 3, 4, 5].map(peer);

/** Runs a session and kills `victims[i]` just before step `steps[i]`. */
function runWithKills(proposer: PeerId, victims: readonly PeerId[], steps: readonly number[]) {
  const net = new Net({ threshold: T, n: N });
  const signed = net.proposal(proposer, message);
  net.beforeStep = () => {
    victims.forEach((victim, i) => {
      if (net.steps === steps[i]) net.kill(victim);
    });
  };
  net.beginAll(signed, message);
  const living = HOLDERS.filter((one) => !victims.includes(one));
  const done = () => living.every((one) => net.outcomes(one, signed.sid).length > 0);
  net.runUntil(done);
  return { net, sealed: signed, living, tookMs: net.now };
}

function expectCompleted({ net, sealed: signed, living, tookMs }: ReturnType<typeof runWithKills>) {
  for (const one of living) net.completion(one, signed.sid);
  expect(net.toy.violations).toEqual([]);
  expect(net.blamed()).toEqual([]);
  return tookMs;
}

/** Number of steps in a session without faults. */
const STEPS = (() => {
  const { net } = runWithKills(peer(1), [], []);
  return net.steps;
})();

describe('killing a party at any step', () => {
  it('covers more than 20 steps', () => {
    expect(STEPS).toBeGreaterThan(20);
  });

  it('lets another coordinator complete if the victim is a proposer with a share (S3)', () => {
    let slowest = 0;
    for (let step = 1; step <= STEPS; step++) {
      slowest = Math.max(slowest, expectCompleted(runWithKills(peer(1), [peer(1)], [step])));
    }
    // Allow one takeover timeout and one share exchange.
    expect(slowest).toBeLessThan(1_500);
  });

  it('lets a holder complete if the victim is a proposer without a share (S3)', () => {
    for (let step = 1; step <= STEPS; step++) {
      expectCompleted(runWithKills(peer(9), [peer(9)], [step]));
    }
  });

  it('lets other signers complete within 1.5 s if the victim is another holder (S3)', () => {
    for (const [i, victim] of HOLDERS.slice(1).entries()) {
      for (let step = 1 + (i % 2); step <= STEPS; step += 2) {
        const took = expectCompleted(runWithKills(peer(1), [victim], [step]));
        expect(took).toBeLessThan(1_500);
      }
    }
  });

  it('lets the rest complete if n - t parties die, including the proposer (S3)', () => {
    for (const other of HOLDERS.slice(1)) {
      for (let step = 1; step <= STEPS; step += 3) {
        const took = expectCompleted(runWithKills(peer(1), [peer(1), other], [step, step + 3]));
        expect(took).toBeLessThan(5_000);
      }
    }
  });
});

describe('a signer whose package arrives late', () => {
  it('completes with the shares that arrived before the package', () => {
    const net = new Net({ threshold: T, n: N });
    const signed = net.proposal(peer(1), message);
    net.wire = ({ to, envelope, message: { kind } }) => [
      { envelope, delayMs: kind === 'package' && to === peer(3) ? 200 : 1 },
    ];
    net.beginAll(signed, message);
    // By this time the signers have exchanged their shares.
    for (const i of [1, 2]) net.at(150, () => net.kill(peer(i)));
    net.run();
    for (const i of [3, 4, 5]) {
      expect(net.completion(peer(i), signed.sid).result.signers).toEqual([1, 2, 3].map(peer));
    }
  });
});

describe('two signers whose coordinator falls silent before other holders know of the session', () => {
  const pairs = [2, 3, 4].flatMap((i) => [3, 4, 5].flatMap((j) => (i < j ? [[i, j]] : [])));

  it.each(pairs)('%i and %i take over first, whatever their ranks', (...pair) => {
    const net = new Net({ threshold: T, n: N });
    const signed = net.proposal(peer(1), message);
    const decided: readonly string[] = ['commitRequest', 'package'];
    net.wire = ({ from, envelope, message: { kind } }) =>
      from === peer(1) && !decided.includes(kind) ? [] : [{ envelope, delayMs: 1 }];
    for (const i of [1, ...pair]) net.begin(peer(i), signed, message);
    const coordinates = (one: PeerId): boolean =>
      net.machine(one, signed.sid).events.some(({ kind }) => kind === 'driving');
    net.run(10);
    net.runUntil(() => pair.map(peer).some(coordinates));
    // Allow one commitment round and one takeover timeout.
    expect(net.now).toBeLessThan(800);
  });
});

describe('fewer than t surviving holders', () => {
  it('expire at the deadline and list the silent parties without blame (S1, S4, S5)', () => {
    const net = new Net({ threshold: T, n: N });
    for (const i of [3, 4, 5]) net.kill(peer(i));
    const signed = net.proposal(peer(1), message);
    net.beginAll(signed, message);
    net.run();
    for (const i of [1, 2]) {
      const outcomes = net.outcomes(peer(i), signed.sid);
      expect(outcomes).toHaveLength(1);
      expect(outcomes[0]).toMatchObject({
        state: 'expired',
        culprits: [],
        silent: [3, 4, 5].map(peer).sort(),
        error: { code: 'SESSION_EXPIRED' },
      });
      expect(net.machine(peer(i), signed.sid).state.timers.size).toBe(0);
    }
    // Retries back off, so a minute of waiting does not flood the network.
    expect(net.sent.length).toBeLessThan(400);
  });
});

describe('a restarted party', () => {
  it('commits to new nonces and signs without reusing a nonce (N1)', () => {
    const all = HOLDERS.slice(0, 3);
    for (const victim of all) {
      // A three-party session has fewer steps, so the last iterations restart after it has ended.
      for (let step = 1; step <= 20; step++) {
        const net = new Net({ threshold: 3, n: 3 });
        const signed = net.proposal(peer(1), message);
        net.beforeStep = () => {
          if (net.steps !== step || net.node(victim).boot > 1 || !net.node(victim).alive) return;
          net.kill(victim);
          net.at(50, () => {
            net.restart(victim);
            net.begin(victim, signed, message);
          });
        };
        net.beginAll(signed, message);
        net.runUntil(() => all.every((one) => net.outcomes(one, signed.sid).length > 0));
        for (const one of all) net.completion(one, signed.sid);
        expect(net.toy.violations).toEqual([]);
        expect(net.blamed()).toEqual([]);
      }
    }
  });
});
