/** The failover of `leader run`: its rules, and its claims in real elections in virtual time. */
import { afterEach, describe, expect, it } from 'vitest';
import type { PeerId } from '../../src/base/brands.ts';
import { sentenceOf } from '../../src/base/warning.ts';
import {
  ClaimPacer,
  isBetter,
  MAX_PROGRAMS,
  NO_PROGRAMS,
  PROGRAM_NAME,
  type ProgramReport,
  type Programs,
  ProgramTable,
  programName,
  programWarnings,
  UNNAMED,
} from '../../src/election/placement.ts';
import { ProgramFailover } from '../../src/election/program-failover.ts';
import { quietLogger, testClock } from '../support/world.ts';
import { ElectionLab, type LabNode, type LabSettings, now, sleep, until } from './service-lab.ts';

const MINUTE = 60_000;
type State = ProgramReport['state'];
const worker = (state: State): ProgramReport => ({ id: '1', name: 'worker', state });

/** One letter for each program: a capital if it has failed, and `?` for an unnamed client. */
const programs = (letters: string): Programs => ({
  ready: (letters.match(/[a-z?]/g) ?? []).map((name) => name.replace('?', '')),
  failed: (letters.match(/[A-Z]/g) ?? []).map((name) => name.toLowerCase()),
});

describe('the rules', () => {
  it.each([
    ['a', '', true],
    ['a', 'A', true],
    ['A', '', true],
    ['ab', 'aB', true],
    ['aa', 'a', true],
    ['a', 'a', false],
    ['A', 'A', false],
    ['bc', 'a', false],
    ['Ab', 'aB', false],
    ['a?', '?', false],
    ['?', '', false],
  ])('whether a host with "%s" takes over from "%s" is %s', (own, leader, expected) => {
    expect(isBetter(programs(own), programs(leader))).toBe(expected);
  });

  it.each(['a', 'j'])('takes over if %s fails among more programs than are announced', (broken) => {
    const table = new ProgramTable(MINUTE);
    for (const name of 'abcdefghij') table.report({ id: name, name, state: 'waiting' }, 1, 0);
    const healthy = table.programs(0);
    table.report({ id: broken, name: broken, state: 'failed' }, 1, 0);
    expect(isBetter(healthy, table.programs(0))).toBe(true);
  });

  it('never lets leadership go round in a circle', () => {
    const all = ['', 'a', 'A', 'aa', 'aA']
      .flatMap((a) => ['', 'b', 'B'].flatMap((b) => [a + b, `${a + b}?`]))
      .map(programs);
    let leaders = all;
    for (let moves = 0; moves < all.length; moves++) {
      const before = leaders;
      leaders = all.filter((own) => before.some((leader) => isBetter(own, leader)));
    }
    expect(leaders).toEqual([]);
  });

  it('holds a failed program down for longer in each term, until it has run for a while', () => {
    const table = new ProgramTable(4_000);
    for (const time of [0, 1_000, 2_000]) table.report(worker('failed'), 1, time);
    table.report(worker('waiting'), 1, 61_000);
    expect(table.programs(61_000)).toEqual({ ready: [], failed: ['worker'] });
    expect(table.programs(62_000)).toEqual({ ready: ['worker'], failed: [] });
    expect(table.programs(65_000)).toEqual(NO_PROGRAMS);
    table.report(worker('failed'), 2, 70_000);
    expect(table.nextChangeAt(80_000)).toBe(70_000 + 2 * MINUTE);
    for (const time of [80_000, 110_000]) table.report(worker('running'), 2, time);
    expect(table.programs(110_000).ready).toEqual(['worker']);
  });

  it('moves leadership ever more rarely while the program fails everywhere', () => {
    const hosts = [0, 1, 2].map(() => ({
      table: new ProgramTable(4_000),
      pacer: new ClaimPacer(),
    }));
    const moves: number[] = [];
    let leader = hosts[0]!;
    for (let time = 0; time < 120 * MINUTE; time += 1_000) {
      for (const host of hosts) {
        host.table.report(worker(host === leader ? 'failed' : 'waiting'), moves.length, time);
        const isWanted = isBetter(host.table.programs(time), leader.table.programs(time));
        if (!host.pacer.observe(isWanted ? moves.length : undefined, time)) continue;
        host.pacer.ended(false, time);
        leader = host;
        moves.push(time);
      }
    }
    expect(moves[0]).toBeLessThan(5_000);
    const late = moves.filter((time) => time > 60 * MINUTE);
    expect(late.length).toBeGreaterThan(0);
    expect(late.length).toBeLessThanOrEqual(8);
  });

  it('backs off from claims that cause an election, but not from postponed ones', () => {
    const claimsPerHour = (wasPostponed: boolean): number => {
      const pacer = new ClaimPacer();
      let claims = 0;
      for (let time = 0; time < 60 * MINUTE; time += 1_000) {
        if (!pacer.observe(1, time)) continue;
        claims++;
        pacer.ended(wasPostponed, time);
      }
      return claims;
    };
    expect([claimsPerHour(false), claimsPerHour(true)]).toEqual([12, 3_598]);
  });

  it('names the hosts of a program that runs nowhere', () => {
    const warnings = (leader: string, other: string) => [
      ...programWarnings({ name: 'attic', programs: programs(leader) }, [
        { name: 'cellar', programs: programs(other) },
      ]).values(),
    ];
    expect([warnings('a', 'A?'), warnings('?', 'a')]).toEqual([[], []]);
    expect(warnings('A', 'ab').map(sentenceOf)).toEqual([
      expect.stringMatching(/program a .* failed on the leader attic/),
      expect.stringMatching(/no copy of b runs, because cellar .* the leader attic does not/),
    ]);
  });

  it('announces only what its peers accept', () => {
    const table = new ProgramTable(4_000);
    const name = programName(`/opt/${'é \n'.repeat(20)}`);
    for (let id = 0; id < 100; id++)
      table.report({ id: `${id}`, name, state: id % 2 ? 'failed' : 'waiting' }, 1, 0);
    const { ready, failed } = table.programs(0);
    expect([...ready, ...failed]).toEqual(Array(MAX_PROGRAMS).fill(name));
    expect(name).toMatch(PROGRAM_NAME);
  });
});

describe('three voters', () => {
  let lab: ElectionLab;
  const announced = new Map<PeerId, Programs>();
  /** The hosts on which the command runs, with the state that it reports. */
  const commands = new Map<LabNode, State>();
  afterEach(() => {
    announced.clear();
    commands.clear();
    return lab.stop();
  });

  async function start(settings: LabSettings = {}) {
    const clock = testClock();
    lab = new ElectionLab(3, 3, clock);
    const failovers = new Map<LabNode, ProgramFailover>();
    for (const node of await lab.start(3, settings)) {
      announced.set(node.peerId, NO_PROGRAMS);
      const failover = new ProgramFailover({
        self: node.peerId,
        election: node.election,
        clock,
        log: quietLogger,
        canLead: () => true,
        connected: () => lab.nodes.map(({ peerId }) => peerId),
        announced: (peer) => announced.get(peer),
        announce: (own) => void announced.set(node.peerId, own),
        nameOf: (peer) => peer,
      });
      failovers.set(node, failover);
      const poll = (): void => {
        const state = commands.get(node);
        if (state !== undefined) failover.report(worker(state));
        clock.after(100, poll);
      };
      poll();
    }
    const a = await lab.leader();
    const [b, c] = lab.nodes.filter((node) => node !== a) as [LabNode, LabNode];
    return { a, b, c, failovers };
  }

  it('move leadership to the command, and on when it fails or stops', async () => {
    const { a, b, c, failovers } = await start();
    commands.set(c, 'waiting');
    await until('the only command leads', () => c.election.isLeader, 3_000);
    commands.set(b, 'waiting');
    const { term } = c.election;
    await sleep(3_000);
    expect(c.election.term).toBe(term);
    expect([a, b].map(({ peerId }) => failovers.get(c)?.isSuccessor(peerId))).toEqual([
      false,
      true,
    ]);
    commands.set(c, 'failed');
    await until('the standby leads', () => b.election.isLeader, 3_000);
    commands.set(a, 'waiting').delete(b);
    commands.delete(c);
    await until('the last command leads', () => a.election.isLeader, 5_000);
  });

  it('respect the minimum term, and report the wait', async () => {
    const { a, b, c, failovers } = await start({ timing: { minTermMs: 5_000 as never } });
    const electedAt = now();
    commands.set(b, 'waiting');
    await sleep(500);
    expect(failovers.get(c)?.warnings().get('worker')?.text).toContain(
      `the leader ${a.peerId} does not`,
    );
    await until('the command leads', () => b.election.isLeader, 7_000);
    expect(now() - electedAt).toBeGreaterThan(4_900);
  });

  it('announce a command that only reads the lease, and nothing after stopping', async () => {
    const { a, failovers } = await start();
    const failover = failovers.get(a)!;
    failover.reportUnnamed();
    const { own } = failover;
    expect(JSON.stringify(own)).toContain(JSON.stringify(UNNAMED));
    expect(announced.get(a.peerId)).toEqual(own);
    failover.stop();
    failover.report(worker('waiting'));
    await sleep(10_000);
    expect(announced.get(a.peerId)).toEqual(own);
  });

  it('leave a leader alone whose programs are unknown', async () => {
    const { a, b } = await start();
    announced.delete(a.peerId);
    commands.set(b, 'waiting');
    await sleep(4_000);
    expect(a.election.isLeader).toBe(true);
  });

  it('refuse the claim of a voter that is being removed', async () => {
    let ousted: PeerId | undefined;
    const { a, b } = await start({ isOusted: (voter) => voter === ousted });
    ousted = b.peerId;
    commands.set(b, 'waiting');
    await sleep(4_000);
    expect(a.election.isLeader).toBe(true);
  });
});
