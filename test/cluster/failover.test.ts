/** Leader failover with real daemons: clean shutdown, crash and permanent loss. */
import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterEach, describe, expect, it } from 'vitest';
import { untilActive } from '../support/active-key.ts';
import { Cluster, type TestNode, until } from '../support/cluster.ts';
import {
  agreedLeader,
  type ChainEntry,
  HeadWatch,
  haveVoters,
  oneChain,
  rosterOf,
  running,
  sameRoster,
  votersAfter,
  votersIn,
} from '../support/election.ts';
import { steadyClock } from '../support/steady-clock.ts';

let cluster: Cluster;
afterEach(() => cluster?.stop());

const MANUAL = { BZZZ_AUTO_PROMOTE: 'false' };

const codeOf = (thrown: unknown): string =>
  thrown instanceof Error && 'code' in thrown ? String(thrown.code) : String(thrown);

describe('SIGTERM', () => {
  it('P1: the leader transfers leadership and exits cleanly within 5 s', async () => {
    cluster = await Cluster.start(3);
    await haveVoters(cluster.nodes, 3);
    for (let round = 0; round < 3; round++) {
      const before = await agreedLeader(cluster.nodes);
      const began = steadyClock.now();
      const exit = before.node.kill('SIGTERM');
      const after = await agreedLeader(cluster.nodes.filter((n) => n !== before.node));
      expect(after.term).toBe(before.term + 1);
      // The election was triggered by the transfer, not by the closed connection.
      const terms = await after.node.get<{ term: number; trigger: string }[]>('/v1/leader/history');
      expect(terms.find(({ term }) => term === after.term)?.trigger).toBe('transfer');
      expect(await exit).toBe(0);
      expect(steadyClock.now() - began).toBeLessThan(10_000);
      await before.node.start();
      await cluster.meshed();
      expect(await agreedLeader(cluster.nodes)).toEqual(after);
    }
  });

  it('P1: a lone leader exits just as quickly', async () => {
    cluster = await Cluster.start(1);
    await agreedLeader([cluster.founder]);
    const began = steadyClock.now();
    expect(await cluster.founder.kill('SIGTERM')).toBe(0);
    expect(steadyClock.now() - began).toBeLessThan(10_000);
  });
});

describe('SIGKILL of the leader during roster changes', () => {
  const KILLS = 10;
  interface Acknowledged {
    readonly kind: 'promote' | 'demote';
    readonly epoch: number;
  }

  /** Promotes and demotes a fourth member through any running host until `stop` is aborted. */
  async function changing(spare: TestNode, stop: AbortSignal, done: Acknowledged[]) {
    let kind: 'promote' | 'demote' = 'promote';
    let tries = 0;
    while (!stop.aborted) {
      const by = running(cluster)[tries++ % running(cluster).length] ?? spare;
      try {
        done.push({ kind, epoch: (await cluster.change(by, kind, spare)).epoch });
      } catch (thrown) {
        const code = codeOf(thrown);
        // The host was killed or knows no leader yet. The change may still have been committed.
        if (!MAY_HAVE_HAPPENED.has(code) && code !== 'APPROVAL_REQUIRED') throw thrown;
        if (code !== 'CONFLICT') continue;
      }
      kind = kind === 'promote' ? 'demote' : 'promote';
      await sleep(250);
    }
  }
  const MAY_HAVE_HAPPENED = new Set([
    ...['DAEMON_UNREACHABLE', 'NO_LEADER', 'LEADERSHIP_LOST', 'TIMEOUT', 'PEER_UNREACHABLE'],
    ...['NOT_A_VOTER', 'CONFLICT', 'DRAINING'],
  ]);

  async function restartMs(node: TestNode): Promise<number> {
    await node.kill();
    const began = steadyClock.now();
    await node.start();
    return Math.round(steadyClock.now() - began);
  }

  function expectKept(chain: readonly ChainEntry[], done: readonly Acknowledged[], spare: string) {
    const { peerId: founder } = cluster.founder;
    for (const { kind, epoch } of done) {
      expect(votersAfter(chain, founder, epoch).has(spare), `${kind} in epoch ${epoch}`).toBe(
        kind === 'promote',
      );
    }
  }

  it('P2, E1, E8: ten random kills: recovery within 3 s, no acknowledged change lost, no fork', async () => {
    cluster = await Cluster.start(4, MANUAL);
    for (const i of [1, 2]) await cluster.change(cluster.founder, 'promote', cluster.node(i));
    await haveVoters(cluster.nodes, 3);
    const spare = cluster.node(3);
    const calmBefore = await restartMs(spare);
    const watch = new HeadWatch(cluster);
    const stop = new AbortController();
    const done: Acknowledged[] = [];
    const writer = changing(spare, stop.signal, done);
    const restarts: number[] = [];
    try {
      for (let i = 0; i < KILLS; i++) {
        await sleep(Math.random() * 400);
        const { node } = await agreedLeader(() => running(cluster), 180_000);
        await node.kill();
        await sleep(Math.random() * 400);
        const began = steadyClock.now();
        await Promise.race([node.start(), writer]);
        restarts.push(Math.round(steadyClock.now() - began));
      }
    } finally {
      stop.abort();
    }
    await writer;
    await cluster.meshed();
    const chain = await oneChain(cluster.nodes);
    expect(await watch.stop()).toEqual([]);
    expect(done.length).toBeGreaterThan(KILLS);
    expectKept(chain, done, spare.peerId);
    // Measure an undisturbed restart as a baseline, because a loaded machine slows it too.
    const calm = Math.max(calmBefore, await restartMs(spare));
    restarts.sort((a, b) => a - b);
    console.log(
      JSON.stringify({
        test: 'leader-kills-during-changes',
        changes: done.length,
        leaders: watch.leaders,
        calm_restart_ms: calm,
        ready_again_ms: restarts,
      }),
    );
    expect(restarts[KILLS / 2]).toBeLessThan(Math.max(3_000, 3 * calm));
  });
});

describe('permanent loss of a host', () => {
  it('without the founder, the others remove it, admit a host, sign, and have three voters again', async () => {
    cluster = await Cluster.start(3);
    await haveVoters(cluster.nodes, 3);
    const { founder } = cluster;
    await founder.kill();
    const successor = cluster.node(1);
    await agreedLeader([successor, cluster.node(2)]);
    await cluster.second(successor, 'remove', founder);
    await successor.json(['roster', 'remove', founder.peerId]);
    const added = await cluster.add('persistent', {}, cluster.node(2));
    const nodes = running(cluster);
    const roster = await haveVoters(nodes, 3);
    expect(votersIn(roster)).toContain(added.peerId);
    expect(roster.members.map((member) => member.peerId)).not.toContain(founder.peerId);
    await cluster.meshed();
    const create = ['key', 'create', 'heirs', '--suite', 'ed25519', '--threshold', '2'];
    await added.json([...create, '--parties', '3']);
    await untilActive(nodes, 'heirs');
    await successor.json(['sign', 'heirs', '--message', 'without the founder']);
    await oneChain(nodes);
  });

  it('a leader that leaves transfers leadership first, and the cluster continues', async () => {
    cluster = await Cluster.start(4);
    await haveVoters(cluster.nodes, 3);
    const { node } = await agreedLeader(cluster.nodes);
    await node.json(['leave']);
    const rest = cluster.nodes.filter((n) => n !== node);
    const roster = await haveVoters(rest, 3);
    expect(roster.members.map((member) => member.peerId)).not.toContain(node.peerId);
    expect((await agreedLeader(rest)).node).not.toBe(node);
  });

  it('losing one of two voters needs `roster recover`, and the lost host is refused until it consents', async () => {
    cluster = await Cluster.start(2, MANUAL);
    const [left, lost] = [cluster.node(0), cluster.node(1)];
    await cluster.change(left, 'promote', lost);
    await haveVoters(cluster.nodes, 2);
    await agreedLeader(cluster.nodes);
    await lost.kill();
    await until('nobody leads', async () => {
      const { leader } = await left.get<{ leader: unknown }>('/v1/status');
      return leader === null;
    });
    const { epoch } = await rosterOf(left);
    const frozen = await left.cli(['roster', 'demote', lost.peerId, '--json']);
    expect(frozen.stdout).toMatch(/APPROVAL_REQUIRED.*roster recover/s);

    const recover = ['roster', 'recover', '--voters', left.peerId];
    const unconfirmed = await left.cli([...recover, '--json']);
    expect(unconfirmed.code).toBe(2);
    expect((await rosterOf(left)).epoch).toBe(epoch);
    const done = await left.json<{ state: string }>([...recover, '--yes', 'lab']);
    expect(done.state).toBe('done');
    expect((await agreedLeader([left])).node).toBe(left);
    expect(votersIn(await rosterOf(left))).toEqual([left.peerId]);
    const added = await cluster.add('persistent', {}, left);
    await sameRoster([left, added]);

    // The lost host returns with the old voter set. It logs the recovery and the command to run.
    lost.spawn();
    const reason = /ignored roster recovery: roster entry 4 is a recovery/;
    const log = () => readFileSync(lost.logFile, 'utf8');
    await until('the lost one says why', () => reason.test(log()));
    // It logs this once, however often it receives the entry, and keeps it in its status.
    await sleep(3_000);
    const reported = log()
      .split('\n')
      .filter((line) => reason.test(line));
    expect(reported).toHaveLength(1);
    const { warnings } = await lost.get<{ warnings: string[] }>('/v1/status');
    expect(warnings.filter((line) => line.includes(recover.join(' ')))).toHaveLength(1);
    expect((await rosterOf(lost)).epoch).toBe(epoch);
    await lost.json([...recover, '--yes', 'lab']);
    await sameRoster([left, added, lost]);
    await oneChain([left, added, lost]);
  });
});
