/** When the warning about a voter with a rolled-back disk starts and ends. */
import { expect, it } from 'vitest';
import type { PeerId } from '../../../src/base/brands.ts';
import { DiskRollbacks } from '../../../src/node/records/disk-rollbacks.ts';
import { testClock } from '../../support/world.ts';

const [attic, cellar, shed] = ['attic', 'cellar', 'shed'] as PeerId[] as [PeerId, PeerId, PeerId];

function setup(voters = [attic, cellar, shed]) {
  const clock = testClock();
  const roster = { voters };
  const events: string[] = [];
  const disks = new DiskRollbacks({
    clock,
    emit: (kind) => events.push(kind),
    voters: () => roster.voters,
  });
  return { clock, roster, events, disks };
}

const DEMOTED_AND_PROMOTED = [
  { kind: 'demote', peer: shed },
  { kind: 'promote', peer: shed },
] as const;

it('ends the warning on demotion, even if the host is promoted again immediately', () => {
  const { disks } = setup();
  disks.noticed(shed);
  disks.rosterChanged([{ kind: 'demote', peer: cellar }]);
  expect(disks.list()).toEqual([shed]);
  disks.rosterChanged(DEMOTED_AND_PROMOTED);
  expect(disks.list()).toEqual([]);
});

it('ends the warning when the host is removed', () => {
  const { disks, roster } = setup();
  disks.noticed(shed);
  roster.voters = [attic, cellar];
  disks.rosterChanged([{ kind: 'remove', peer: shed, reason: 'removed' }]);
  expect(disks.list()).toEqual([]);
});

it('does not warn if the demotion is seen first, but warns at the next rollback', () => {
  const { disks, clock } = setup();
  disks.rosterChanged(DEMOTED_AND_PROMOTED);
  disks.noticed(shed);
  expect(disks.list()).toEqual([]);
  clock.advance(120_000);
  disks.noticed(shed);
  expect(disks.list()).toEqual([shed]);
});

it.each([[[attic, cellar]], [[shed]]])(
  'emits an event but no warning when the voters are %j',
  (voters) => {
    const { disks, events, roster } = setup(voters);
    disks.noticed(shed);
    roster.voters = [attic, cellar, shed];
    expect([disks.list(), events]).toEqual([[], ['disk.older']]);
  },
);

it('does not warn about the voters of a recovery, whichever is seen first', () => {
  const { disks } = setup();
  disks.noticed(shed);
  disks.rosterChanged([{ kind: 'recover', voters: [attic, cellar, shed] }]);
  disks.noticed(cellar);
  expect(disks.list()).toEqual([]);
});
