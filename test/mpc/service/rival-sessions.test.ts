/**
 * Tests two sessions for one request when the preferred session cannot produce a signature at
 * first.
 */
import { afterEach, it } from 'vitest';
import { utf8Bytes } from '../../../src/base/bytes.ts';
import { openProposal } from '../../../src/mpc/proposal.ts';
import { TOPICS, wire } from '../../../src/mpc/runtime/wire.ts';
import {
  type ClusterOptions,
  clusterId,
  forever,
  keyEverywhere,
  TestCluster,
  type TestNode,
  until,
} from './cluster.ts';

let cluster: TestCluster;
afterEach(() => cluster.stop());

/**
 * Starts a cluster without preprocessing. All nodes are requesters, and all but the last are
 * holders.
 */
async function start(count: number, threshold: number, setup: ClusterOptions): Promise<void> {
  cluster = await TestCluster.start(count, setup);
  const requesters = cluster.nodes.map(({ peerId }) => peerId);
  const participants = requesters.slice(0, -1);
  const key = { name: 'release', suite: 'ed25519', threshold, participants, requesters };
  await cluster.node(0).party.createKey(key, forever());
  await keyEverywhere(cluster);
  cluster.net.tamper = ({ topic }) => (topic === TOPICS.nonces ? 'drop' : 'pass');
}

const request = { key: 'release', message: utf8Bytes('once'), fresh: false, timeoutMs: 6_000 };
const sessionsOf = ({ party }: TestNode) => party.sessions.list().map(({ sessionId }) => sessionId);
const refusalsOf = ({ events }: TestNode) =>
  events.filter(({ data }) => data.event === 'refused').length;

/** Returns the session that opens on `node` as a result of `begin`, and is not `other`. */
async function opened(node: TestNode, begin: () => void, other = ''): Promise<string> {
  const before = new Set([...sessionsOf(node), other]);
  const fresh = () => sessionsOf(node).find((sid) => !before.has(sid));
  begin();
  await until('the session', () => fresh() !== undefined);
  return fresh() ?? '';
}

/**
 * Retries a request until its session id is higher than `lower`, so that the arbiter prefers
 * `lower`. The other proposals are dropped. One of them could otherwise complete before it is
 * cancelled, and the next request would get its signature without a session.
 */
async function askAbove(lower: string, asking: TestNode, holder: TestNode) {
  const { tamper } = cluster.net;
  cluster.net.tamper = (frame) =>
    frame.topic === TOPICS.propose &&
    openProposal(wire.readPropose(frame.body).proposal, clusterId).sid < lower
      ? 'drop'
      : tamper(frame);
  for (;;) {
    const client = new AbortController();
    let signing: Promise<unknown> = Promise.resolve();
    const sid = await opened(
      asking,
      () => {
        signing = asking.party.sign(request, client.signal);
        signing.catch(() => {});
      },
      lower,
    );
    if (sid > lower) {
      await until('the holder has the session', () => sessionsOf(holder).includes(sid));
      return { signing };
    }
    client.abort();
    await signing.catch(() => {});
  }
}

it('S3: the holders converge on one session after one of them was briefly offline', async () => {
  const policyFor = (name: string) => async () =>
    name === 'node1' ? { ok: false as const, reason: 'not today' } : { ok: true as const };
  await start(4, 2, { judge: policyFor });
  const [first, , away, second] = cluster.nodes as [TestNode, TestNode, TestNode, TestNode];
  const { tamper } = cluster.net;
  cluster.net.tamper = (frame) => (frame.from === away.peerId ? 'drop' : tamper(frame));
  let signing: Promise<unknown> | undefined;
  const lower = await opened(first, () => {
    signing = first.party.sign(request, forever());
    signing.catch(() => {});
  });
  await until('a holder refuses', () => refusalsOf(first) === 1);
  await until('another one takes part', () => away.party.runningSessions === 1);
  cluster.net.cut(first.peerId, away.peerId);
  const other = await askAbove(lower, second, first);
  cluster.net.cut(first.peerId, away.peerId, false);
  cluster.net.tamper = tamper;
  await Promise.all([signing, other.signing]);
});

it('S3: a holder that learns of a refusal late also switches to the other session', async () => {
  const refused = (): string => cluster.node(0).peerId;
  const policyFor =
    (name: string): ReturnType<NonNullable<ClusterOptions['judge']>> =>
    async ({ requester }) =>
      name === 'node1' && requester === refused() ? { ok: false, reason: 'no' } : { ok: true };
  await start(5, 3, { judge: policyFor });
  const [first, , , dead, second] = cluster.nodes as TestNode[];
  await cluster.kill(dead!);
  let signing: Promise<unknown> | undefined;
  const lower = await opened(first!, () => {
    signing = first!.party.sign(request, forever());
    signing.catch(() => {});
  });
  await until('a holder refuses', () => refusalsOf(first!) === 1);
  const other = await askAbove(lower, second!, first!);
  await Promise.all([signing, other.signing]);
});
