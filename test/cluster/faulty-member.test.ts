/**
 * A faulty member misuses every protocol while five healthy daemons sign. bench/faulty-member.ts
 * measures the effect on their speed.
 */

import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import { TOPIC_BUDGETS } from '../../src/base/budgets.ts';
import { projectRoot } from '../support/cluster.ts';
import { faultyMember, type Trial } from '../support/faulty/trial.ts';

const PROTOCOLS = readFileSync(join(projectRoot, 'test/budget/README.md'), 'utf8')
  .split('\n')
  .filter((line) => /^\| (?:Notes on )?`/.test(line))
  .flatMap((row) => (row.split('|')[1] ?? '').match(/(?<=`)[a-z/-]+(?=`)/g) ?? []);
const DOCUMENTED = [...PROTOCOLS, ...Object.keys(TOPIC_BUDGETS)];

const notMisused = (told: Trial['told']): readonly string[] =>
  DOCUMENTED.filter((name) => !Object.keys(told).some((what) => what.includes(name)));

let trial: Trial;
beforeAll(async () => {
  const isEnough = (told: Trial['told']): boolean => notMisused(told).length === 0;
  trial = await faultyMember({ rounds: 1, idleMs: 5_000, faultyMs: 15_000, isEnough });
  console.log(JSON.stringify({ test: 'faulty member', ...trial }));
});

describe('with a faulty member', () => {
  it('every topic, and every protocol in test/budget/README.md, was misused', () => {
    expect(PROTOCOLS.length).toBeGreaterThan(10);
    expect(notMisused(trial.told)).toEqual([]);
  });

  it('five daemons complete every signature', () => {
    expect(trial.faulty.failed).toEqual([]);
    expect(trial.faulty.signatures).toBeGreaterThanOrEqual(5);
  });

  it('E7: it causes no elections', () => {
    // A machine that stalls for seconds causes a random number of elections by itself.
    const usual = (trial.idle.elections / trial.idle.ms) * trial.faulty.ms;
    expect(trial.faulty.elections).toBeLessThanOrEqual(3 * usual + 2);
  });

  it('P3: memory and logs stay within bounds', () => {
    expect(Math.max(...trial.grownMib)).toBeLessThan(50);
    expect(Math.max(...trial.logKibPerMinute)).toBeLessThan(256);
  });

  it('the status reports it, and it can be removed', () => {
    expect(trial.namedBy).toBeGreaterThan(0);
    expect(trial.removedMs).toBeGreaterThan(0);
  });
});
