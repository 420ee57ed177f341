/**
 * Tests the real leader tasks under their watchdog, with the default limits and a virtual clock.
 */
import { describe, expect, it, vi } from 'vitest';
import { type ClusterId, millis, type PeerId, type Term } from '../../../src/base/brands.ts';
import { BzzzError, type ErrorCode } from '../../../src/base/errors.ts';
import { LIMITS } from '../../../src/base/limits.ts';
import { pause } from '../../../src/base/pause.ts';
import type { Clock } from '../../../src/base/ports.ts';
import type { Requester } from '../../../src/election/jobs/calls.ts';
import { JobLeader } from '../../../src/election/jobs/leader.ts';
import { JOB_DEFAULTS } from '../../../src/election/jobs/ports.ts';
import { jobRpc } from '../../../src/election/jobs/wire.ts';
import { type LeaderTask, LeaderTaskRunner } from '../../../src/election/leader-task.ts';
import type { KeyAge } from '../../../src/mpc/keys/key-age.ts';
import { refreshTask } from '../../../src/node/leader-tasks/refreshes.ts';
import { type VotersTaskDeps, votersTask } from '../../../src/node/leader-tasks/voters.ts';
import { quietLogger, type TestClock, testClock, testSigner } from '../../support/world.ts';

const MINUTE = 60_000;
const [A, B, C] = ['a', 'b', 'c'] as PeerId[] as [PeerId, PeerId, PeerId];
const never = (): Promise<never> => new Promise(() => {});

async function failAfter(clock: Clock, ms: number, code: ErrorCode = 'TIMEOUT'): Promise<never> {
  if (ms > 0) await pause(clock, ms);
  throw new BzzzError(code, 'refused');
}

/** Runs a task for three minutes and returns the faults that the watchdog reported. */
async function faultsOf(
  createTask: (clock: Clock) => LeaderTask,
  clock: TestClock = testClock(),
  eachStep: (ms: number, runner: LeaderTaskRunner) => void = () => {},
): Promise<readonly string[]> {
  const runner = new LeaderTaskRunner(createTask(clock), { clock, log: quietLogger });
  const faults = new Set<string>();
  runner.promote(1 as Term);
  for (let ms = 0; ms < 3 * MINUTE; ms += 250) {
    await new Promise(setImmediate);
    eachStep(ms, runner);
    clock.advance(250);
    const { reason } = runner.health();
    if (reason !== undefined) faults.add(reason);
  }
  expect(runner.health().errors > 0).toBe(faults.size > 0);
  void runner.demote(1 as Term);
  return [...faults];
}

describe('the key refresh task', () => {
  const due = (name: string): KeyAge => ({
    name,
    keyId: name.repeat(64),
    epoch: 0,
    ageMs: 1_000 * MINUTE,
    status: 'active',
    stored: true,
    removedHolders: [],
    isRefreshable: true,
  });
  const keys = () => ['a', 'b', 'c'].map(due);
  const task = (everyMs: number | undefined, submit: (clock: Clock) => Promise<unknown>) => {
    return (clock: Clock) =>
      refreshTask(() => everyMs, { keys, submit: () => submit(clock), clock, log: quietLogger });
  };

  it('is healthy while it sleeps between two checks', async () => {
    expect(await faultsOf(task(undefined, never))).toEqual([]);
    expect(await faultsOf(task(60 * MINUTE, async () => {}))).toEqual([]);
  });

  it('is healthy while several submissions time out', async () => {
    const submit = (clock: Clock) => failAfter(clock, JOB_DEFAULTS.submitMs);
    expect(await faultsOf(task(60 * MINUTE, submit))).toEqual([]);
  });

  it('is stalled when a submission never ends', async () => {
    expect(await faultsOf(task(60 * MINUTE, never))).toEqual(['leader task "keys" has stalled']);
  });

  it('is not blamed for time in which the process was suspended', async () => {
    const running = testClock();
    let suspendedMs = 0;
    const clock = { ...running, now: () => millis(running.now() + suspendedMs) };
    const suspend = (ms: number): void => {
      if (ms === 10_000) suspendedMs = 60 * MINUTE;
    };
    expect(await faultsOf(task(undefined, never), clock, suspend)).toEqual([]);
  });
});

describe('the voters task', () => {
  type Propose = (clock: Clock) => Promise<unknown>;
  /**
   * Creates the task for a leader with two spare members, so that it keeps proposing a promotion.
   */
  const task =
    (propose: Propose, announced?: object, isSynced = true) =>
    (clock: Clock) => {
      const members = new Map([A, B, C].map((peerId) => [peerId, { peerId, role: 'persistent' }]));
      const status = { position: { rosterEpoch: 2 }, announcement: { ...announced } };
      const deps = {
        clock,
        log: quietLogger,
        jobsReplicated: () => true,
        transfer: { isEnabled: true, isSynced: async () => isSynced },
        ranking: { scores: () => new Map() },
        election: { longestRequestMs: 15_000 },
        roster: {
          self: A,
          view: { voters: [A], members, epoch: 2 },
          chain: { genesis: { policy: { maxVoters: 5 } } },
          propose: () => propose(clock),
          onChange: () => () => {},
        },
        network: {
          peers: () =>
            [B, C].map((peerId) => ({ peerId, connected: true, fresh: true, ...status })),
          announcer: { isReady: () => true, onChange: () => () => {} },
          positions: { onChange: () => () => {} },
          direct: { onPeer: () => () => {}, connected: () => [B, C] },
          presence: { absentMs: () => 0 },
        },
      };
      return votersTask(
        { autoPromote: () => true, minTermMs: 0 },
        deps as unknown as VotersTaskDeps,
      );
    };

  it.each([
    ['a learner', { learner: { done: 0, total: 1 } }, true],
    ['a host that has not synced since the last change', {}, false],
  ])('does not promote %s', async (_, announced, isSynced) => {
    const propose = vi.fn(never);
    expect(await faultsOf(task(propose, announced, isSynced))).toEqual([]);
    expect(propose).not.toHaveBeenCalled();
  });

  it('does not raise the quorum with a restored host that still abstains', async () => {
    const propose = vi.fn(never);
    await faultsOf(task(propose, { restored: 'demoted' }));
    expect(propose).not.toHaveBeenCalled();
  });

  it.each([
    ['a better voter that runs its programs', true, B],
    ['the best voter, if it is not ready for work', false, C],
  ])('transfers leadership to %s', async (_, isReady, target) => {
    const transfer = vi.fn(async () => undefined);
    const subscribe = () => () => {};
    const deps = (clock: Clock) => ({
      clock,
      log: quietLogger,
      runsPrograms: (voter: PeerId) => voter === B,
      ranking: { scores: () => new Map([A, B, C].map((peer, i) => [peer, i / 2])) },
      election: { longestRequestMs: 15_000, transfer },
      roster: { self: A, onChange: subscribe },
      network: {
        announcer: { isReady: () => isReady, onChange: subscribe },
        positions: { onChange: subscribe },
        direct: { onPeer: subscribe },
      },
    });
    const options = { autoPromote: () => false, minTermMs: MINUTE };
    await faultsOf((clock) => votersTask(options, deps(clock) as unknown as VotersTaskDeps));
    expect(new Set(transfer.mock.calls.flat())).toEqual(new Set([target]));
  });

  it('is healthy while a roster change times out', async () => {
    expect(await faultsOf(task((clock) => failAfter(clock, 15_000)))).toEqual([]);
  });

  it('is reported as late to stop only if it outlasts that timeout', async () => {
    const demote = (ms: number, runner: LeaderTaskRunner): void => {
      if (ms === 1_000) void runner.demote(1 as Term);
    };
    const timesOut = task((clock) => failAfter(clock, 15_000));
    expect(await faultsOf(timesOut, testClock(), demote)).toEqual([]);
    expect(await faultsOf(task(never), testClock(), demote)).toEqual([
      'leader task "voters" is slow to stop',
    ]);
  });

  it('is stalled when a change never ends', async () => {
    expect(await faultsOf(task(never))).toEqual(['leader task "voters" has stalled']);
  });
});

describe('the job scheduler', async () => {
  const signer = await testSigner('leader');
  /** @param failing members whose requests fail after `afterMs`. */
  const task =
    (failing: readonly PeerId[], afterMs: number, code?: ErrorCode) => (clock: Clock) => {
      const request: Requester['request'] = async (to, topic) => {
        if (failing.includes(to)) return failAfter(clock, afterMs, code);
        return topic === jobRpc.state.topic
          ? jobRpc.state.response.encode({ v: 1, manifest: null })
          : jobRpc.store.response.encode({ v: 1, missing: [] });
      };
      const deps = {
        self: A,
        clusterId: 'ab'.repeat(32) as ClusterId,
        signer,
        clock,
        log: quietLogger,
        emit: () => {},
        direct: { request, connected: () => [B, C] },
        voters: () => [A, B, C],
        members: () => [A, B, C],
        silentPredecessor: () => undefined,
        isReady: () => true,
      } as unknown as ConstructorParameters<typeof JobLeader>[1];
      const run: LeaderTask['run'] = (term, signal, progress) =>
        new JobLeader(JOB_DEFAULTS, deps, term, signal).run(progress);
      return { name: 'jobs', run };
    };

  it('is healthy while its takeover waits for a frozen member', async () => {
    expect(await faultsOf(task([C], LIMITS.directRequestMs + 500))).toEqual([]);
  });

  it('is healthy when a voter reports a newer term just before the demotion', async () => {
    const demote = (ms: number, runner: LeaderTaskRunner): void => {
      if (ms === 1_000) void runner.demote(1 as Term);
    };
    expect(await faultsOf(task([C], 0, 'STALE_TERM'), testClock(), demote)).toEqual([]);
  });

  it('is reported when a voter keeps reporting a newer term and no demotion follows', async () => {
    expect(await faultsOf(task([C], 0, 'STALE_TERM'))).toEqual([
      'leader task "jobs" exited unexpectedly: refused',
    ]);
  });

  it('is stalled when a majority of the voters keeps failing', async () => {
    expect(await faultsOf(task([B, C], 100))).toEqual(['leader task "jobs" has stalled']);
  });
});
