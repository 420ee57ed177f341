/** Tests that each background job completes exactly once while leaders and owners fail. */
import { describe, expect, it, vi } from 'vitest';
import type { PeerId, Term } from '../../../src/base/brands.ts';
import { BzzzError } from '../../../src/base/errors.ts';
import { LIMITS } from '../../../src/base/limits.ts';
import { signSnapshot } from '../../../src/election/jobs/snapshot.ts';
import { TableBatch } from '../../../src/election/jobs/table.ts';
import { EMPTY_TABLE, type Job } from '../../../src/election/jobs/types.ts';
import { jobRpc } from '../../../src/election/jobs/wire.ts';
import { type ClusterOptions, clusterId, JobCluster, sleep, until } from './cluster.ts';

const ids = (count: number): string[] => Array.from({ length: count }, (_, i) => `job-${i}`);

/** Returns a seeded generator of numbers in [0, 1). */
function seededRandom(seed: number): () => number {
  let state = seed * 2_654_435_761 + 1;
  return () => {
    state = (Math.imul(state ^ (state >>> 15), 0x2c1b3c6d) + 0x9e3779b9) | 0;
    return ((state >>> 8) & 0xffff) / 0x10000;
  };
}

async function withCluster(
  count: number,
  setup: ClusterOptions,
  test: (cluster: JobCluster) => Promise<void>,
): Promise<void> {
  const cluster = await JobCluster.start(count, setup);
  try {
    await test(cluster);
  } finally {
    await cluster.stop();
  }
}

const allDone = (cluster: JobCluster, leader: number, jobs: readonly string[]) => (): boolean => {
  const known = cluster.jobsAt(cluster.node(leader));
  return jobs.every((id) => known.get(id)?.state === 'done');
};

/**
 * Asserts that every job ended once and ran once on the surviving nodes. A dead node may also have
 * run it without reporting, which no protocol can prevent.
 */
function expectExactlyOnce(cluster: JobCluster, jobs: readonly string[], dead: readonly PeerId[]) {
  expect(cluster.doubleAttempts()).toEqual([]);
  for (const id of jobs) {
    const done = cluster.eventsOf('job.done').filter(({ data }) => data.id === id);
    expect(done.length, `job.done of ${id}`).toBeLessThanOrEqual(1);
    const ran = cluster.executions.filter((execution) => execution.id === id);
    const living = ran.filter(({ by }) => !dead.includes(by));
    expect(living.length, `${id} on living nodes`).toBeLessThanOrEqual(1);
    expect(ran.length, `${id} anywhere`).toBeGreaterThanOrEqual(1);
    expect(ran.length, `${id} anywhere`).toBeLessThanOrEqual(1 + dead.length);
  }
}

describe('jobs', () => {
  it('each run once, spread across all members', async () => {
    await withCluster(4, { voters: 3 }, async (cluster) => {
      cluster.promote(cluster.node(0), 1);
      const jobs = ids(40);
      const documents = await Promise.all(
        jobs.map((id, i) => cluster.node(i % 4).service.submit('repair', `s ${id}`, id)),
      );
      expect(documents.map(({ id }) => id)).toEqual(jobs);
      await until('all done', allDone(cluster, 0, jobs));
      expectExactlyOnce(cluster, jobs, []);
      expect(cluster.executions).toHaveLength(40);
      expect(new Set(cluster.executions.map(({ by }) => by)).size).toBe(4);
      const job = cluster.jobsAt(cluster.node(0)).get('job-3');
      expect(job).toMatchObject({ state: 'done', result: 'did s job-3', attempt: 1, term: 1 });
      expect(job?.owner).toBe(cluster.executions.find(({ id }) => id === 'job-3')?.by);
      await until('every voter has it', () => [1, 2].every((n) => allDone(cluster, n, jobs)()));
      expect(cluster.node(3).service.list()).toEqual([]);
    });
  });

  it('with the same id are deduplicated, or conflict if their content differs', async () => {
    await withCluster(3, {}, async (cluster) => {
      cluster.promote(cluster.node(0), 1);
      const twice = [1, 2].map((n) => cluster.node(n).service.submit('index', 'a', 'same'));
      await Promise.all(twice);
      await until('done', allDone(cluster, 0, ['same']));
      expect(await cluster.node(1).service.submit('index', 'a', 'same')).toMatchObject({
        state: 'done',
      });
      await expect(cluster.node(2).service.submit('index', 'b', 'same')).rejects.toMatchObject({
        code: 'CONFLICT',
      });
      expect(cluster.executions).toHaveLength(1);
      const { id } = await cluster.node(2).service.submit('refresh', 'b');
      expect(id).toMatch(/^[0-9a-f]{32}$/);
      for (const bad of ['', 'a b', 'x'.repeat(129), 'a!b']) {
        await expect(cluster.node(0).service.submit('index', '', bad)).rejects.toMatchObject({
          code: 'BAD_REQUEST',
        });
      }
      await expect(
        cluster.node(0).service.submit('index', '\u00e9'.repeat(513)),
      ).rejects.toMatchObject({ code: 'BAD_REQUEST' });
    });
  });

  it('are rejected if the leader does not authorize the submitter', async () => {
    const admit = (from: PeerId, { kind }: { readonly kind: string }): void => {
      if (kind === 'refresh')
        throw new BzzzError('REFUSED_BY_POLICY', `${from} is not allowed to refresh the key`);
    };
    await withCluster(3, { admit }, async (cluster) => {
      const [leader, other] = [cluster.node(0), cluster.node(1)];
      cluster.promote(leader, 1);
      await expect(other.service.submit('refresh', 'k', 'theirs')).rejects.toMatchObject({
        code: 'REFUSED_BY_POLICY',
        message: `${other.peerId} is not allowed to refresh the key`,
      });
      await other.service.submit('repair', 'an address', 'repair');
      await leader.service.submit('refresh', 'k', 'own');
      await until('done', allDone(cluster, 0, ['repair', 'own']));
      expect(cluster.jobsAt(leader).has('theirs')).toBe(false);
    });
  });

  it('from one member fill at most half of the capacity, and the leader knows their owners', async () => {
    const work = (_node: unknown, _id: string, signal: AbortSignal): Promise<void> =>
      new Promise((resolve) => signal.addEventListener('abort', () => resolve()));
    await withCluster(3, { work }, async (cluster) => {
      const [leader, other] = [cluster.node(0), cluster.node(1)];
      cluster.promote(leader, 1);
      const slots = (LIMITS.jobs - LIMITS.jobsOfLeader) / 2;
      const jobs = ids(slots + 5);
      const all = jobs.map((id) => other.service.submit('repair', `s ${id}`, id));
      const refused = (await Promise.allSettled(all)).filter(({ status }) => status === 'rejected');
      expect(refused).toHaveLength(5);
      expect(refused[0]).toMatchObject({ reason: { code: 'BUSY' } });
      await until('begun', () => cluster.begun.length > 0);
      await leader.service.submit('repair', 'own');
      const [{ id, by } = { id: '', by: other.peerId }] = cluster.begun;
      expect(await other.service.isOwner(by, 'repair', `s ${id}`)).toBe(true);
      expect(await other.service.isOwner(by, 'index', `s ${id}`)).toBe(false);
    });
  });

  it('are assigned to members that have an executor for them', async () => {
    const kinds = (n: number) => (n === 2 ? (['index'] as const) : (['repair'] as const));
    await withCluster(3, { kinds }, async (cluster) => {
      cluster.promote(cluster.node(0), 1);
      const jobs = ids(12);
      for (const id of jobs) await cluster.node(0).service.submit('index', '', id);
      await until('all done', allDone(cluster, 0, jobs));
      expect(new Set(cluster.executions.map(({ by }) => by))).toEqual(
        new Set([cluster.node(2).peerId]),
      );
      expectExactlyOnce(cluster, jobs, []);
    });
  });

  it('that fail are retried on other members until the failure limit', async () => {
    const work: ClusterOptions['work'] = async (_, id) => {
      if (id === 'bad') throw new Error('no luck');
    };
    await withCluster(3, { work }, async (cluster) => {
      cluster.promote(cluster.node(0), 1);
      await cluster.node(1).service.submit('repair', '', 'bad');
      await until(
        'the job has failed',
        () => cluster.jobsAt(cluster.node(0)).get('bad')?.state === 'failed',
      );
      const owners = cluster.begun.map(({ by }) => by);
      expect(owners).toHaveLength(5);
      expect(new Set(owners.slice(0, 3)).size).toBe(3);
      expect(cluster.jobsAt(cluster.node(0)).get('bad')?.result).toBe('INTERNAL: no luck');
      expect(cluster.eventsOf('job.failed')).toHaveLength(1);
    });
  });

  it('are rejected if there is no leader or it has no quorum', async () => {
    const options = { submitMs: 80 };
    await withCluster(3, { options }, async (cluster) => {
      await expect(cluster.node(0).service.submit('repair', '', 'a')).rejects.toMatchObject({
        code: 'NO_LEADER',
      });
      cluster.promote(cluster.node(0), 1);
      await cluster.node(0).service.submit('repair', '', 'first');
      cluster.kill(cluster.node(1));
      cluster.kill(cluster.node(2));
      const late = cluster.node(0).service.submit('repair', '', 'late');
      const outcome = await Promise.race([late.catch(() => 'refused'), sleep(200)]);
      expect(outcome).not.toMatchObject({ id: 'late' });
      expect(cluster.jobsAt(cluster.node(0)).has('late')).toBe(false);
      await cluster.node(0).service.leadershipHooks.stop(1 as Term);
      await expect(late).rejects.toMatchObject({ code: expect.stringMatching(/LEADER/) });
    });
  });
});

describe('50 open jobs each complete exactly once if the leader is', () => {
  const seeds = Array.from({ length: 6 }, (_, i) => i + 1);
  it.each(seeds)('killed at a random moment, seed %i', async (seed) => {
    const random = seededRandom(seed);
    const work = async () => sleep(random() * 25);
    await withCluster(5, { work, voters: seed % 2 === 0 ? 3 : 5 }, async (cluster) => {
      const [old, next] = [cluster.node(0), cluster.node(1)];
      cluster.promote(old, 1);
      const jobs = ids(50);
      const submitted = jobs.map((id, i) =>
        cluster.node(1 + (i % 4)).service.submit('repair', id, id),
      );
      await sleep(random() * 120);
      cluster.kill(old);
      cluster.promote(next, 2, cluster.nodes.slice(1));
      await Promise.all(submitted);
      await until('all done', allDone(cluster, 1, jobs));
      expectExactlyOnce(cluster, jobs, [old.peerId]);
      expect(cluster.jobsAt(next).size).toBe(50);

      // After its restart, the old leader catches up and repeats no job.
      const before = cluster.executions.length;
      old.leader = { peerId: next.peerId, term: 2 as Term };
      await cluster.boot(old);
      await until('the old leader knows', allDone(cluster, 0, jobs));
      await sleep(30);
      expect(cluster.executions).toHaveLength(before);
      expectExactlyOnce(cluster, jobs, [old.peerId]);
    });
  });

  it.each([1, 2, 3])('killed between an execution and its report, seed %i', async (seed) => {
    const random = seededRandom(seed);
    let left = 1 + Math.floor(random() * 8);
    let old: PeerId | undefined;
    const setup: ClusterOptions = {
      work: async () => sleep(random() * 10),
      executed: (node) => {
        if (node.peerId === old && --left === 0) cluster.kill(node);
      },
    };
    const cluster = await JobCluster.start(3, setup);
    try {
      const [first, second] = [cluster.node(0), cluster.node(1)];
      old = first.peerId;
      cluster.promote(first, 1);
      const jobs = ids(50);
      const submitted = jobs.map((id, i) =>
        cluster.node(1 + (i % 2)).service.submit('refresh', id, id),
      );
      await until('the leader died', () => !first.alive.value);
      cluster.promote(second, 2, cluster.nodes.slice(1));
      await Promise.all(submitted);
      await until('all done', allDone(cluster, 1, jobs));
      expectExactlyOnce(cluster, jobs, [old]);
      const silent = cluster.executions.filter(({ by }) => by === old).at(-1);
      const again = cluster.executions.filter(({ id }) => id === silent?.id);
      expect(again, 'nobody could know of it').toHaveLength(2);
      expect(cluster.eventsOf('job.adopted').some(({ data }) => data.id === silent?.id)).toBe(true);
    } finally {
      await cluster.stop();
    }
  });

  it.each([1, 2])('killed three times in a row, seed %i', async (seed) => {
    const random = seededRandom(seed + 100);
    const work = async () => sleep(random() * 20);
    await withCluster(5, { work }, async (cluster) => {
      const jobs = ids(50);
      cluster.promote(cluster.node(0), 1);
      const submitted = jobs.map((id) => cluster.node(4).service.submit('repair', id, id));
      const dead: PeerId[] = [];
      for (const n of [0, 1]) {
        await sleep(random() * 60);
        cluster.kill(cluster.node(n));
        dead.push(cluster.node(n).peerId);
        cluster.promote(cluster.node(n + 1), n + 2, cluster.nodes.slice(n + 1));
      }
      await Promise.all(submitted);
      await until('all done', allDone(cluster, 2, jobs));
      expectExactlyOnce(cluster, jobs, dead);
    });
  });
});

describe('a partitioned leader', () => {
  it('stops assigning jobs, and its stale messages are rejected after the partition heals', async () => {
    const work = async () => sleep(15);
    await withCluster(5, { work }, async (cluster) => {
      const [old, next] = [cluster.node(0), cluster.node(1)];
      cluster.promote(old, 1);
      const jobs = ids(30);
      await Promise.all(jobs.map((id) => cluster.node(2).service.submit('repair', id, id)));
      for (const node of cluster.nodes.slice(1)) cluster.net.cut(old.peerId, node.peerId);
      const atCut = cluster.begun.filter(({ by }) => by === old.peerId).length;
      const lost = old.service.submit('repair', 'alone', 'alone').catch((e: unknown) => e);
      cluster.promote(next, 2, cluster.nodes.slice(1));
      await until('all done', allDone(cluster, 1, jobs));
      const later = cluster.begun.filter(({ by }) => by === old.peerId).length;
      expect(later - atCut, 'grants that were on their way').toBeLessThanOrEqual(4);
      expect(cluster.doubleAttempts()).toEqual([]);
      for (const node of cluster.nodes.slice(1)) cluster.net.cut(old.peerId, node.peerId, false);
      await until('it sees that it is over', () => old.service.health().status === 'degraded');
      old.leader = { peerId: next.peerId, term: 2 as Term };
      await old.service.leadershipHooks.stop(1 as Term);
      expect(await lost).toMatchObject({ id: 'alone' });
      await until('the submission arrived', allDone(cluster, 1, [...jobs, 'alone']));
      await until('everybody agrees', allDone(cluster, 0, [...jobs, 'alone']));
      for (const id of jobs) {
        const done = cluster.eventsOf('job.done').filter(({ data }) => data.id === id);
        expect(done, id).toHaveLength(1);
      }
    });
  });
});

describe('job owners', () => {
  it('are replaced once if they die, and keep their jobs while connected', async () => {
    let slow = true;
    const work: ClusterOptions['work'] = async () => {
      while (slow) await sleep(5);
    };
    await withCluster(4, { work, voters: 3, options: { concurrency: 50 } }, async (cluster) => {
      cluster.promote(cluster.node(0), 1);
      const jobs = ids(40);
      await Promise.all(jobs.map((id) => cluster.node(0).service.submit('repair', id, id)));
      await until('all run', () => cluster.begun.length === 40);
      const dead = cluster.node(3).peerId;
      const orphans = cluster.begun.filter(({ by }) => by === dead).map(({ id }) => id);
      expect(orphans.length).toBeGreaterThan(2);
      cluster.kill(cluster.node(3));
      await until('adopted', () => cluster.begun.length === 40 + orphans.length);
      cluster.promote(cluster.node(1), 2);
      await cluster.node(0).service.leadershipHooks.stop(1 as Term);
      await until('taken over', () => cluster.eventsOf('state.transferred').length === 2);
      await sleep(150);
      expect(cluster.begun).toHaveLength(40 + orphans.length);
      slow = false;
      await until('all done', allDone(cluster, 1, jobs));
      expect(cluster.executions).toHaveLength(40);
      expectExactlyOnce(cluster, jobs, [dead]);
      const adopted = cluster.eventsOf('job.adopted').map(({ data }) => data.id);
      expect([...adopted].sort()).toEqual([...orphans].sort());
    });
  });

  it('report a stored result after a restart, without running the job again', async () => {
    const back: ClusterOptions = {
      options: { orphanMs: 5_000 },
      executed: (node) => {
        if (node.peerId === cluster.node(2).peerId) cutOff(node.peerId);
      },
    };
    const cutOff = (peer: PeerId) => {
      for (const other of cluster.nodes)
        if (other.peerId !== peer) cluster.net.cut(peer, other.peerId);
    };
    const cluster = await JobCluster.start(3, back);
    try {
      cluster.promote(cluster.node(0), 1);
      const jobs = ids(20);
      await Promise.all(jobs.map((id) => cluster.node(0).service.submit('repair', id, id)));
      const far = cluster.node(2);
      await until('it did something', () => cluster.executions.some((e) => e.by === far.peerId));
      await sleep(30);
      cluster.kill(far);
      await cluster.boot(far);
      for (const other of cluster.nodes.slice(0, 2)) {
        cluster.net.cut(far.peerId, other.peerId, false);
      }
      await until('all done', allDone(cluster, 0, jobs));
      const twice = jobs.filter((id) => cluster.executions.filter((e) => e.id === id).length > 1);
      expect(twice).toEqual([]);
      expect(cluster.jobsAt(cluster.node(0)).size).toBe(20);
    } finally {
      await cluster.stop();
    }
  });

  it('lose a job that exceeds its timeout', async () => {
    const work: ClusterOptions['work'] = async (_, id, signal) => {
      if (id !== 'stuck' || cluster.begun.length > 1) return;
      await new Promise<void>((resolve) => signal.addEventListener('abort', () => resolve()));
      throw new Error('stopped');
    };
    const cluster = await JobCluster.start(3, { work, options: { runMs: 60 } });
    try {
      cluster.promote(cluster.node(0), 1);
      await cluster.node(0).service.submit('repair', '', 'stuck');
      await until('done', allDone(cluster, 0, ['stuck']));
      expect(cluster.begun).toHaveLength(2);
      expect(cluster.executions).toHaveLength(1);
    } finally {
      await cluster.stop();
    }
  });

  it('that ignore the abort signal are replaced as well', async () => {
    const work: ClusterOptions['work'] = async () => {
      if (cluster.begun.length === 1) await sleep(1_000);
    };
    const cluster = await JobCluster.start(3, { work, options: { runMs: 40 } });
    try {
      cluster.promote(cluster.node(0), 1);
      await cluster.node(0).service.submit('repair', '', 'deaf');
      await until('done', allDone(cluster, 0, ['deaf']));
      expect(cluster.begun.map(({ attempt }) => attempt)).toEqual([1, 2]);
      expect(cluster.begun[0]?.by).not.toBe(cluster.begun[1]?.by);
    } finally {
      await cluster.stop();
    }
  });
});

describe('new voters', () => {
  it.each(['the takeover', 'a submission'])(
    'receive the job table if they are promoted while %s is being stored',
    async (stage) => {
      await withCluster(3, { voters: 1 }, async (cluster) => {
        const { service, disk } = cluster.node(0);
        cluster.promote(cluster.node(0), 1);
        if (stage === 'a submission') await until('the takeover', () => service.isReplicated);
        vi.spyOn(disk, 'set').mockImplementationOnce((key, value) => {
          cluster.voters = cluster.nodes.slice(0, 2).map(({ peerId }) => peerId);
          service.votersChanged();
          return disk.set(key, value);
        });
        await Promise.all([
          service.submit('repair', '', 'a'),
          until('the new voter has the result', allDone(cluster, 1, ['a']), 10_000),
        ]);
        await until('the next promotion is allowed', () => service.isReplicated);
      });
    },
  );

  it('receive a replica of the job table, and the leader reports when they have it', async () => {
    await withCluster(5, { voters: 1 }, async (cluster) => {
      cluster.promote(cluster.node(0), 1);
      await cluster.node(4).service.submit('repair', '', 'a');
      expect(cluster.node(0).service.isReplicated).toBe(true);
      cluster.voters = cluster.nodes.slice(0, 3).map(({ peerId }) => peerId);
      expect(cluster.node(0).service.isReplicated).toBe(false);
      cluster.node(0).service.votersChanged();
      await until('spread', () => cluster.node(0).service.isReplicated);
      await until('done', () => allDone(cluster, 1, ['a'])() && allDone(cluster, 2, ['a'])());
      cluster.kill(cluster.node(0));
      cluster.promote(cluster.node(2), 2, cluster.nodes.slice(1));
      await until('known', allDone(cluster, 2, ['a']));
      expect(cluster.executions).toHaveLength(1);
    });
  });
});

describe('a leader with a silent predecessor', () => {
  /** Commits a job on nodes 0 and 2, and promotes node 1. @returns the nodes that it asked. */
  async function succeed(cluster: JobCluster, beforePromotion = () => {}): Promise<number[]> {
    const [old, next] = [cluster.node(0), cluster.node(1)];
    cluster.net.cut(old.peerId, next.peerId);
    cluster.promote(old, 1);
    await old.service.submit('repair', 'subject', 'job');
    await old.service.leadershipHooks.stop(1 as Term);
    cluster.net.cut(old.peerId, next.peerId, false);
    cluster.silentPredecessor = old.peerId;
    beforePromotion();
    cluster.promote(next, 2);
    await until('the job is recovered', () => cluster.jobsAt(next).has('job'));
    const { frames } = cluster.net;
    const asked = frames.filter(
      ({ from, topic }) => from === next.peerId && topic === 'jobs/state',
    );
    return asked.map(({ to }) => cluster.nodes.findIndex(({ peerId }) => peerId === to));
  }

  it('recovers the committed jobs without asking it', async () => {
    await withCluster(3, {}, async (cluster) => expect(await succeed(cluster)).toEqual([2]));
  });

  it('asks it if the other voters are not a majority', async () => {
    await withCluster(3, {}, async (cluster) => {
      expect(await succeed(cluster, () => cluster.kill(cluster.node(2)))).toEqual([0]);
    });
  });
});

it.each([
  ['version', Number.MAX_SAFE_INTEGER, {}],
  ['attempt', 1, { attempt: Number.MAX_SAFE_INTEGER }],
  ['failures', 1, { failures: Number.MAX_SAFE_INTEGER, began: true }],
])('jobs run after a faulty leader has exhausted the counter %s', async (_, version, fields) => {
  await withCluster(3, {}, async (cluster) => {
    const [faulty, term] = [cluster.node(0), 1 as Term];
    const submit = { type: 'submit', id: 'old', kind: 'repair', subject: '', leaseMs: 1 } as const;
    const { job } = new TableBatch(EMPTY_TABLE, { term, time: 0 }).apply(submit);
    const old = { ...job, state: 'assigned', owner: faulty.peerId, ...fields } as Job;
    const table = { version, jobs: new Map([[old.id, old]]) };
    const { signed, chunks } = signSnapshot(table, term, faulty.signer, clusterId);
    const request = { v: 1, term, manifest: signed.bytes, chunks: [...chunks.values()] } as const;
    cluster.kill(faulty);
    const { direct } = cluster.net.join(faulty.peerId);
    for (const i of [1, 2]) await jobRpc.store.call(direct, cluster.node(i).peerId, request);
    cluster.net.leave(faulty.peerId);
    cluster.promote(cluster.node(1), 2);
    const isSettled = () =>
      [...cluster.jobsAt(cluster.node(2)).values()].every(({ endedAt }) => endedAt !== null);
    await until('the old job has ended or is gone', isSettled, 10_000);
    await cluster.node(2).service.submit('repair', 'subject', 'new');
    await until('the new job is done', allDone(cluster, 2, ['new']));
  });
});
