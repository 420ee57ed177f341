/** Checks the tiers, their time budgets and the shards of `test/tiers.ts`. */
import { describe, expect, it } from 'vitest';
import { RECORDED_TIMES } from '../support/times/times.ts';
import {
  ALONE,
  BUDGETS,
  budgetProblems,
  costOf,
  excludedFrom,
  RELEASE_ONLY,
  shardsOf,
  testFiles,
  tierOf,
} from '../tiers.ts';

const files = testFiles();
const seconds = (cpu: number, wall = cpu) => ({ cpu, wall });

describe('the time budgets', () => {
  it('hold, and every file has a recorded time', () => {
    expect(budgetProblems(files, RECORDED_TIMES)).toEqual([]);
  });

  it('refuse a new file until its time is recorded, unless it is a soak test', () => {
    expect(budgetProblems(['dht/new', 'sim/new.soak'], {})).toEqual([
      expect.stringContaining('npm run test:record -- test/dht/new.test.ts'),
    ]);
  });

  it('refuse a file that takes its tier over the budget', () => {
    const problems = (cpu: number) =>
      budgetProblems(['cluster/a', 'cluster/b'], {
        'cluster/a': seconds(BUDGETS.ci - 10),
        'cluster/b': seconds(cpu),
      });
    expect(problems(10)).toEqual([]);
    expect(problems(11)).toEqual([expect.stringContaining('the ci tier')]);
  });
});

describe('the tiers', () => {
  it('list only files that exist', () => {
    expect([...RELEASE_ONLY, ...ALONE].filter((name) => !files.includes(name))).toEqual([]);
  });

  it.each([
    'cluster/compat',
    'cluster/demo',
    'cluster/failover',
    'cluster/nonce-reuse',
    'cluster/upgrade',
    'lan/partition',
  ])('run %s for every commit', (name) => {
    expect(files).toContain(name);
    expect(tierOf(name)).toBe('ci');
  });

  it('run the main job and the check of the budgets in npm test', () => {
    expect(['daemons/main-job', 'structure/tiers'].map((name) => tierOf(name))).toEqual([
      'quick',
      'quick',
    ]);
  });

  it.each([
    ['dht/new', seconds(1), 'quick'],
    ['dht/new', seconds(5), 'ci'],
    ['dht/new', seconds(1, 30), 'ci'],
    ['daemons/new', seconds(1), 'ci'],
    ['cluster/new', seconds(1), 'ci'],
    ['lan/new', seconds(1), 'ci'],
    ['sim/new.soak', seconds(1), 'soak'],
  ])('put %s with the times %j into the %s tier', (name, spent, tier) => {
    expect(tierOf(name, { [name]: spent })).toBe(tier);
  });

  it('reject an unknown tier', () => {
    expect(() => excludedFrom('ci,fast')).toThrow('quick, ci, release, soak');
  });
});

describe.each([1, 2, 4, 8])('%i shards', (count) => {
  const shards = shardsOf(count);

  it('have every regression test once, and the quick tier in the first shard', () => {
    expect(shards.flat().sort()).toEqual(files.filter((name) => tierOf(name) !== 'soak'));
    const later = shards.slice(1).flat();
    expect(later.filter((name) => tierOf(name) === 'quick')).toEqual([]);
  });

  it('take about the same time', () => {
    const costs = shards.map((shard) => shard.reduce((sum, name) => sum + costOf(name), 0));
    const mean = costs.reduce((sum, cost) => sum + cost) / count;
    expect(Math.max(...costs)).toBeLessThan(1.1 * mean);
  });
});
