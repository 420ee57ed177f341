/** The warnings and notifications about snapshots and recovery lists. */
import { expect, it } from 'vitest';
import { memoizedAvailability } from '../../src/node/key-availability.ts';
import { OutageTracker } from '../../src/status/notify/notifier.ts';
import type { RiskFacts } from '../../src/status/risk-facts.ts';
import { risksOf } from '../../src/status/risks.ts';
import { assessedKey, QUIET_FACTS } from '../support/key-facts.ts';

const DAY = 86_400_000;
const ONLINE = new Map(['attic', 'cellar', 'shed'].map((name) => [name, 'signs'] as const));

function factsOf(changes: Partial<RiskFacts>, problems = {}, isCurrent = true): RiskFacts {
  const key = assessedKey('ca');
  const health = {
    ...key.health!,
    protection: { state: 'protected', unlisted: [], mismatched: [], unsealed: [], ...problems },
    snapshot: { createdAtMs: 0, isCurrent },
  } as const;
  const { keys } = memoizedAvailability()([{ ...key, health }], 'attic', ONLINE);
  return { ...QUIET_FACTS, hosts: [], keys, hasRecoveryList: true, snapshotAtMs: 0, ...changes };
}

it('reports nothing with a current snapshot, even if keys are refreshed automatically', () => {
  expect(risksOf(factsOf({ wallMs: 2 * DAY }))).toEqual([]);
});

it.each([
  ['no-snapshot', 'snapshot.missing', factsOf({ snapshotAtMs: undefined }), 'has no snapshot'],
  ['no-snapshot', 'snapshot.missing', factsOf({}, {}, false), 'key ca has no snapshot'],
  ['snapshot-old', 'snapshot.old', factsOf({ wallMs: 3 * DAY }), '3d old'],
  [
    'snapshot-failed',
    'snapshot.failed',
    factsOf({ snapshotFailure: { text: 'full', remedy: '' } }),
    'full',
  ],
  ['recovery-mismatch', 'recovery.mismatch', factsOf({}, { mismatched: ['shed'] }), 'on shed'],
  ['key-unprotected', 'recovery.unprotected', factsOf({}, { unsealed: ['shed'] }), 'on shed'],
  ['key-unprotected', 'recovery.unprotected', factsOf({}, { unlisted: ['shed'] }, false), '(shed)'],
])('reports %s, and sends %s once', (id, event, facts, text) => {
  expect(risksOf(facts)).toMatchObject([{ id, text: expect.stringContaining(text) }]);
  const sent = (isSender: boolean) => {
    const tracker = new OutageTracker();
    return [0, DAY, 2 * DAY].flatMap((now) => tracker.observe(facts, now, 1_000, () => isSender));
  };
  expect(sent(true)).toMatchObject([{ event }]);
  expect(sent(false)).toHaveLength(id === 'no-snapshot' || id === 'snapshot-old' ? 0 : 1);
});

it('asks for a snapshot once, unless having no backup is accepted', () => {
  const facts = factsOf({ snapshotAtMs: undefined, notInSnapshot: ['ca'] });
  const remedy = expect.stringContaining('bzzz snapshot save');
  expect(risksOf(facts)).toMatchObject([{ id: 'no-snapshot', remedy }]);
  expect(risksOf({ ...facts, ignored: ['no-backup'] })).toEqual([]);
});

it('reports an outdated snapshot instead of a missing backup', () => {
  const facts = factsOf({ notInSnapshot: ['ca'] }, {}, false);
  expect(risksOf(facts)).toMatchObject([{ id: 'no-snapshot' }]);
});

it('does not miss a snapshot that is about to be saved, but still reports an old one', () => {
  const due = { isSnapshotDue: true, notInSnapshot: ['ca'] };
  expect(risksOf(factsOf({ ...due, snapshotAtMs: undefined }))).toEqual([]);
  expect(risksOf(factsOf(due, {}, false))).toEqual([]);
  expect(risksOf(factsOf({ ...due, wallMs: 3 * DAY }))).toMatchObject([{ id: 'snapshot-old' }]);
});

it('names a member that the recovery list omits, once', () => {
  const hosts = ['shed', 'loft'].map((name) => ({ peerId: name, name, isUnlisted: true }));
  const facts = factsOf({ hosts: hosts as never }, { unlisted: ['shed'] });
  expect(risksOf(facts)).toMatchObject([
    { id: 'key-unprotected', text: expect.stringContaining('(shed)') },
    { id: 'key-unprotected', text: expect.stringContaining('the recovery list omits loft,') },
  ]);
});

it('notifies after an hour that a host without a recovery list has no backup', () => {
  const facts = factsOf({ hasRecoveryList: false, notInSnapshot: ['ca'] });
  const tracker = new OutageTracker();
  const sentAt = (ms: number) => tracker.observe(facts, ms, 0, () => false).map((one) => one.event);
  expect([sentAt(0), sentAt(3_600_000)]).toEqual([[], ['key.no-backup']]);
});
