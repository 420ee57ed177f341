/** Tests the JIT warm-up, which simulates failovers in memory without blocking the event loop. */

import { expect, it, onTestFinished, vi } from 'vitest';
import { LIMITS } from '../../src/base/limits.ts';
import { warmUp } from '../../src/election/warm-up.ts';
import { systemRandom } from '../../src/system/system.ts';

/**
 * A lower bound on the inputs per failover: two voting rounds and two entries between two voters.
 */
const INPUTS = 15;

it('the warm-up runs the given number of failovers without blocking the event loop', async () => {
  const turnsFor = async (takes: number): Promise<number> => {
    let turns = 0;
    const nextTurn = async () => void turns++;
    await warmUp(takes, { random: systemRandom, nextTurn, isCancelled: () => false });
    return turns;
  };
  expect(await turnsFor(0)).toBe(0);
  const one = await turnsFor(1);
  expect(one).toBeGreaterThan(INPUTS);
  expect(await turnsFor(5)).toBeGreaterThan(one + 4 * INPUTS);
});

it('the warm-up ends early when the node stops', async () => {
  let turns = 0;
  const nextTurn = async () => void turns++;
  await warmUp(100, { random: systemRandom, nextTurn, isCancelled: () => turns >= 7 });
  expect(turns).toBe(7);
});

it.each([
  // No candidate can reach term 2 if that counts as impossibly high.
  ['no leader is elected', 'term', 2, 'INTERNAL'],
  ['a roster change is refused', 'rosterQueue', 0, 'BUSY'],
] as const)('the warm-up fails instead of hanging if %s', async (_name, limit, value, code) => {
  const spy = vi.spyOn(LIMITS as Record<typeof limit, number>, limit, 'get').mockReturnValue(value);
  onTestFinished(() => spy.mockRestore());
  const deps = { random: systemRandom, nextTurn: async () => {}, isCancelled: () => false };
  await expect(warmUp(1, deps)).rejects.toMatchObject({ code });
});
