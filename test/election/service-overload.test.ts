/** Tests which hosts extend their election timeout, in virtual time. */
import { afterEach, expect, it, vi } from 'vitest';
import { ElectionLab, now, TIMING, until } from './service-lab.ts';

const overload = vi.hoisted(() => ({ ms: 0 }));
vi.mock('../../src/base/overload.ts', () => ({ graceMs: () => overload.ms }));

let lab: ElectionLab;
afterEach(() => lab.stop());

/** Drops all frames until no host has a leader. @returns how many election timeouts that took. */
async function silence(): Promise<number> {
  await lab.leader();
  const since = now();
  lab.net.tamper = () => 'drop';
  await until('no leader', () => lab.nodes.every(({ election }) => !election.leader()));
  lab.net.tamper = () => 'pass';
  return (now() - since) / TIMING.timeoutMs;
}

it.each([true, false])('overload extends the timeout only by default: %s', async (isDefault) => {
  overload.ms = 4 * TIMING.timeoutMs;
  lab = new ElectionLab(3);
  await lab.start(3, { mayRest: isDefault });
  expect((await silence()) > 4).toBe(isDefault);
});

it.each([true, false])('lost leaders extend the timeout only by default: %s', async (isDefault) => {
  overload.ms = 0;
  lab = new ElectionLab(3);
  await lab.start(3, { mayRest: isDefault });
  for (let lost = 0; lost < 4; lost++) await silence();
  expect((await silence()) > 3).toBe(isDefault);
});
