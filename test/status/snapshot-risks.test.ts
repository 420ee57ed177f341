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
  expect(risksOf(factsOf({ wallMs: 2 * DAY, isRefreshScheduled: true }))).toEqual([]);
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

it('asks for a snapshot once if there is no backup either, unless that is ignored', () => {
  const facts = factsOf({ snapshotAtMs: undefined, notInBackup: ['ca'] });
  const remedy = expect.stringContaining('bzzz snapshot save');
  expect(risksOf(facts)).toMatchObject([{ id: 'no-backup', remedy }]);
  expect(risksOf({ ...facts, ignored: ['no-backup'] })).toEqual([]);
});

it('reports an outdated snapshot instead of a missing backup', () => {
  const facts = factsOf({ notInBackup: ['ca'] }, {}, false);
  expect(risksOf(facts)).toMatchObject([{ id: 'no-snapshot' }]);
  expect(risksOf({ ...facts, ignored: ['no-snapshot'] })).toMatchObject([{ id: 'no-backup' }]);
});

it('does not miss a snapshot that is about to be saved, but still reports an old one', () => {
  const due = { isSnapshotDue: true, notInBackup: ['ca'] };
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

it('suggests neither recovery keys nor snapshot.dir to a cluster that has them', () => {
  const settings = { isRefreshScheduled: true, isSnapshotAutomatic: true, snapshotAtMs: undefined };
  const printed = JSON.stringify(risksOf(factsOf(settings, { unlisted: ['shed'] })));
  expect(printed).toContain('refresh is on, but the recovery list omits shed');
  expect(printed).not.toMatch(/without recovery keys|snapshot\.dir/);
});
