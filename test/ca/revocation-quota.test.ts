/** No single requester may fill a managed CA's revocation list. */
import { describe, expect, it } from 'vitest';
import { DAY_MS, HOUR_MS, type ManagedKey } from '../../src/ca/types.ts';
import { type Host, Lab, type LabOptions, withhold } from './lab.ts';

const ADOPTED = { isAdopted: true, longestLifetimeMs: undefined };
const EXHAUSTED = { details: { rule: 'ca-total-quota' } };

/** Adds certificates to every running host's inventory, and returns their serials. */
async function issue(lab: Lab, count: number) {
  const leaves = Array.from({ length: count }, () => lab.leaf({}, 0));
  for (const { ca, id } of lab.hosts.filter(({ handlers }) => handlers))
    for (const { message } of leaves)
      await ca.state.inventory.reserve(message, { source: 'manual', via: id, by: '' });
  return leaves.map(({ serial }) => serial);
}

it('leaves half of the list to the others, despite withheld lists, restarts and time', async () => {
  const lab = await Lab.open();
  const [a, b, c] = lab.hosts;
  for (let i = 0; i < 10; i++)
    await withhold(lab, c, await issue(lab, 1_000), lab.now, `login u${i}`);
  await lab.start(a);
  await lab.start(b);
  await lab.advance(DAY_MS + HOUR_MS);
  await expect(withhold(lab, c, ['aa'])).rejects.toMatchObject(EXHAUSTED);
  const { list } = await lab.run(lab.revoke(a, ['bb']));
  expect([...list.entries.keys()]).toEqual(['bb']);
});

it.each(['login bob', 'token bob'])('does not let %s exhaust any host', async (bob) => {
  const lab = await Lab.open({ key: ADOPTED });
  const results = [];
  for (let i = 0; i < 9; i++) {
    const serials = await issue(lab, 500);
    const requests = lab.hosts.map((host) => lab.revoke(host, serials, bob));
    results.push(...(await lab.run(Promise.allSettled(requests))));
  }
  expect(results[0]).toMatchObject({ status: 'fulfilled' });
  expect(results.at(-1)).toMatchObject({ reason: EXHAUSTED });
  for (const host of lab.hosts)
    await lab.run(lab.revoke(host, await issue(lab, 500), 'login alice'));
});

it('charges a failed request once, however often it is retried', async () => {
  const lab = await Lab.open({ key: ADOPTED });
  const [a] = lab.hosts;
  const serials = await issue(lab, 50);
  lab.partition(a);
  for (let i = 0; i < 3; i++) {
    await expect(lab.run(lab.revoke(a, serials))).rejects.toThrow('too few holders');
    await lab.start(a);
  }
  expect(a.ca.state.revocationTotals.fraction).toBe(50 / 5_000);
});

describe('one holder', () => {
  async function holder(key: Partial<ManagedKey> = ADOPTED, options: LabOptions = {}) {
    const lab = await Lab.open({ ...options, key });
    const [a, b, c] = lab.hosts;
    const fresh = (length: number) => Array.from({ length }, () => lab.leaf({}, 0).serial);
    const charge = (via: Host, by: string, serials = fresh(1)) =>
      a.ca.state.revocationTotals.charge({ via: via.id, by }, serials);
    return { lab, a, b, c, fresh, charge };
  }

  it.each([
    [2, 3, 5_000],
    [3, 3, 10_000],
    [2, 5, 2_500],
    [3, 5, 5_000],
  ])('of a %i-of-%i key allows each host %i', async (threshold, hosts, limit) => {
    const { b, c, fresh, charge } = await holder(ADOPTED, { threshold, hosts });
    await charge(b, 'owner', fresh(limit));
    await expect(charge(b, 'owner')).rejects.toMatchObject(EXHAUSTED);
    await charge(c, 'owner');
  });

  it('charges only the user under a guard', async () => {
    const { b, fresh, charge } = await holder({ ...ADOPTED, guard: {} as never });
    await charge(b, 'login bob', fresh(5_000));
    await charge(b, 'login alice');
    await expect(charge(b, 'login bob')).rejects.toThrow('user bob has a remaining quota of 0');
  });

  it('allows retries and renewals above the limit', async () => {
    const { lab, a, b, fresh, charge } = await holder();
    const serials = fresh(5_000);
    await charge(b, 'owner', serials);
    await lab.run(lab.revoke(a, fresh(10)));
    await expect(charge(b, 'owner', serials)).resolves.toBeUndefined();
    await expect(charge(b, 'owner', [])).resolves.toBeUndefined();
  });

  it.each([
    ['a new', {}, 0],
    ['an adopted', ADOPTED, 1 / 5_000],
  ])('of %s CA refunds a charge only after its latest entry expires', async (_, key, last) => {
    const { lab, a, b, charge } = await holder(key);
    for (let i = 0; i < 2; i++) {
      await charge(b, 'owner', ['aa']);
      await lab.advance(14 * DAY_MS);
      expect(a.ca.state.revocationTotals.fraction).toBe(1 / 5_000);
    }
    await lab.advance(3 * DAY_MS);
    expect(a.ca.state.revocationTotals.fraction).toBe(last);
    expect([...a.disk.keys()].some((row) => row.includes('/charge/'))).toBe(last > 0);
  });
});
