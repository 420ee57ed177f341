/** Tests how an idle election rests and wakes, with scripted messages. */
import { expect, it } from 'vitest';
import type { PeerId } from '../../src/base/brands.ts';
import { TICK_MS } from '../../src/base/coarse-clock.ts';
import { wakeAt } from '../../src/election/machine/machine.ts';
import { isResting } from '../../src/election/machine/rest.ts';
import { DEFAULT_TIMING } from '../../src/election/machine/settings.ts';
import type { Message } from '../../src/election/machine/types.ts';
import { Cluster, TIMING } from './harness.ts';

const { timeoutMs, heartbeatMs } = TIMING;

/**
 * Returns a cluster led by A, just after a heartbeat. D is not a voter.
 * @param untagged the hosts that lack `rest/1`.
 */
function idleCluster(untagged = '', voters = 'ABC'): Cluster {
  const cluster = new Cluster({ voters, others: 'D' });
  const rest = {
    supports: (peer: PeerId) => !untagged.includes(peer),
    allConnected: () => untagged === '',
  };
  for (const host of cluster.hosts.values()) if (rest.supports(host.name)) host.override = { rest };
  cluster.elect('A');
  cluster.run(10 * timeoutMs - cluster.now);
  return cluster;
}

const resting = (cluster: Cluster): string =>
  [...cluster.hosts.keys()].filter((name) => isResting(cluster.state(name))).join('');

/** Returns the receivers of the messages of one type that `name` sends during `work`. */
function receivers(
  cluster: Cluster,
  name: string,
  type: Message['type'],
  work: () => void,
): string {
  const before = cluster.effectsOf(name, 'send').length;
  work();
  const sent = cluster.effectsOf(name, 'send').slice(before);
  return sent.flatMap(({ to, message }) => (message.type === type ? [to] : [])).join('');
}

it.each(['ABC', 'A'])('sends one heartbeat per timeout when idle, with voters %s', (voters) => {
  const cluster = idleCluster('', voters);
  const others = `${voters.slice(1)}D`;
  expect(receivers(cluster, 'A', 'beat', () => cluster.run(20 * timeoutMs))).toBe(
    others.repeat(20),
  );
  expect(resting(cluster)).toBe(`${voters}D`);
  expect(cluster.effectsOf('D', 'leader')).toHaveLength(1);
});

it('sends idle heartbeats on the ticks of the coarse clock', () => {
  expect(wakeAt(idleCluster().state('A')) % timeoutMs).toBe(0);
  expect(DEFAULT_TIMING.timeoutMs % TICK_MS).toBe(0);
});

it('keeps the normal heartbeats beside a host without the tag, and never sends it wake', () => {
  const cluster = idleCluster('C');
  const beats = receivers(cluster, 'A', 'beat', () => cluster.run(timeoutMs));
  expect(beats.replaceAll(/[BD]/g, '')).toHaveLength(timeoutMs / heartbeatMs);
  expect(resting(cluster)).toBe('');
  expect(receivers(cluster, 'B', 'wake', () => cluster.input('B', { type: 'wake' }))).toBe('A');
});

it('repeats an idle heartbeat until a majority acknowledges it', () => {
  const cluster = idleCluster();
  cluster.pass(timeoutMs);
  cluster.tick('A');
  cluster.drop('A>* beat');
  expect(receivers(cluster, 'A', 'beat', () => cluster.run(timeoutMs - 1))).toBe('BC');
  expect(resting(cluster)).toBe('ABCD');
});

it('does not rest while a proposal waits for signatures', () => {
  const cluster = idleCluster();
  cluster.propose('A', 'p', { kind: 'promote', peer: 'D' as PeerId });
  for (let ms = 0; ms < 5 * timeoutMs; ms += heartbeatMs) {
    cluster.pass(heartbeatMs);
    cluster.tick('A');
    cluster.drop('A>* propose');
    cluster.settle();
  }
  expect(resting(cluster)).toBe('');
});

it('wakes for a request on a non-voter, and rests again later', () => {
  const cluster = idleCluster();
  cluster.input('D', { type: 'wake' });
  cluster.run(2 * timeoutMs);
  expect(resting(cluster)).toBe('');
  cluster.run(2 * timeoutMs);
  expect(resting(cluster)).toBe('ABCD');
});

it('replaces a silent leader one timeout after a request', () => {
  const cluster = idleCluster();
  cluster.pause('A');
  cluster.input('C', { type: 'wake' });
  cluster.run(timeoutMs + 1);
  expect(cluster.leaders()).toBe('A:A1 B:B2 C:B2 D:B2');
});

it('replaces a silent leader one timeout after the announced heartbeat', () => {
  const cluster = idleCluster();
  cluster.pause('A');
  cluster.run(2 * timeoutMs - 1);
  expect(cluster.leaders()).toBe('A:A1 B:A1 C:A1 D:A1');
  cluster.run(2);
  expect(cluster.role('B')).toBe('leader');
});

it('steps down one timeout after an idle heartbeat that no majority acknowledged', () => {
  const cluster = idleCluster();
  cluster.cut('A', 'BC');
  cluster.run(2 * timeoutMs);
  expect(cluster.role('A')).toBe('leader');
  cluster.run(heartbeatMs);
  expect(cluster.role('A')).toBe('follower');
});

it('does not carry the idle period of its predecessor into its own term', () => {
  const cluster = idleCluster();
  cluster.cut('A', 'BC');
  for (const name of 'BC') cluster.input(name, { type: 'campaign', trigger: 'manual' });
  cluster.run(10);
  expect(cluster.role('B')).toBe('leader');
  cluster.cut('B', 'C');
  cluster.run(timeoutMs + 2 * heartbeatMs);
  expect(cluster.role('B')).not.toBe('leader');
});

it('transfers leadership while the replies to an idle heartbeat are in flight', () => {
  const cluster = idleCluster();
  cluster.pass(timeoutMs);
  cluster.tick('A');
  cluster.input('A', { type: 'transfer', id: 't', to: 'C' as PeerId, force: false });
  cluster.settle();
  expect(cluster.role('C')).toBe('leader');
});

it('sends no more than its normal heartbeats, and relays once, under a flood of wake', () => {
  const cluster = idleCluster();
  const flood = (): void => {
    for (let ms = 0; ms < 4 * timeoutMs; ms += 5) {
      const { term } = cluster.state('A').hard;
      for (const name of 'ABC') cluster.inject('D', name, { type: 'wake', term });
      cluster.run(5);
    }
  };
  let beats = '';
  const relayed = receivers(cluster, 'B', 'wake', () => {
    beats = receivers(cluster, 'A', 'beat', flood);
  });
  expect(relayed).toBe('AC');
  expect(beats.replaceAll(/[CD]/g, '')).toHaveLength((4 * timeoutMs) / heartbeatMs + 1);
  expect(cluster.leaders()).toBe('A:A1 B:A1 C:A1 D:A1');
});

it('tells a leader that announces a pause just after a request to wake up', () => {
  const cluster = idleCluster();
  cluster.pass(timeoutMs - 1);
  cluster.input('B', { type: 'wake' });
  cluster.drop('B>* wake');
  cluster.run(2);
  expect(resting(cluster)).not.toMatch(/[ABC]/);
});
