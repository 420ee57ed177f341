/** The state machine of `leader run`: alone, and on the leases of real elections in virtual time. */
import { afterEach, describe, expect, it } from 'vitest';
import type { Lease } from '../../src/election/lease.ts';
import {
  beginSupervisor,
  type LeaseStatus,
  nextTickAt,
  type SupervisorInput,
  stepSupervisor,
} from '../../src/election/supervisor.ts';
import { ElectionLab, type LabNode, now, sleep, TIMING, until } from './service-lab.ts';

type Input = SupervisorInput<string>;

const TICK: Input = { type: 'tick' };
const ENDED: Input = { type: 'ended' };
const response = (lease: Partial<Lease> | null): Input => ({
  type: 'response',
  status: {
    durationMs: 2_000,
    voter: true,
    lease: lease && { term: 7, ageMs: 60_000, remainingMs: 2_000, ...lease },
  },
});

/** A supervisor with a grace period of 1 s that began at time 0. */
function supervisor() {
  let state = beginSupervisor<string>(1_000, 0);
  /** Returns the effects other than `ask`, with their values. */
  const at = (time: number, input: Input): string[] => {
    const step = stepSupervisor(state, input, time);
    state = step.state;
    return step.effects.filter(({ type }) => type !== 'ask').map((e) => Object.values(e).join(' '));
  };
  const poll = (time: number, input: Input): string[] => [...at(time, TICK), ...at(time, input)];
  return { at, poll, nextTick: () => nextTickAt(state) };
}

/** A supervisor whose program runs in term 7, with a lease until 12,000. */
function running() {
  const one = supervisor();
  one.poll(0, response({}));
  expect(one.poll(10_000, response({}))).toEqual(['start 7']);
  return one;
}

describe('the supervisor', () => {
  it('starts only after the programs of earlier terms and supervisors must have ended', () => {
    const { poll } = supervisor();
    expect(poll(0, response(null))).toEqual(['report waiting: this host is not the leader']);
    expect(poll(250, response(null))).toEqual([]);
    expect(poll(500, response({}))).toEqual(['report starting: this host is the leader in term 7']);
    expect(poll(1_249, response({}))).toEqual([]);
    expect(poll(2_000, response({ ageMs: 3_249 }))).toEqual([]);
    expect(poll(3_000, response({ remainingMs: 0 }))).toEqual([]);
    expect(poll(4_000, response({ ageMs: 3_250 }))).toEqual(['start 7']);
  });

  it('counts a lease from the request, and reports only after the program has ended', () => {
    const { at, nextTick } = running();
    at(10_250, TICK);
    expect(at(11_900, response({}))).toEqual([]);
    expect(nextTick()).toBe(12_250);
    expect(at(12_250, TICK)).toEqual(['terminate']);
    expect(nextTick()).toBe(13_250);
    expect(at(13_250, TICK)).toEqual(['kill']);
    expect(at(13_251, { type: 'exited', result: 'killed' })).toEqual([]);
    expect(at(13_252, ENDED)).toEqual(['report stopped the program: the lease expired']);
  });

  it('kills at once after its own pause, even if a response arrives before the timer', () => {
    const { at } = running();
    at(10_250, TICK);
    expect(at(20_000, response({}))).toEqual(['terminate', 'kill']);
  });

  it.each<[string, Input]>([
    ['this host is no longer the leader', response(null)],
    ['term 7 has ended', response({ term: 9 })],
    ['no daemon', { type: 'failure', reason: 'no daemon', isDown: true }],
  ])('stops at once and starts again later: %s', (reason, input) => {
    const { at, poll } = running();
    expect(poll(10_250, input)).toEqual(['terminate']);
    expect(poll(10_500, response({ term: 9 }))).toEqual([]);
    expect(at(10_600, ENDED)).toEqual([`report stopped the program: ${reason}`]);
    poll(11_000, response({ term: 9 }));
    expect(poll(11_250, response({ term: 9 }))).toEqual(['start 9']);
  });

  it('keeps its lease while the daemon is busy', () => {
    const { poll } = running();
    expect(poll(11_000, { type: 'failure', reason: 'busy', isDown: false })).toEqual([]);
    expect(poll(11_500, response({}))).toEqual([]);
    expect(poll(13_000, response({}))).toEqual([]);
  });

  it.each(['exited', 'quit'] as const)('finishes after %s, once all processes ended', (type) => {
    const { at } = running();
    expect(at(10_100, { type, result: 'first' })).toEqual(['terminate']);
    expect(at(10_200, { type: 'quit', result: 'second' })).toEqual([]);
    expect(at(10_300, ENDED)).toEqual(['finish first']);
  });

  it('finishes at once if no program runs', () => {
    expect(supervisor().at(0, { type: 'quit', result: 'signal' })).toEqual(['finish signal']);
    expect(running().at(10_001, { type: 'not-started', result: 'no' })).toEqual(['finish no']);
  });
});

describe('supervisors on three voters', () => {
  const GRACE_MS = 300;
  let lab: ElectionLab;
  let isOver = false;
  afterEach(() => {
    isOver = true;
    return lab.stop();
  });

  /** The programs, which all ignore SIGTERM. */
  const runs: { node: LabNode; term: number; from: number; to?: number }[] = [];
  const paused = new Set<LabNode>();

  async function supervise(node: LabNode): Promise<void> {
    let state = beginSupervisor<string>(GRACE_MS, now());
    let isAsking = false;
    const feed = (input: Input): void => {
      const step = stepSupervisor(state, input, now());
      state = step.state;
      for (const effect of step.effects) {
        if (effect.type === 'ask') isAsking = true;
        if (effect.type === 'start') runs.push({ node, term: effect.term, from: now() });
        if (effect.type !== 'kill') continue;
        runs.findLast((run) => run.node === node)!.to = now();
        feed(ENDED);
      }
    };
    for (; !isOver; await sleep(5)) {
      feed(TICK);
      if (!isAsking || paused.has(node)) continue;
      isAsking = false;
      const { election } = node;
      const status: LeaseStatus = {
        durationMs: election.leaseMs,
        voter: true,
        lease: election.lease(),
      };
      feed({ type: 'response', status });
    }
  }

  it('never overlap, and keep the election from resting', async () => {
    lab = new ElectionLab(3);
    for (const node of await lab.start(3)) void supervise(node);
    const cutOff = (node: LabNode): void => {
      lab.net.tamper = ({ from, to }) => ([from, to].includes(node.peerId) ? 'drop' : 'pass');
    };
    const faults: ((node: LabNode) => unknown)[] = [
      cutOff,
      (node) => paused.add(node) && cutOff(node),
      (node) => node.election.transfer(),
      // The successor is elected at once, and the old supervisor is not told.
      (node) => paused.add(node) && node.election.transfer(),
      (node) => paused.add(node) && lab.kill(node),
    ];
    await until('the first program', () => runs.length === 1);
    await sleep(5 * TIMING.timeoutMs);
    expect(runs).toEqual([expect.not.objectContaining({ to: expect.anything() })]);
    expect(lab.nodes.some(({ election }) => election.isResting)).toBe(false);
    for (const [i, fault] of faults.entries()) {
      const old = runs[i]!;
      await fault(old.node);
      await until('the next program', () => runs.length === i + 2);
      const next = runs[i + 1]!;
      expect(next.term).toBeGreaterThan(old.term);
      expect(next.from - (old.to ?? Number.POSITIVE_INFINITY)).toBeGreaterThanOrEqual(240);
      expect(next.from - old.to!).toBeLessThan(3 * TIMING.timeoutMs + 1_000);
      lab.net.tamper = () => 'pass';
      paused.clear();
      await lab.leader();
    }
  });

  it('get no lease from heartbeats that no majority acknowledged', async () => {
    lab = new ElectionLab(3);
    await lab.start(3);
    const { election, peerId } = await lab.leader();
    await sleep(2 * TIMING.heartbeatMs);
    expect(election.lease()?.remainingMs).toBeGreaterThan(election.leaseMs - 100);
    expect((await lab.follower()).election.lease()).toBeNull();
    lab.net.tamper = ({ to }) => (to === peerId ? 'drop' : 'pass');
    await sleep(300);
    expect(election.lease()?.remainingMs).toBeLessThanOrEqual(election.leaseMs - 300);
  });
});
