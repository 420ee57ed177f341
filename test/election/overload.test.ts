/** Tests the backoff of the election timeout, and how the machine uses the grace period. */
import { expect, it } from 'vitest';
import { TimeoutBackoff } from '../../src/election/timeout-backoff.ts';
import { Cluster, TIMING } from './harness.ts';

const { timeoutMs } = TIMING;

/** Returns the grace period after each loss of a leader. All times are in seconds. */
function gracesAfter(losses: readonly number[], backoff = new TimeoutBackoff(1_000, 3)): number[] {
  return losses.map((at) => {
    backoff.lost(at * 1_000);
    return backoff.graceMs(at * 1_000) / 1_000;
  });
}

it('doubles the timeout in a burst of elections, and halves it after stable periods', () => {
  const backoff = new TimeoutBackoff(1_000, 3);
  expect(gracesAfter([0, 3, 6, 10, 16, 26], backoff)).toEqual([0, 0, 1, 3, 7, 7]);
  expect([55, 56, 86, 116].map((at) => backoff.graceMs(at * 1_000) / 1_000)).toEqual([7, 3, 1, 0]);
});

it('keeps the timeout if leaders are lost less often', () => {
  expect(gracesAfter([0, 5, 16, 21, 32])).toEqual([0, 0, 0, 0, 0]);
});

it.each([
  [4, 5, 0],
  [5, 6, 1],
  [9, 10, 5],
  [24, 25, 7],
  [25, 25, 0],
  [25, 24, 0],
])('a change from %d to %d members adds %d s to the timeout for 30 s', (before, after, grace) => {
  const backoff = new TimeoutBackoff(1_000, before);
  expect(backoff.graceMs(0)).toBe(0);
  backoff.resized(after, 0);
  expect([0, 29_999, 30_000].map((at) => backoff.graceMs(at) / 1_000)).toEqual([grace, grace, 0]);
});

/** Returns a cluster led by A, in which the given hosts have a grace period of four timeouts. */
function overloaded(names: string): Cluster {
  const cluster = new Cluster({ voters: 'ABC' });
  cluster.elect('A');
  for (const name of names) cluster.host(name).override = { graceMs: 4 * timeoutMs };
  return cluster;
}

it('keeps a silent leader until the grace period ends', () => {
  const cluster = overloaded('ABC');
  cluster.cut('A', 'BC');
  cluster.run(4 * timeoutMs);
  expect(cluster.leaders()).toBe('A:A1 B:A1 C:A1');
  cluster.run(2 * timeoutMs);
  expect(cluster.leaders()).toBe('A:- B:B2 C:B2');
});

it('fails over as fast as the healthiest voter', () => {
  const cluster = overloaded('B');
  cluster.kill('A');
  cluster.run(1.5 * timeoutMs);
  expect(cluster.leaders()).toBe('B:C2 C:C2');
});

it('replaces a killed leader at once', () => {
  const cluster = overloaded('ABC');
  cluster.kill('A');
  cluster.close('A');
  cluster.run(timeoutMs / 2);
  expect(cluster.leaders()).toBe('B:B2 C:B2');
});

it('adds the grace period to the three timeouts that a non-voter waits', () => {
  const cluster = new Cluster({ voters: 'A', others: 'D' });
  cluster.host('D').override = { graceMs: 4 * timeoutMs };
  cluster.elect('A');
  cluster.pause('A');
  cluster.run(6 * timeoutMs);
  expect(cluster.leaders()).toBe('A:A1 D:A1');
  cluster.run(2 * timeoutMs);
  expect(cluster.leaders()).toBe('A:A1 D:-');
});
