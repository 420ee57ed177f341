/**
 * Randomized signing tests on a network that drops, delays, duplicates and reorders messages. A
 * failure reports its seed.
 */
import { describe, expect, it } from 'vitest';
import { utf8Bytes } from '../../../../src/base/bytes.ts';
import { createRng } from '../../../sim/random.ts';
import { badWire, Net, peer } from './net.ts';

const SEEDS = 15;
const message = utf8Bytes('through the storm');

function storm(seed: number, drop: number): Net {
  const weather = { drop, duplicate: 0.3, delay: 20, straggle: 0.1, straggleMs: 3_000 };
  return new Net({ threshold: 3, n: 5, wire: badWire(createRng(seed), weather) });
}

describe('signing on a lossy network', () => {
  it.each([0, 0.1, 0.3])('completes everywhere without blame at a loss rate of %d (S5)', (drop) => {
    for (let seed = 0; seed < SEEDS; seed++) {
      const net = storm(seed, drop);
      const proposer = peer(seed % 2 === 0 ? 1 + (seed % 5) : 9);
      const signed = net.proposal(proposer, message, { salt: seed });
      net.beginAll(signed, message);
      net.run();
      const parties = [...new Set([proposer, ...[1, 2, 3, 4, 5].map(peer)])];
      for (const one of parties) {
        const outcome = net.outcomes(one, signed.sid).at(-1);
        expect(outcome?.state, `seed ${seed}`).toBe('completed');
        expect(net.machine(one, signed.sid).state.timers.size, `seed ${seed}`).toBe(0);
      }
      expect(net.toy.violations, `seed ${seed}`).toEqual([]);
      expect(net.toy.liveNonces(), `seed ${seed}`).toBe(0);
      expect(net.blamed(), `seed ${seed}`).toEqual([]);
    }
  });

  it('survives random kills and restarts while t holders live, without nonce reuse (N1)', () => {
    for (let seed = 0; seed < SEEDS; seed++) {
      const rng = createRng(~seed);
      const net = storm(seed, 0.1);
      const signed = net.proposal(peer(1), message, { salt: seed });
      net.beginAll(signed, message);
      const victims = [1, 2, 3, 4, 5].map(peer).filter(() => rng.chance(0.5));
      for (const victim of victims) {
        net.at(rng.between(0, 600), () => net.kill(victim));
        if (rng.chance(0.6) || victims.length > 2) {
          net.at(rng.between(1_000, 2_000), () => {
            net.restart(victim);
            net.begin(victim, signed, message);
          });
        }
      }
      net.run();
      for (const [id, node] of net.nodes) {
        if (!node.alive) continue;
        expect(net.outcomes(id, signed.sid).at(-1)?.state, `seed ${seed}`).toBe('completed');
      }
      expect(net.toy.violations, `seed ${seed}`).toEqual([]);
      expect(net.blamed(), `seed ${seed}`).toEqual([]);
    }
  });
});
