/** An election service that fails while it stores its state or reports an outcome. */
import { afterEach, describe, expect, it } from 'vitest';
import type { Term } from '../../src/base/brands.ts';
import { BzzzError } from '../../src/base/errors.ts';
import type { KeyValue, Signer } from '../../src/base/ports.ts';
import { decodeMessage, ELECTION_TOPIC, encodeMessage } from '../../src/election/wire.ts';
import { ada, ben, cyd } from '../roster/support.ts';
import { quietLogger } from '../support/world.ts';
import { ElectionLab, type LabNode, sleep, until } from './service-lab.ts';

let lab: ElectionLab;
afterEach(() => lab.stop());

/** Starts three voters. The first to win an election crashes while it logs that. */
async function crashedWinner(): Promise<LabNode> {
  let hasThrown = false;
  const info = (_fields: object, message: string): void => {
    if (hasThrown || message !== 'elected as leader') return;
    hasThrown = true;
    throw new Error('broken');
  };
  lab = new ElectionLab(3);
  const nodes = await lab.start(3, { log: { ...quietLogger, info } });
  await until('a crash', () => hasThrown);
  return nodes.find(({ election }) => election.health().status === 'failed')!;
}

it('is not the leader after a crash', async () => {
  const { election } = await crashedWinner();
  expect(election.isLeader).toBe(false);
  expect(election.leader()).toBeUndefined();
});

it('stops its heartbeats after a crash, so that the other voters elect a new leader', async () => {
  const crashed = await crashedWinner();
  const others = lab.nodes.filter((node) => node !== crashed);
  await until('a new leader', () => others.some(({ election }) => election.isLeader), 5_000);
  expect(crashed.election.isLeader).toBe(false);
});

it('cannot be started again after a crash', async () => {
  const { election } = await crashedWinner();
  await expect(election.start()).rejects.toMatchObject({ code: 'INTERNAL' });
});

describe('with a stalled disk', () => {
  const stalled = new BzzzError('DISK_FAILED', 'the disk is stalled');

  it('a leader is replaced, and is not elected again until the stall ends', async () => {
    lab = new ElectionLab(3);
    await lab.start(3);
    const node = await lab.leader();
    const others = lab.nodes.filter((other) => other !== node);
    node.election.abstain(stalled);
    expect(node.election.lease()).toBeNull();
    const successor = await lab.leader(others);
    await sleep(3_000);
    await expect(successor.election.transfer(node.peerId, { force: true })).rejects.toThrow();
    expect(node.hookCalls.at(-1)).toMatch(/^stop/);
    node.election.abstain(undefined);
    await lab.leader();
    await successor.election.transfer(node.peerId, { force: true });
    expect(await lab.leader()).toBe(node);
  });

  it('E3: a voter does not resume before its pending write has ended', async () => {
    lab = new ElectionLab(3);
    const disk = Promise.withResolvers<void>();
    let isPending = false;
    const store = (inner: KeyValue): KeyValue => ({
      ...inner,
      async put(key, ...rest) {
        isPending ||= key === 'hard';
        if (key === 'hard') await disk.promise;
        await inner.put(key, ...rest);
      },
    });
    const { election } = await lab.make(ada, { store });
    await election.start();
    for (const signer of [ben, cyd]) await (await lab.make(signer)).election.start();
    await until('a write', () => isPending);
    election.abstain(stalled);
    election.abstain(undefined);
    await sleep(3_000);
    const whilePending = election.failures();
    disk.resolve();
    expect(whilePending).toHaveLength(1);
    await lab.leader();
  });
});

describe.each([false, true])('after a failed write (reached the disk: %s)', (isStored) => {
  const failing = new Set<Signer>();
  afterEach(() => failing.clear());

  async function start(signer: Signer): Promise<LabNode> {
    const write = async (work: () => Promise<void>): Promise<void> => {
      if (!failing.has(signer) || isStored) await work();
      if (failing.has(signer)) throw new BzzzError('DISK_FAILED', 'no space left');
    };
    const store = (inner: KeyValue): KeyValue => ({
      ...inner,
      put: (key, ...rest) =>
        key === 'hard' ? write(() => inner.put(key, ...rest)) : inner.put(key, ...rest),
      del: (...args) => write(() => inner.del(...args)),
    });
    const node = await lab.make(signer, { store });
    await node.election.start();
    return node;
  }

  it('a leader abstains, and votes and leads again without a restart, every time', async () => {
    lab = new ElectionLab(3);
    for (const signer of [ada, ben, cyd]) await start(signer);
    const node = await lab.leader();
    const { election } = node;
    const others = lab.nodes.filter((other) => other !== node);
    const leaders: unknown[] = [];
    election.onLeader((leadership) => leaders.push(leadership?.leader));
    for (let round = 0; round < 2; round++) {
      failing.add(node.signer);
      await election.handOver(1_000);
      await sleep(2_500);
      await lab.leader(others);
      expect(election.lease()).toBeNull();
      expect(node.hookCalls.at(-1)).toMatch(/^stop/);
      expect(election.health().reason).toContain('resumes automatically');
      await expect(election.stepDown()).rejects.toMatchObject({ code: 'DISK_FAILED' });
      failing.clear();
      const successor = await lab.leader();
      expect(election.failures()).toEqual([]);
      if (round === 1) await lab.kill(successor);
      if ((await lab.leader()) !== node) await election.transfer(node.peerId, { force: true });
      expect(node.hookCalls.at(-1)).toBe(`start ${election.term}`);
      expect(leaders.at(-1)).toBe(node.peerId);
    }
  });

  it('E3: a voter sends only the vote that is on its disk', async () => {
    lab = new ElectionLab(3);
    const node = await start(ada);
    const granted: Signer[] = [];
    for (const candidate of [ben, cyd]) {
      lab.net.join(candidate.peerId).direct.onNote(ELECTION_TOPIC, (_from, body) => {
        const reply = decodeMessage(body);
        if (reply.type === 'vote-reply' && reply.vote !== null) granted.push(candidate);
      });
    }
    const { term: rosterTerm, epoch } = node.roster.view;
    const term = (rosterTerm + 1) as Term;
    const body = encodeMessage({ type: 'vote', term, transfer: true, rosterTerm, epoch });
    const ask = async (...candidates: Signer[]): Promise<void> => {
      for (const { peerId: from } of candidates) {
        lab.net.inject({ from, to: node.peerId, topic: ELECTION_TOPIC, body });
        await sleep(20);
      }
    };
    failing.add(ada);
    await ask(ben, cyd, ben);
    expect(granted).toEqual([]);
    failing.clear();
    await until('the election resumes', () => node.election.failures().length === 0);
    await ask(cyd, ben);
    expect([...new Set(granted)]).toEqual([isStored ? ben : cyd]);
  });
});
