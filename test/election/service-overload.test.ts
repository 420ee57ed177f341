/** Tests which hosts extend their election timeout, in virtual time. */
import { afterEach, expect, it } from 'vitest';
import { fay, gus, hal } from '../roster/support.ts';
import { overloadedClock } from '../support/overloaded-clock.ts';
import { admit, ElectionLab, now, sleep, TIMING, until } from './service-lab.ts';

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
  lab = new ElectionLab(3, 3, overloadedClock(110));
  await lab.start(3, { mayRest: isDefault });
  expect((await silence()) > 4).toBe(isDefault);
});

it('a join in a large cluster keeps a silent leader in office, but only for a while', async () => {
  lab = new ElectionLab(3, 5);
  await lab.start(3);
  const leader = await lab.leader();
  for (const signer of [fay, gus, hal]) await leader.election.propose(admit(signer));
  await lab.agreed();
  expect(await silence()).toBeGreaterThan(3.5);
  await sleep(30 * TIMING.timeoutMs);
  expect(await silence()).toBeLessThan(2.5);
});

it.each([true, false])('lost leaders extend the timeout only by default: %s', async (isDefault) => {
  lab = new ElectionLab(3);
  await lab.start(3, { mayRest: isDefault });
  for (let lost = 0; lost < 4; lost++) await silence();
  expect((await silence()) > 3).toBe(isDefault);
});
