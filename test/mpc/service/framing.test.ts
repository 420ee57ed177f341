/**
 * Tests that a malicious holder cannot frame an honest coordinator, whatever it makes the
 * coordinator do (S5).
 */
import { afterEach, expect, it } from 'vitest';
import type { SessionId } from '../../../src/base/brands.ts';
import { openEnvelope } from '../../../src/base/envelope.ts';
import { openProposal, signProposal } from '../../../src/mpc/proposal.ts';
import {
  type Evidence,
  openAny,
  type PackageMessage,
  type Received,
  signMessage,
  unpackResults,
} from '../../../src/mpc/protocols/sign/machine/messages.ts';
import { TOPICS, wire } from '../../../src/mpc/runtime/wire.ts';
import { testRandom } from '../../support/world.ts';
import { clusterId, forever, TestCluster, type TestNode, until } from './cluster.ts';

const random = testRandom('framing');
let cluster: TestCluster;
afterEach(() => cluster.stop());

async function setUp(threshold: number, names: readonly string[]) {
  cluster = await TestCluster.start(3);
  const [coordinator, other, liar] = cluster.nodes as [TestNode, TestNode, TestNode];
  for (const name of names) {
    await coordinator.party.createKey({ name, suite: 'ed25519', threshold, parties: 3 }, forever());
  }
  await until('the keys everywhere', () =>
    cluster.nodes.every(
      ({ party }) =>
        party.keys().filter(({ status }) => status === 'active').length === names.length,
    ),
  );
  return { driver: coordinator, other, liar };
}

/** Returns the distinct signing packages that a node has sent. */
function packagesOf(coordinator: TestNode): readonly Received<PackageMessage>[] {
  const found = new Map<string, Received<PackageMessage>>();
  for (const { from, topic, body } of cluster.net.frames) {
    if (from !== coordinator.peerId || (topic !== TOPICS.propose && topic !== TOPICS.message))
      continue;
    const envelope =
      topic === TOPICS.propose ? wire.readPropose(body).first : wire.readMessage(body).envelope;
    if (envelope === null || unpackResults(envelope) !== undefined) continue;
    let received: Received;
    try {
      received = openAny(envelope, { clusterId, open: openEnvelope });
    } catch {
      // Skip DKG messages.
      continue;
    }
    const { message } = received;
    if (message.kind !== 'package' && message.kind !== 'pooled') continue;
    found.set(Buffer.from(envelope).toString('hex'), { ...received, message });
  }
  return [...found.values()];
}

/** Broadcasts the liar's evidence and waits for the others to verify it. */
async function accuse(liar: TestNode, sid: SessionId, evidence: Evidence): Promise<void> {
  const blame = signMessage(sid, { kind: 'blame', evidence }, { clusterId, signer: liar.signer });
  for (const to of cluster.nodes) {
    if (to === liar) continue;
    const body = wire.message(sid, blame);
    cluster.net.inject({ from: liar.peerId, to: to.peerId, topic: TOPICS.message, body });
  }
  await new Promise((resolve) => setTimeout(resolve, 200));
}

const expectHonest = (): void => {
  for (const { party, events } of cluster.nodes) {
    expect(party.unready()).toEqual([]);
    expect(events.filter(({ data }) => data.event === 'culprit')).toEqual([]);
  }
};

it('a holder cannot frame a proposer by replaying a request that it has forgotten', async () => {
  const { driver: coordinator, liar } = await setUp(2, ['one']);
  const sign = (text: string) =>
    coordinator.party.sign({ key: 'one', message: Buffer.from(text), fresh: true }, forever());
  const sid = (await sign('pay once')).sessionId as SessionId;
  const proposalFrame = cluster.net.frames.find(
    ({ topic, body }) =>
      topic === TOPICS.propose &&
      openProposal(wire.readPropose(body).proposal, clusterId).sid === sid,
  );
  if (proposalFrame === undefined) throw new Error('no proposal was sent');
  // Run enough sessions to evict both this session's machine and its record.
  for (let i = 0; i < 70; i++) await sign(`later ${i}`);
  for (let i = 0; i < 12; i++) {
    const proposals = Array.from({ length: 100 }, () => unstartedProposal(liar));
    await liar.deps.gossip.publish(TOPICS.session, wire.gossip({ proposals, events: [] }));
  }
  await until('it is forgotten', () => coordinator.deps.sessions.get(sid) === undefined);
  const { topic, body } = proposalFrame;
  cluster.net.inject({ from: liar.peerId, to: coordinator.peerId, topic, body });
  const packagesHere = () => packagesOf(coordinator).filter(({ message }) => message.sid === sid);
  await until('it coordinates again', () => packagesHere().length > 1);
  const packages = packagesHere();
  const slots = packages.map(({ message: { boot, counter } }) => `${boot}/${counter}`);
  expect(new Set(slots).size).toBe(slots.length);
  const [first, second] = packages.map(({ envelope }) => envelope) as [Uint8Array, Uint8Array];
  await accuse(liar, sid, { fault: 'twoPackages', first, second });
  expectHonest();
}, 120_000);

/** Builds a key generation proposal that the liar announces but never runs. */
function unstartedProposal(liar: TestNode): Uint8Array {
  const parties = cluster.nodes.slice(1).map(({ peerId }, i) => ({
    peerId,
    index: i + 1,
    role: 'persistent' as const,
  }));
  const proposal = {
    v: 1 as const,
    kind: 'keygen' as const,
    clusterId,
    proposer: liar.peerId,
    rosterEpoch: cluster.roster().epoch,
    ttlMs: 1_000,
    nonce: random.bytes(16),
    suite: 'ed25519' as const,
    name: 'never',
    threshold: 2,
    parties,
    purpose: '',
    requesters: [liar.peerId],
    policy: 'auto' as const,
  };
  return signProposal(proposal, liar.signer).envelope;
}
