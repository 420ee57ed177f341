/**
 * The election of three real daemons with default settings rests when idle and wakes on demand, also
 * beside a host of the previous release. The tests are consecutive stages of one cluster.
 */
import { afterAll, beforeAll, expect, it } from 'vitest';
import { LIMITS } from '../../src/base/limits.ts';
import type { DiagnosisResponse, StatusResponse } from '../../src/schemas/schemas.ts';
import { bzzzPath, Cluster, type TestNode, until } from '../support/cluster.ts';
import {
  agreedLeader,
  haveVoters,
  isResting,
  makeLeader,
  rosterOf,
  untilResting,
} from '../support/election.ts';
import { type OldRelease, oldReleaseMissing, openOldRelease } from '../support/old-release.ts';
import { Users } from '../support/users.ts';

const missing = oldReleaseMissing();
if (missing !== undefined) console.warn(`skipped: an idle cluster of mixed versions: ${missing}`);

/** Longer than the time until a leader rests plus the time until its followers would miss it. */
const IDLE_MS = 6_000;

let old: OldRelease | undefined;
let cluster: Cluster;

beforeAll(async () => {
  old = missing === undefined ? openOldRelease() : undefined;
  // Without automatic promotion, only the tests change the roster.
  cluster = await Cluster.start(1, { BZZZ_AUTO_PROMOTE: 'false' }, undefined, old?.program);
  // The previous release hardens only a cluster with users.
  await Users.init(cluster);
  await cluster.harden();
  for (let i = 0; i < 2; i++) {
    const node = await cluster.prepare();
    node.program = bzzzPath;
    await node.start();
    node.peerId = (await node.get<{ peerId: string }>('/v1/status')).peerId;
    // A host can be ready before the founder is connected to it, which a promotion requires.
    await cluster.meshed();
    await cluster.change(cluster.founder, 'promote', node);
    await haveVoters(cluster.nodes, cluster.nodes.length);
  }
});

afterAll(async () => {
  await cluster?.stop();
});

/**
 * Waits until one of `leaders` has kept its term for {@link IDLE_MS}, and returns whether any host rested
 * meanwhile. It tries again after an election, which an overloaded machine can cause.
 */
async function restsUnder(leaders: readonly TestNode[]): Promise<boolean> {
  const { rested } = await until('an idle period without an election', async () => {
    const { node } = await agreedLeader(cluster.nodes);
    const { term } = await makeLeader(cluster.nodes, leaders.includes(node) ? node : leaders[0]!);
    const end = performance.now() + IDLE_MS;
    let rested = false;
    const look = async (): Promise<boolean> => {
      rested ||= (await Promise.all(cluster.nodes.map(isResting))).includes(true);
      return performance.now() > end;
    };
    await until('the end of the idle period', look, 60_000, 1_000);
    return (await agreedLeader(cluster.nodes)).term === term && { rested };
  });
  return rested;
}

/** Freezes the leader, has a new leader demote it, and then restores the three voters. */
async function replaceSilentLeader(): Promise<void> {
  const { node: leader, term } = await agreedLeader(cluster.nodes);
  const other = cluster.nodes.find((node) => node !== leader)!;
  await leader.kill('SIGSTOP');
  await cluster.change(other, 'demote', leader);
  expect((await rosterOf(other)).term).toBeGreaterThan(term);
  await leader.kill('SIGCONT');
  await haveVoters(cluster.nodes, 2);
  await cluster.meshed();
  await cluster.change(other, 'promote', leader);
  await haveVoters(cluster.nodes, 3);
}

/** Checks that `status` and `doctor` on another host report why the election does not rest. */
async function expectBlockedByFounder(noteId: string): Promise<void> {
  const node = cluster.node(1);
  await until(`the note ${noteId}`, async () => {
    const { notes = [] } = await node.get<DiagnosisResponse>('/v1/doctor');
    return notes.some(({ id }) => id === noteId);
  });
  const { restBlockedBy } = await node.get<StatusResponse>('/v1/status');
  expect(restBlockedBy).toEqual([cluster.founder.peerId]);
}

async function restartFounder(env: NodeJS.ProcessEnv = {}): Promise<void> {
  await cluster.founder.kill('SIGTERM');
  cluster.founder.program = bzzzPath;
  await cluster.founder.start(env);
  await cluster.meshed();
}

it.skipIf(missing !== undefined).each([
  ['an old', [0]],
  ['a new', [1, 2]],
])('rests under %s leader in a mixed cluster, and fails over', async (_, leaders) => {
  await until('a rest', () => restsUnder(leaders.map((i) => cluster.node(i))));
  await replaceSilentLeader();
});

it('rests once every host is upgraded, and keeps its leader', async () => {
  await restartFounder();
  await untilResting(cluster.nodes);
  expect(await restsUnder(cluster.nodes)).toBe(true);
});

it('wakes every voter for a request on a follower', async () => {
  // This request is refused before it reaches a state machine, so only `wake` can end
  // the rest. A slow poll may miss the three seconds until the next one, hence the retries.
  await until('all hosts awake', async () => {
    await untilResting(cluster.nodes);
    const { node: leader } = await agreedLeader(cluster.nodes);
    const follower = cluster.nodes.find((node) => node !== leader)!;
    const transfer = follower.post('/v1/leader/transfer', { to: leader.peerId });
    await expect(transfer).rejects.toMatchObject({ code: 'CONFLICT' });
    const isAwake = async () => !(await Promise.all(cluster.nodes.map(isResting))).includes(true);
    return until('the wake-up', isAwake, 3_000);
  });
});

it('replaces a leader that hangs at rest', async () => {
  await untilResting(cluster.nodes);
  await replaceSilentLeader();
});

it('submits a job to the successor of a leader that hangs, without waiting for a response', async () => {
  // Any wait for the hung host takes a full request timeout. Retry if the machine is just as slow.
  await until('a prompt submission', async () => {
    const { node: leader } = await agreedLeader(cluster.nodes);
    const follower = cluster.nodes.find((node) => node !== leader)!;
    const since = performance.now();
    await leader.kill('SIGSTOP');
    try {
      await follower.post('/v1/jobs', { kind: 'repair', subject: 'missing' });
      return performance.now() - since < LIMITS.directRequestMs;
    } finally {
      await leader.kill('SIGCONT');
    }
  });
});

it('does not rest beside a host that sets the election timeout, even to its default', async () => {
  await restartFounder({ BZZZ_ELECTION_TIMEOUT: '1s' });
  expect(await restsUnder(cluster.nodes.slice(1))).toBe(false);
  await expectBlockedByFounder('fixed-timing');
  const { stdout } = await cluster.node(1).cli(['config', 'diff']);
  expect(stdout).toContain('election.timeout is not auto');
});
