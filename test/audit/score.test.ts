import { describe, expect, it } from 'vitest';
import { type Posture, scoreOf, WEIGHTS } from '../../src/audit/score.ts';
import { testRandom } from '../support/world.ts';

const NAMES = Object.keys(WEIGHTS) as (keyof Posture)[];
const BEST = Object.fromEntries(NAMES.map((name) => [name, 0])) as unknown as Posture;

describe('the security score', () => {
  it('is 100 with no weaknesses, and 0 with all of them', () => {
    expect(scoreOf(BEST)).toEqual({ score: 100, findings: [] });
    const worst = Object.fromEntries(NAMES.map((name) => [name, 1e6])) as unknown as Posture;
    expect(scoreOf(worst).score).toBe(0);
  });

  it('never rises when an input gets worse, and reports the points that each remedy gains', () => {
    const random = testRandom('posture');
    for (let i = 0; i < 500; i++) {
      const values = [...random.bytes(NAMES.length)].map((byte) => byte % 7);
      const posture = Object.fromEntries(NAMES.map((n, at) => [n, values[at]])) as never as Posture;
      const { score, findings } = scoreOf(posture);
      for (const name of NAMES) {
        const worse = scoreOf({ ...posture, [name]: posture[name] + 1 });
        expect(worse.score).toBeLessThanOrEqual(score);
        const repaired = scoreOf({ ...posture, [name]: 0 });
        const points = findings.find(({ what }) => what === name)?.points ?? 0;
        expect(repaired.score).toBe(score + points);
      }
    }
  });
});
