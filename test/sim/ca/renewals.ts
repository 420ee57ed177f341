/** Simulates months of weekly certificates that are renewed every four days, on three hosts. */
import { expect } from 'vitest';
import { DAY_MS, HOUR_MS, type Leaf } from '../../../src/ca/types.ts';
import { Lab } from '../../ca/lab.ts';

/** Asserts that storage levels off, that no list expires, and that no revocation ends early. */
export async function renewalsLevelOff(services: number, days: number): Promise<void> {
  const lab = await Lab.open();
  const { hosts, rng } = lab;
  const bytesByDay: number[] = [];
  let revoked: Leaf[] = [];
  let [issued, oldestListMs, longestList] = [0, 0, 0];
  for (let day = 0; day < days; day++) {
    // Each month, one host is down for nine days, which is longer than a list lasts.
    const victim = hosts[Math.floor(day / 30) % 3]!;
    if (day % 30 === 10) lab.crash(victim);
    if (day % 30 === 19) await lab.start(victim);
    const online = hosts.filter(({ handlers }) => handlers);
    for (let service = day % 4; service < services; service += 4, issued++) {
      const leaf = await lab.issue(rng.pick(online), lab.leaf({ names: [`s${service}.lab`] }));
      // Nothing is revoked for most of the month, so only renewal keeps the list valid.
      if (day % 30 >= 8 || service >= 20) continue;
      await lab.run(lab.revoke(rng.pick(online), [leaf.serial]));
      revoked.push(leaf);
    }
    for (let hour = 0; hour < 24; hour++) {
      await lab.advance(HOUR_MS);
      revoked = revoked.filter(({ until }) => until > lab.now);
      for (const { from, entries } of online.map(({ lists }) => lists.newest!)) {
        oldestListMs = Math.max(oldestListMs, lab.now - from);
        longestList = Math.max(longestList, entries.size);
        const lost = revoked.find(({ serial }) => !entries.has(serial));
        if (lost) expect.fail(`the revocation of ${lost.serial} ended early`);
      }
    }
    const sizes = online.map(({ disk }) =>
      [...disk].reduce((sum, [key, value]) => sum + key.length + value.length, 0),
    );
    bytesByDay.push(Math.max(...sizes));
  }
  const [firstMonth, later] = [bytesByDay.slice(0, 30), bytesByDay.slice(30)].map((bytes) =>
    Math.max(...bytes),
  );
  const { rows } = hosts[0].ca.state.inventory.usage;
  const oldestListHours = Math.ceil(oldestListMs / HOUR_MS);
  console.log({ days, issued, rows, firstMonth, later, oldestListHours, longestList });
  expect(rows).toBeGreaterThan(3 * services);
  expect(later).toBeLessThan(1.1 * firstMonth!);
  expect(oldestListMs).toBeLessThan(2 * DAY_MS);
  expect(longestList).toBe(8 * 5);
}
