/** Tests scheduled key refreshes and who may request a refresh job. */
import { describe, expect, it } from 'vitest';
import type { PeerId, Term } from '../../../src/base/brands.ts';
import { millis } from '../../../src/base/brands.ts';
import type { Clock } from '../../../src/base/ports.ts';
import { planJobs } from '../../../src/election/jobs/plan.ts';
import { TableBatch } from '../../../src/election/jobs/table.ts';
import { EMPTY_TABLE } from '../../../src/election/jobs/types.ts';
import type { KeyAge } from '../../../src/mpc/keys/key-age.ts';
import {
  checkRefreshJob,
  checkSubmission,
  refreshTask,
  suitedOwners,
} from '../../../src/node/leader-tasks/refreshes.ts';
import { quietLogger } from '../../support/world.ts';

const EVERY = 400_000;

/** Sets up a clock whose sleeps return immediately and age the keys. */
function world(failing = false) {
  let now = 0;
  const stop = new AbortController();
  const clock: Clock = {
    now: () => millis(now),
    wallMs: () => now,
    after(ms, fn) {
      now += ms;
      if (now > 5 * EVERY) stop.abort();
      queueMicrotask(fn);
      return () => undefined;
    },
  };
  const ids: string[] = [];
  const subjects = new Set<string>();
  const deps = {
    clock,
    log: quietLogger,
    keys: (): readonly KeyAge[] => [
      {
        isRefreshable: true,
        keyId: 'ab'.repeat(32),
        name: 'k',
        epoch: 3,
        ageMs: now,
        status: 'none',
        stored: false,
        removedHolders: [],
      },
    ],
    submit: async (subject: string, id: string) => {
      ids.push(id);
      subjects.add(subject);
      if (failing) throw new Error('no leader');
    },
  };
  const run = () => refreshTask(() => EVERY, deps).run(1 as Term, stop.signal, () => undefined);
  return { ids, subjects, run };
}

describe('scheduled refreshes', () => {
  it('use the same job id within a time slot, so two leaders create one job', async () => {
    const [one, two] = [world(), world()];
    await one.run();
    await two.run();
    expect([...one.subjects]).toEqual([`${'ab'.repeat(32)}@3`]);
    expect(new Set(one.ids)).toEqual(new Set(two.ids));
    // The key is checked many times but gets few job ids: four per refresh period.
    expect(one.ids.length).toBeGreaterThan(20);
    expect(new Set(one.ids).size).toBeLessThan(20);
    expect(one.ids[0]).toMatch(/^refresh-(ab){8}-3-4$/);
  });

  it('continue after a submission fails', async () => {
    const { ids, run } = world(true);
    await run();
    expect(ids.length).toBeGreaterThan(20);
  });
});

describe('a refresh job', () => {
  const [holder, requester, observer] = ['h', 'r', 'o'] as unknown as [PeerId, PeerId, PeerId];
  const party = {
    findKey: (name: string) => ({
      name,
      parties: [{ peerId: holder, index: 1, role: 'persistent' as const }],
      requesters: [requester],
    }),
  };

  it.each(['release', `${'ab'.repeat(32)}@3`])(
    "for %s can be requested only by the key's holders and requesters",
    (key) => {
      for (const peer of [holder, requester]) checkRefreshJob(party, peer, key);
      expect(() => checkRefreshJob(party, observer, key)).toThrow(
        expect.objectContaining({
          code: 'REFUSED_BY_POLICY',
          message: `o is not allowed to refresh key ${key.split('@')[0]}`,
        }),
      );
    },
  );

  it('is assigned only to hosts whose refresh the holders accept', () => {
    const batch = new TableBatch(EMPTY_TABLE, { term: 1 as Term, time: 0 });
    for (let i = 0; i < 20; i++)
      batch.apply({
        type: 'submit',
        id: `job-${i}`,
        kind: 'refresh',
        subject: 'release',
        leaseMs: 100,
      });
    const members = new Set([holder, requester, observer]);
    const changes = planJobs(batch.table, {
      now: millis(0),
      present: members,
      members,
      seenAt: () => millis(0),
      confirmedAt: () => millis(0),
      isReady: () => true,
      isUnsupported: () => false,
      suitedOwners: (job, peers) => suitedOwners(party, job, peers),
      submitter: () => holder,
      orphanMs: 50,
    });
    const owners = changes.flatMap((change) => (change.type === 'assign' ? change.owner : []));
    expect(new Set(owners)).toEqual(new Set([holder, requester]));
  });

  it('cannot be blocked by a member that takes its id before the leader does', async () => {
    const { ids, run } = world();
    await run();
    const [id = ''] = ids;
    const job = { id, kind: 'repair', subject: 'an address' } as const;
    expect(() => checkSubmission(party, holder, job)).toThrow(
      /is reserved for jobs that the leader schedules/,
    );
    checkSubmission(party, observer, { ...job, id: 'refresh-release-2026' });
    expect(() => checkSubmission(party, observer, { ...job, id: 'x', kind: 'refresh' })).toThrow();
  });
});
