/** An adopted CA's entries never expire, so no single requester may fill its revocation list. */
import { describe, expect, it } from 'vitest';
import { claimCodec } from '../../src/ca/service/messages.ts';
import { nextList } from '../../src/ca/state/revocations.ts';
import { CA_LIMITS, DAY_MS, HOUR_MS, type ManagedKey } from '../../src/ca/types.ts';
import { type Host, Lab, type LabOptions } from './lab.ts';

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

/** Has the honest holders sign a list that none of them receives. */
function withhold(lab: Lab, host: Host, serials: readonly string[], requestedBy = 'owner') {
  const from = lab.now - (lab.now % 1_000);
  const message = host.ca.state.format.listMessage(nextList(host.lists, lab.key, from, serials));
  const claim = claimCodec.encode({ kind: 'list', from, serials });
  return lab.run(lab.sign(host, { message, claim, requestedBy }, 'signer'));
}

it('leaves half of the list to the others, despite withheld lists, restarts and time', async () => {
  const lab = await Lab.open({ key: ADOPTED });
  const [a, b, c] = lab.hosts;
  for (let i = 0; i < 10; i++) await withhold(lab, c, await issue(lab, 1_000), `login u${i}`);
  await lab.start(a);
  await lab.start(b);
  await lab.advance(DAY_MS + HOUR_MS);
  await expect(withhold(lab, c, ['aa'])).rejects.toMatchObject(EXHAUSTED);
  const { list } = await lab.run(lab.revoke(a, ['bb']));
  expect([...list.entries.keys()]).toEqual(['bb']);
});

describe('one holder', () => {
  async function holder(key: Partial<ManagedKey> = ADOPTED, options: LabOptions = {}) {
    const lab = await Lab.open({ ...options, key });
    const [a, b, c] = lab.hosts;
    const fresh = (length: number) =>
      Array.from({ length }, () => ({ serial: lab.leaf({}, 0).serial, isUnknown: false }));
    const charge = (via: Host, by: string, serials = fresh(1), free = 40) =>
      a.ca.state.quota.charge({ via: via.id, by }, serials, CA_LIMITS.listEntries - free);
    return { b, c, fresh, charge };
  }

  it.each([
    [2, 3, 10],
    [3, 3, 20],
    [2, 5, 5],
    [3, 5, 10],
  ])('of a %i-of-%i key allows %i of 40 free entries', async (threshold, hosts, limit) => {
    const { b, c, fresh, charge } = await holder(ADOPTED, { threshold, hosts });
    charge(b, 'owner', fresh(limit));
    expect(() => charge(b, 'owner')).toThrow(`only ${limit} certificates`);
    charge(c, 'owner', fresh(limit));
  });

  it.each(['login bob', 'token bob'])('limits %s across hosts', async (by) => {
    const { b, c, fresh, charge } = await holder();
    charge(b, by, fresh(10));
    expect(() => charge(c, by)).toThrow('bob may revoke only');
    // The refused request cost the host nothing.
    charge(c, 'login alice', fresh(10));
  });

  it('charges only the user under a guard', async () => {
    const { b, fresh, charge } = await holder({ ...ADOPTED, guard: {} as never });
    charge(b, 'login bob', fresh(10));
    charge(b, 'login alice', fresh(10));
    expect(() => charge(b, 'login bob')).toThrow('user bob');
  });

  it('allows retries and renewals above the limit', async () => {
    const { b, fresh, charge } = await holder();
    const serials = fresh(10);
    charge(b, 'owner', serials);
    expect(() => charge(b, 'owner', serials, 4)).not.toThrow();
    expect(() => charge(b, 'owner', [], 4)).not.toThrow();
  });

  it('keeps no totals if entries expire', async () => {
    const { b, fresh, charge } = await holder({});
    expect(() => charge(b, 'owner', fresh(40))).not.toThrow();
  });
});
