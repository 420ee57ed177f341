/**
 * Tests the `sessions.key_max_age` setting, with which hosts refuse to sign with overdue shares
 * until they are refreshed.
 */
import { afterEach, expect, it } from 'vitest';
import { utf8Bytes } from '../../../src/base/bytes.ts';
import { sentenceOf } from '../../../src/base/warning.ts';
import { maxAgeWarnings } from '../../../src/mpc/policy/max-age.ts';
import { inParts, randomContent } from '../../dht/blocks-support.ts';
import { forever, keyEverywhere, TestCluster, until } from './cluster.ts';

const DAY_MS = 86_400_000;
const MAX_AGE_MS = 40 * DAY_MS;
const OVERDUE = {
  code: 'REFUSED_BY_POLICY',
  details: { rule: 'age' },
  hint: expect.stringContaining('`bzzz key refresh release`'),
};

let cluster: TestCluster;
/** How many days each host's wall clock is ahead. */
let days: number[];
afterEach(() => cluster.stop());

/** Hosts 0 to 2 hold a 2-of-3 key. Host 3 is only a requester. */
async function start(keyMaxAgeMs: number | undefined) {
  days = [0, 0, 0, 0];
  cluster = await TestCluster.start(4, { settings: { keyMaxAge: keyMaxAgeMs } });
  for (const [i, { clock }] of cluster.nodes.entries()) {
    clock.wallMs = () => Date.now() + (days[i] ?? 0) * DAY_MS;
  }
  const requesters = cluster.nodes.map(({ peerId }) => peerId);
  const participants = requesters.slice(0, 3);
  await party(0).createKey(
    { name: 'release', suite: 'ed25519', threshold: 2, participants, requesters },
    forever(),
  );
  await keyEverywhere(cluster);
}

const party = (i: number) => cluster.node(i).party;
const sign = (i: number, text: string) =>
  party(i).sign({ key: 'release', message: utf8Bytes(text), fresh: false }, forever());

it('signs with shares of any age by default', async () => {
  await start(undefined);
  days.fill(4_000);
  expect(party(0).key('release').validity).toBe('expired');
  expect((await sign(0, 'old')).signers).toHaveLength(2);
});

it('refuses an overdue key on every host until it is refreshed, even across a restart', async () => {
  await start(MAX_AGE_MS);
  days.fill(39);
  await sign(0, 'in time');
  days.fill(40);
  await cluster.kill(cluster.node(1));
  await cluster.boot(cluster.node(1));
  for (const i of cluster.nodes.keys()) {
    expect(party(i).key('release').validity).toBe('expired');
    await expect(sign(i, 'late')).rejects.toMatchObject(OVERDUE);
  }
  await party(0).changeKey({ key: 'release' }, forever());
  await until('every host has the new epoch', () =>
    cluster.nodes.every((node) => node.party.key('release').epoch === 1),
  );
  for (const i of cluster.nodes.keys()) await sign(i, `refreshed ${i}`);
  expect(party(0).key('release').validity).toBe('active');
});

it('is enforced by the holders even if the requesting host does not enforce it', async () => {
  await start(MAX_AGE_MS);
  // This signature makes the holders issue nonces for one-round signing.
  await sign(3, 'in time');
  days = [40, 0, 0, 0];
  expect((await sign(3, 'one refuses')).signers).not.toContain(cluster.node(0).peerId);
  days = [40, 40, 0, 0];
  await expect(sign(3, 'two refuse')).rejects.toMatchObject(OVERDUE);
  await expect(sign(2, 'a holder asks')).rejects.toMatchObject(OVERDUE);
  const message = inParts(randomContent('large', 2_000_000));
  const large = party(3).sign({ key: 'release', message, fresh: false }, forever());
  await expect(large).rejects.toMatchObject(OVERDUE);
});

it('warns before and after the limit, but not before an automatic refresh is due', async () => {
  await start(MAX_AGE_MS);
  const warningsOn = (day: number, refreshMs?: number) => {
    days.fill(day);
    return maxAgeWarnings(party(0).keyAges(), MAX_AGE_MS, refreshMs).map(sentenceOf).join('\n');
  };
  expect(warningsOn(32)).toBe('');
  expect(warningsOn(34)).toMatch(
    /^key release will stop signing .* in 5d.*`bzzz key refresh release`$/,
  );
  expect(warningsOn(34, 35 * DAY_MS)).toBe('');
  expect(warningsOn(40)).toMatch(/^key release is overdue .*`bzzz key refresh release`$/);
  const keys = party(0).keyAges();
  expect(maxAgeWarnings(keys, undefined)).toEqual([]);
  const withDelegate = keys.map((key) => ({ ...key, isRefreshable: false }));
  expect(maxAgeWarnings(withDelegate, MAX_AGE_MS).map(sentenceOf).join()).toContain(
    'bzzz key reshare release',
  );
  const many = Array.from({ length: 10 }, () => keys).flat();
  expect(maxAgeWarnings(many, MAX_AGE_MS).map(sentenceOf).slice(3)).toEqual([
    expect.stringMatching(/^7 more keys/),
  ]);
});

it('refuses if the clock was set back by more than the limit', async () => {
  await start(MAX_AGE_MS);
  days.fill(-1);
  await sign(0, 'a small step');
  days.fill(-41);
  await expect(sign(0, 'age unknown')).rejects.toThrow('in the future');
});
