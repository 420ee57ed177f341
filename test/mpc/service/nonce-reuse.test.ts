/**
 * Tests that a nonce is never used twice (N1), with real services and ciphersuites. It records
 * every signature share on the network and checks that no two use the same commitment, despite
 * cloned hosts, restored disks and replayed messages.
 */
import { afterEach, describe, expect, it } from 'vitest';
import { openEnvelope } from '../../../src/base/envelope.ts';
import {
  openAny,
  type Received,
  signMessage,
} from '../../../src/mpc/protocols/sign/machine/messages.ts';
import { TOPICS, wire } from '../../../src/mpc/runtime/wire.ts';
import type { FrostSuiteName } from '../../../src/threshold/suite-names.ts';
import { frostSuiteOf, SUITE_TABLE } from '../../../src/threshold/suites/index.ts';
import type { FrostSuite } from '../../../src/threshold/types.ts';
import type { SeenFrame } from '../../support/memory-net.ts';
import { type Collected, ShareCollector } from '../../support/share-collector.ts';
import { testRandom } from '../../support/world.ts';
import {
  type ClusterOptions,
  clusterId,
  forever,
  restoreDisk,
  TestCluster,
  type TestNode,
  until,
} from './cluster.ts';

let cluster: TestCluster;
const clones: TestNode[] = [];
afterEach(async () => {
  for (const clone of clones.splice(0)) if (clone.up) await cluster.kill(clone);
  await cluster?.stop();
});

async function setUp(suite: FrostSuiteName, t: number, n: number, setup: ClusterOptions = {}) {
  cluster = await TestCluster.start(n, setup);
  const { party } = cluster.node(0);
  await party.createKey({ name: 'main', suite, threshold: t, parties: n }, forever());
  await until('all hold it', () =>
    cluster.nodes.every((node) => node.party.keys().some(({ status }) => status === 'active')),
  );
}

let texts = 0;
/** Requests a signature. With these faults, failing with an error is acceptable too. */
async function sign(node: TestNode): Promise<string> {
  const message = Buffer.from(`text ${texts++}`);
  try {
    await node.party.sign({ key: 'main', message, fresh: true, timeoutMs: 3_000 }, forever());
    return 'signed';
  } catch (error) {
    return (error as { readonly code: string }).code;
  }
}

const burst = (node: TestNode, count: number): Promise<readonly string[]> =>
  Promise.all(Array.from({ length: count }, () => sign(node)));

const signed = (ends: readonly string[]): number => ends.filter((end) => end === 'signed').length;

/** Collects the shares in all frames sent so far. */
function collect(what: string): Collected {
  const collector = new ShareCollector(clusterId);
  for (const frame of cluster.net.frames) collector.see(frame);
  const { key, earlierEpochs: history } = cluster.node(0).deps.keyring.get('main');
  const found = collector.check([...history, key]);
  console.log(`${what}: ${found.shares} shares under ${found.commitments / 2} commitments`);
  return found;
}

function expectOneShareEach(what: string, atLeast: number): void {
  const found = collect(what);
  expect(found.violations).toEqual([]);
  expect(found.orphans).toBe(0);
  expect(found.shares).toBeGreaterThanOrEqual(atLeast);
  expect(found.commitments).toBe(2 * found.shares);
}

/** Returns the signing message in a frame, if there is one. */
function messageIn({ topic, body }: SeenFrame): Received | undefined {
  if (topic !== TOPICS.message && topic !== TOPICS.propose) return undefined;
  const envelope =
    topic === TOPICS.message ? wire.readMessage(body).envelope : wire.readPropose(body).first;
  try {
    return envelope === null ? undefined : openAny(envelope, { clusterId, open: openEnvelope });
  } catch {
    // The frame belongs to another protocol.
    return undefined;
  }
}

/** Replays a sample of the frames, newest first, to their receivers and to other hosts. */
async function replay(frames: readonly SeenFrame[], count = 150): Promise<void> {
  const direct = frames.filter(({ to, topic }) => to !== undefined && topic.startsWith('mpc/'));
  const every = Math.max(1, Math.floor(direct.length / count));
  for (const [i, frame] of direct.reverse().entries()) {
    if (i % every !== 0 || frame.to === undefined) continue;
    for (const to of [frame.to, cluster.node(i % cluster.nodes.length).peerId]) {
      cluster.net.inject({ ...frame, to });
      await new Promise((resolve) => setImmediate(resolve));
    }
  }
}

const restart = async (node: TestNode, boot = node.boot): Promise<void> => {
  await cluster.kill(node);
  node.boot = boot;
  await cluster.boot(node);
};

describe.each([
  ['ed25519', 2, 3],
  ['secp256k1', 3, 5],
] as const)('N1, with %s, %i of %i', (suite, t, n) => {
  it('when a data directory is copied and both copies run at once', async () => {
    await setUp(suite, t, n);
    const [a, b] = cluster.nodes as [TestNode, TestNode];
    await burst(a, 4);
    for (const node of [a, b]) clones.push(await cluster.clone(node));
    const ends: string[] = [];
    for (let round = 0; round < 2; round++) {
      // Both processes with the same identity coordinate, and both receive every package.
      const [one, two] = clones as [TestNode, TestNode];
      const all = await Promise.all([burst(a, 2), burst(one, 2), burst(two, 1), burst(b, 1)]);
      ends.push(...all.flat());
    }
    console.log(`copied: ${signed(ends)} of ${ends.length} requests signed`);
    expectOneShareEach(`copied, ${suite}`, 8);
  });

  it('when a disk and its boot counter are restored while coordinators have old commitments', async () => {
    await setUp(suite, t, n);
    const [a, b, c] = cluster.nodes as [TestNode, TestNode, TestNode];
    await burst(a, 2);
    const backup = new Map([...b.disk].map(([key, value]) => [key, value.slice()]));
    const { boot } = b;
    await burst(a, 3);
    await cluster.kill(b);
    restoreDisk(b, backup);
    // The new run reuses the boot counter of the run that just ended.
    b.boot = boot - 1;
    await cluster.boot(b);
    await replay(cluster.net.frames.slice());
    const after = await Promise.all([burst(a, 2), burst(b, 2), burst(c, 1)]);
    await restart(a, a.boot - 1);
    await replay(cluster.net.frames.slice());
    const last = await Promise.all([burst(a, 2), burst(b, 1)]);
    expect(signed([...after.flat(), ...last.flat()])).toBeGreaterThan(0);
    expectOneShareEach(`restored, ${suite}`, 8);
  });

  it('when frames are replayed, reordered, misdirected and repeated after restarts', async () => {
    await setUp(suite, t, n);
    const [a, b, c] = cluster.nodes as [TestNode, TestNode, TestNode];
    let copies = 0;
    cluster.net.tamper = (frame) => {
      const { to } = frame;
      if (to !== undefined && messageIn(frame) !== undefined && copies < 300) {
        copies++;
        setTimeout(() => cluster.net.inject({ ...frame, to }), (copies * 7) % 40);
      }
      return 'pass';
    };
    const first = await burst(a, 3);
    await replay(cluster.net.frames.slice());
    const second = await Promise.all([burst(a, 1), burst(c, 1)]);
    const before = cluster.net.frames.slice();
    await restart(b);
    await replay(before);
    const third = await burst(a, 2);
    await restart(a);
    await replay(before);
    const fourth = await Promise.all([burst(a, 1), burst(b, 1)]);
    const ends = [...first, ...second.flat(), ...third, ...fourth.flat()];
    expect(copies).toBeGreaterThan(20);
    // The number of signatures depends on the host's speed, but it must not be zero.
    expect(signed(ends)).toBeGreaterThan(0);
    expectOneShareEach(`replayed ${copies} frames, ${suite}`, 8);
  });

  it('when two coordinators, attempts or sessions use the same commitment', async () => {
    await setUp(suite, t, n);
    const coordinators = cluster.nodes.slice(0, 2) as [TestNode, TestNode];
    // Only packages of preprocessed commitments can be presented twice.
    for (const coordinator of coordinators) {
      await burst(coordinator, 1);
      await until('a pool', () => coordinator.party.readySignatures('main') >= 4);
    }
    let forged = 0;
    const sids: Received['message']['sid'][] = [];
    cluster.net.tamper = (frame) => {
      const received = messageIn(frame);
      if (received === undefined || forged > 300) return 'pass';
      const { author, message } = received;
      if (message.kind !== 'pooled' && message.kind !== 'package') return 'pass';
      sids.push(message.sid);
      const { v: _, sid, ...body } = message;
      const again = [
        { by: author, sid, body: { ...body, counter: body.counter + 1 } },
        { by: author, sid: sids.at(-2) ?? sid, body },
        ...coordinators.map(({ peerId }) => ({ by: peerId, sid, body })),
      ];
      for (const one of again) {
        const { signer } = cluster.nodes.find(({ peerId }) => peerId === one.by) ?? coordinators[0];
        const envelope = signMessage(one.sid, one.body, { clusterId, signer });
        const packed = {
          from: one.by,
          topic: TOPICS.message,
          body: wire.message(one.sid, envelope),
        };
        for (const { peerId } of cluster.nodes) {
          if (peerId === one.by) continue;
          forged++;
          const frameCopy = { ...packed, to: peerId };
          cluster.net.frames.push(frameCopy);
          // Deliver some forgeries before the original package and some after it.
          if (forged % 2 === 0) cluster.net.inject(frameCopy);
          else setTimeout(() => cluster.net.inject(frameCopy), forged % 5);
        }
      }
      return 'pass';
    };
    for (let round = 0; round < 4; round++) {
      await Promise.all(coordinators.map((node) => burst(node, 2)));
    }
    expect(forged).toBeGreaterThan(20);
    expectOneShareEach(`${forged} packages forged, ${suite}`, 6);
  });
});

describe('the share collector', () => {
  it('detects a suite that commits to the same nonces twice', async () => {
    const real = frostSuiteOf('ed25519');
    const broken: FrostSuite = {
      ...real,
      commit: (share) => real.commit(share, testRandom('always the same')),
    };
    await setUp('ed25519', 2, 3, { suites: new Map([...SUITE_TABLE, ['ed25519', broken]]) });
    await burst(cluster.node(0), 2);
    const { violations } = collect('planted');
    expect(violations.some((line) => line.startsWith('N1: '))).toBe(true);
  });

  it('detects a share that belongs to another commitment', async () => {
    await setUp('ed25519', 2, 2);
    for (let i = 0; i < 2; i++) await sign(cluster.node(0));
    const frames = cluster.net.frames.flatMap((frame) => {
      const received = messageIn(frame);
      return received?.message.kind === 'share' ? [received] : [];
    });
    const [one] = frames;
    const two = frames.find(
      ({ author, message }) => author === one?.author && message.sid !== one.message.sid,
    );
    if (one?.message.kind !== 'share' || two?.message.kind !== 'share') throw new Error('few');
    const { signer } = cluster.nodes.find(({ peerId }) => peerId === one.author)!;
    const { sid, attempt } = one.message;
    const { share } = two.message;
    const envelope = signMessage(sid, { kind: 'share', attempt, share }, { clusterId, signer });
    const to = cluster.node(0).peerId;
    const body = wire.message(sid, envelope);
    cluster.net.frames.push({ from: one.author, to, topic: TOPICS.message, body });
    const { violations } = collect('spliced');
    expect(violations).toHaveLength(1);
    expect(violations[0]).toContain('not made with its commitment');
  });
});
