/** The rules of `bzzz snapshot rehearse`. test/cluster/snapshot-rehearse.test.ts runs the command. */
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import type { SnapshotKey } from '../../src/backup/snapshot/contents.ts';
import { openSnapshot } from '../../src/backup/snapshot/read.ts';
import type { PeerId } from '../../src/base/brands.ts';
import { ruleAgainstTest, TEST_MESSAGE, verdictInAdvance } from '../../src/cli/rehearsal/plan.ts';

const snapshot = await openSnapshot(
  join(import.meta.dirname, '../backup/snapshot/vectors/lab.snap'),
);
const hosts = [...snapshot.hostSeals.keys()].sort((a, b) =>
  snapshot.nameOf(a).localeCompare(snapshot.nameOf(b)),
);
const saved = [...snapshot.keys.values()].find(({ entry }) => !entry.retirement) as SnapshotKey;
const { key } = saved.entry;

describe('the verdict before any host starts', () => {
  const verdict = (one: SnapshotKey, restored: readonly PeerId[] = hosts) =>
    verdictInAdvance(one, { ...snapshot.manifest, hosts: restored, nameOf: snapshot.nameOf });

  it('is open if the hosts have enough shares', () => {
    expect(verdict(saved)).toBeUndefined();
  });

  it('names the recovery keys that are missing', () => {
    expect(verdict(saved, hosts.slice(0, 1))).toMatchObject({
      status: 'failed',
      reason: 'needs 1 more recovery key, from n2',
    });
  });

  it('offers a choice if it does not need all the missing recovery keys', () => {
    expect(verdict(saved, [])?.reason).toBe('needs 2 more recovery keys, from n1 and n2');
    const entry = { ...saved.entry, key: { ...key, threshold: 1 } };
    const sets = saved.sets.map((set) => ({ ...set, entry }));
    expect(verdict({ entry, sets }, [])?.reason).toBe('needs 1 more recovery key, from n1 or n2');
  });

  it('blames the snapshot if no recovery key would help', () => {
    expect(verdict({ ...saved, sets: [] })?.reason).toBe('the snapshot has too few of its shares');
  });

  it('fails a key that a restore would leave to `key recover`', () => {
    const sets = saved.sets.map((set) => ({ ...set, confirmedBy: [] }));
    expect(verdict({ ...saved, sets })?.reason).toContain('bzzz key recover');
  });

  it('skips a key that no snapshot can contain', () => {
    const parties = key.parties.map((party) => ({ ...party, role: 'delegate' as const }));
    const entry = { ...saved.entry, key: { ...key, parties } };
    expect(verdict({ entry, sets: [] })?.status).toBe('skipped');
  });
});

describe('a test message', () => {
  const open = { policy: 'auto', requesters: hosts } as const;

  it('is allowed by limits that it meets', () => {
    const limits = { perMinute: 1, messageBytes: TEST_MESSAGE.length };
    expect(ruleAgainstTest({ ...open, limits }, hosts)).toBeUndefined();
  });

  it.each([
    [{ ca: { kind: 'ssh' } }, 'certificate authority'],
    [{ guard: { approvals: 0 } }, 'guarded'],
    [{ policy: 'approve' }, 'converted'],
    [{ allow: [{ form: 'git', limits: [] }] }, 'rules'],
    [{ limits: { messageBytes: TEST_MESSAGE.length - 1 } }, 'rules'],
    [{ limits: { namedTokens: true } }, 'converted'],
    [{ requesters: [] }, 'requesters'],
  ] as const)('is forbidden by %j', (rules, reason) => {
    expect(ruleAgainstTest({ ...open, ...rules }, hosts)).toContain(reason);
  });
});
