/** The warnings and notifications about access lists and users. */
import { expect, it } from 'vitest';
import type { SignedList } from '../../src/access/list.ts';
import { createReplica, type Replica, stepReplica } from '../../src/access/replication/replica.ts';
import type { KeyId, PeerId } from '../../src/base/brands.ts';
import { type AccessView, accessFacts } from '../../src/status/access-facts.ts';
import { accessNotes } from '../../src/status/access-risks.ts';
import { OutageTracker } from '../../src/status/notify/notifier.ts';
import type { RiskFacts } from '../../src/status/risk-facts.ts';
import { risksOf } from '../../src/status/risks.ts';
import { admin, firstList, user } from '../access/support.ts';
import { edited } from '../backup/lists.ts';
import { QUIET_FACTS } from '../support/key-facts.ts';

const DAY = 86_400_000;
const [self, cellar, shed] = ['attic', 'cellar', 'shed'] as [PeerId, PeerId, PeerId];
const first = firstList([admin('lead')]);
const second = edited(first, 'ann');
const rival = edited(first, 'ben');

function starting(...chain: SignedList[]): Replica {
  const log = chain.map(({ hash, list: { parents } }) => ({
    hash,
    parents,
    isInstalled: parents.length === 0,
  }));
  return createReplica({ current: chain.at(-1), log, suspension: undefined }, [cellar, shed]);
}

const host = (...chain: SignedList[]): Replica =>
  stepReplica(starting(...chain), { type: 'timeout' }).state;

function hears(
  state: Replica,
  head: SignedList | null,
  { from = cellar, isSuspended = false, lists = [] as SignedList[] } = {},
): Replica {
  const report = { head: head?.hash ?? null, isSuspended, after: state.current?.hash ?? null };
  return stepReplica(state, { type: 'report', from, report, lists }).state;
}

const factsOf = (replica: Replica, view: Partial<AccessView> = {}): RiskFacts => ({
  ...QUIET_FACTS,
  hosts: [],
  keys: [],
  access: accessFacts({ self, replica, isSettled: () => true, hasAddress: () => true, ...view }),
});

const findings = (facts: RiskFacts) => [...risksOf(facts), ...accessNotes(facts)];

function sent(facts: RiskFacts, isSender = true) {
  const tracker = new OutageTracker();
  return [0, DAY, 2 * DAY].flatMap((now) => tracker.observe(facts, now, 1_000, () => isSender));
}

const offered = hears(starting(first), second, { lists: [second] });

it.each([
  ['no host has a list', hears(host(), null)],
  ['the lists are equal', hears(host(first), first)],
  ['a member is behind', hears(host(first, second), first)],
  [
    'a member is several pages ahead',
    hears(host(first), edited(second, 'cat'), { lists: [second] }),
  ],
  ['this host is collecting offers', offered],
])('reports nothing if %s', (_, replica) => {
  expect(findings(factsOf(replica))).toEqual([]);
});

it.each([
  ['a fork of one against one', hears(host(first, second), rival), 'fork', 'cellar has'],
  ['rival offers', hears(offered, rival, { from: shed, lists: [rival] }), 'fork', 'this host has'],
  [
    'a list that the owner replaced',
    hears(host(first, firstList([admin('new')])), first),
    'fork',
    'cellar has',
  ],
  ['a member without a list', hears(host(first), null), 'missing', 'cellar has'],
  ['that this host has no list', hears(host(), first), 'missing', 'this host has'],
  [
    'a suspended member',
    hears(host(first), first, { isSuspended: true }),
    'suspended',
    'cellar has',
  ],
])('reports %s, once the hosts have settled', (_, replica, problem, subject) => {
  const facts = factsOf(replica);
  expect(findings(facts)).toMatchObject([
    { id: `access-${problem}`, text: expect.stringContaining(subject) },
  ]);
  expect(sent(facts)).toMatchObject([{ event: `access.${problem}` }]);
  expect(findings(factsOf(replica, { isSettled: () => false }))).toEqual([]);
});

it('knows that the cluster has a list before this host reports that it lacks it', () => {
  const isReported = (head: SignedList | null) =>
    factsOf(hears(host(), head), { isSettled: () => false }).access?.isReported;
  expect([isReported(first), isReported(null)]).toEqual([true, false]);
});

it('reports a restore at once', () => {
  const facts = factsOf(
    { ...host(first), suspension: { cause: 'restore' } },
    { isSettled: () => false },
  );
  expect(findings(facts)).toMatchObject([{ remedy: expect.stringContaining('bzzz resume') }]);
});

it('reports a member without a listener', () => {
  const facts = factsOf(hears(host(first), first), { hasAddress: (peer) => peer === self });
  expect(findings(facts)).toMatchObject([{ id: 'access-no-listener' }]);
  expect(sent(facts, false)).toMatchObject([{ event: 'access.no-listener' }]);
});

it('reports permissions for a key that is not in use', () => {
  const keyId = 'ab'.repeat(32) as KeyId;
  const facts = factsOf(
    host(firstList([admin('lead', { may: ['sign:ca'] })], { keys: [['ca', keyId]] })),
  );
  expect(sent(facts)).toMatchObject([
    { event: 'access.stale-key', text: expect.stringContaining('(ca)') },
  ]);
  expect(accessNotes({ ...facts, keys: [{ keyId }] })).toEqual([]);
});

it('warns 14 days before a user expires, and names users only to the webhook', () => {
  const users = [1, 15, 16].map((day) => user(`guest${day}`, { expires: day * DAY }));
  const facts = { ...factsOf(host(firstList([admin('lead'), ...users]))), wallMs: DAY };
  expect(findings(facts)).toMatchObject([
    { text: '1 user expires within 14 days' },
    { text: '1 user has expired' },
  ]);
  expect(JSON.stringify(findings(facts))).not.toContain('guest');
  expect(sent(facts)).toMatchObject([
    { event: 'user.expiring', users: [{ name: 'guest15' }] },
    { event: 'user.expired', users: [{ name: 'guest1' }] },
  ]);
  expect(sent({ ...facts, ignored: ['user-expired'] })).toMatchObject([{ event: 'user.expiring' }]);
  expect(sent(facts, false)).toEqual([]);
});
