/** Checks the tiers, their time budgets and the shards of `test/tiers.ts`. */
import { describe, expect, it } from 'vitest';
import { RECORDED_TIMES, type Spent } from '../support/times/times.ts';
import {
  ALONE,
  ALWAYS_QUICK,
  BUDGETS,
  budgetProblems,
  CHECK_SECONDS,
  excludedFrom,
  RELEASE_ONLY,
  shardsOf,
  testFiles,
  tierOf,
  totalCost,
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

  const ciProblems = (name: string, spent: Spent) =>
    budgetProblems(['cluster/old', name], {
      'cluster/old': seconds(2 * 60 * (BUDGETS.ci - 1)),
      [name]: spent,
    });

  it.each([
    ['cluster/new', seconds(120, 180)],
    ['daemons/new', seconds(120, 60)],
  ])('accept %s with the times %j in the last minute of a tier', (name, spent) => {
    expect(ciProblems(name, spent)).toEqual([]);
  });

  it.each([
    ['cluster/new', seconds(121, 1)],
    ['cluster/new', seconds(1, 181)],
    ['daemons/new', seconds(1, 61)],
  ])('refuse %s with the times %j in the last minute of a tier', (name, spent) => {
    expect(ciProblems(name, spent)).toEqual([expect.stringContaining('the ci tier')]);
  });
});

describe('the tiers', () => {
  it('list only files that exist', () => {
    const listed = [...ALWAYS_QUICK, ...RELEASE_ONLY, ...ALONE];
    expect(listed.filter((name) => !files.includes(name))).toEqual([]);
  });

  it.each([
    'cluster/compat',
    'cluster/demo',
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

describe.each([2, 4, 8])('%i shards', (count) => {
  const shards = shardsOf(count);

  it('have every regression test once, and the quick tier in the first shard', () => {
    expect(shards.flat().sort()).toEqual(files.filter((name) => tierOf(name) !== 'soak'));
    const later = shards.slice(1).flat();
    expect(later.filter((name) => tierOf(name) === 'quick')).toEqual([]);
  });

  it('take about the same time', () => {
    const costs = shards.map((shard, i) => totalCost(shard) + (i === 0 ? CHECK_SECONDS : 0));
    const mean = costs.reduce((sum, cost) => sum + cost) / count;
    expect(Math.max(...costs)).toBeLessThan(1.1 * mean);
  });
});
