/**
 * Tests a malicious holder that relays a genuine proposal but alters the parts that the proposer
 * did not sign, and a holder's responses after it has refused a proposal.
 */
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { SessionId } from '../../../src/base/brands.ts';
import { utf8Bytes } from '../../../src/base/bytes.ts';
import { openEnvelope } from '../../../src/base/envelope.ts';
import { signJoinToken } from '../../../src/mpc/join-token.ts';
import { signProposal } from '../../../src/mpc/proposal.ts';
import { openMessage, signMessage } from '../../../src/mpc/protocols/sign/machine/messages.ts';
import { type ProposeBody, TOPICS, wire } from '../../../src/mpc/runtime/wire.ts';
import type { SignProposal } from '../../../src/mpc/types.ts';
import { testRandom } from '../../support/world.ts';
import { clusterId, forever, keyEverywhere, TestCluster, type TestNode, until } from './cluster.ts';
import { carrying, proposalFor, VERSIONS, type Version } from './proposals.ts';

const random = testRandom('relayed');
let cluster: TestCluster;
let requester: TestNode;
let holder: TestNode;
let relay: TestNode;
let outsider: TestNode;

beforeAll(async () => {
  cluster = await TestCluster.start(4);
  [requester, holder, relay, outsider] = cluster.nodes as [TestNode, TestNode, TestNode, TestNode];
  const participants = cluster.nodes.slice(0, 3).map(({ peerId }) => peerId);
  const limits = { messageBytes: 64 };
  const keyRequest = { name: 'release', suite: 'ed25519', threshold: 2, participants, limits };
  await cluster.node(0).party.createKey(keyRequest, forever());
  await keyEverywhere(cluster);
});
afterAll(() => cluster.stop());

function request(version: Version, change: Partial<SignProposal> = {}, size = 32) {
  const { signer, deps } = requester;
  const { keyId, suite, threshold, purpose, parties } = deps.keyring.get('release').key;
  const message = random.bytes(size);
  const fields = {
    kind: 'sign',
    clusterId,
    proposer: signer.peerId,
    rosterEpoch: cluster.roster().epoch,
    ttlMs: 10_000,
    nonce: random.bytes(16),
    keyId,
    keyEpoch: 0,
    suite,
    threshold,
    purpose,
    fresh: false,
    ...change,
  } as const;
  const { sid, envelope } = signProposal(proposalFor(version, fields, message), signer);
  const token = signJoinToken(clusterId, sid, parties, 10_000, { signer, random });
  return { sid, body: { proposal: envelope, token, ...carrying(version, message) } };
}

/** Returns the refusal's code, or `violation` if the dispatcher saw a BAD_MESSAGE error. */
const send = (from: TestNode, body: Omit<ProposeBody, 'v'>) =>
  from.deps.direct.request(holder.peerId, TOPICS.propose, wire.propose(body)).then(
    (response) => wire.readProposeResponse(response)?.code ?? 'accepted',
    (error: { code: string }) => (error.code === 'BAD_MESSAGE' ? 'violation' : error.code),
  );

const refusalsOf = (sid: string) =>
  holder.events.filter(({ kind, data }) => kind === 'session.refused' && data.sessionId === sid);

describe.each(VERSIONS)('a relayed proposal of version %i', (v) => {
  const another = carrying(v, utf8Bytes('another'));
  const forgeries = [
    ['another message', () => relay, another, 'violation'],
    ['no message', () => relay, carrying(v, null), 'violation'],
    ['a forged token', () => relay, { token: new Uint8Array(40) }, 'violation'],
    ['a message that is too long', () => relay, carrying(v, new Uint8Array(65)), 'violation'],
    ['a sender that is not a party', () => outsider, {}, 'UNAUTHORISED'],
    ['no token, from a non-party', () => outsider, { token: null }, 'UNAUTHORISED'],
    ['no token and another message', () => relay, { token: null, ...another }, 'violation'],
  ] as const;

  it.each(forgeries)(
    'with %s does not block or blame the requester',
    async (_, from, parts, code) => {
      const { sid, body } = request(v);
      expect(await send(from(), { ...body, ...parts })).toBe(code);
      expect(await send(requester, body)).toBe('accepted');
      expect(refusalsOf(sid)).toEqual([]);
    },
  );

  it('does not pass its refusal on to a genuine one that arrives during its validation', async () => {
    const { body } = request(v);
    const forged = wire.propose({ ...body, ...another });
    const to = holder.peerId;
    const topic = TOPICS.propose;
    cluster.net.tamper = ({ from }) => {
      if (from !== requester.peerId) return 'pass';
      cluster.net.tamper = () => 'pass';
      cluster.net.inject({ from: relay.peerId, to, topic, body: forged });
      return 'pass';
    };
    expect(await send(requester, body)).toBe('accepted');
  });

  it("whose message breaks a rule leaves the requester's copy the same refusal", async () => {
    const { sid, body } = request(v, {}, 65);
    expect(await send(relay, body)).toBe('REFUSED_BY_POLICY');
    expect(refusalsOf(sid)).toEqual([]);
    expect(await send(requester, body)).toBe('REFUSED_BY_POLICY');
  });

  it("is recorded as refused if a signed field violates the key's rules", async () => {
    const { sid, body } = request(v, { purpose: 'another purpose' });
    expect(await send(relay, body)).toBe('REFUSED_BY_POLICY');
    await until('the refusal is reported', () => refusalsOf(sid).length === 1);
  });
});

describe.each(VERSIONS)('a holder that has refused a proposal of version %i', (v) => {
  /** Sends a coordinator's request for a commitment, and returns the holder's reply. */
  async function retry(from: TestNode, sid: SessionId) {
    const reply = Promise.withResolvers<Uint8Array>();
    cluster.net.tamper = (frame) => {
      const isReply = frame.from === holder.peerId && frame.topic === TOPICS.message;
      const message = isReply ? wire.readMessage(frame.body) : undefined;
      if (message?.sid !== sid) return 'pass';
      reply.resolve(message.envelope);
      return 'drop';
    };
    const body = { kind: 'commitRequest', boot: 1, counter: 1 } as const;
    const envelope = signMessage(sid, body, { clusterId, signer: from.signer });
    await from.deps.direct.send(holder.peerId, TOPICS.message, wire.message(sid, envelope));
    return openMessage(sid, await reply.promise, { clusterId, open: openEnvelope }).message;
  }

  async function replay({ deps }: TestNode, body: Omit<ProposeBody, 'v'>) {
    const response = await deps.direct.request(holder.peerId, TOPICS.propose, wire.propose(body));
    return wire.readProposeResponse(response)?.message;
  }

  async function refused(from: TestNode) {
    const { sid, body } = request(v, { purpose: 'another purpose' });
    expect(await send(from, body)).toBe('REFUSED_BY_POLICY');
    await until('the refusal is reported', () => refusalsOf(sid).length === 1);
    return { sid, body };
  }

  it("repeats its reason in the reply to a coordinator's retry", async () => {
    const { sid } = await refused(requester);
    const reason = expect.stringContaining('purpose');
    const refusal = { kind: 'refuse', code: 'REFUSED_BY_POLICY', rule: 'purpose', reason };
    expect(await retry(requester, sid)).toMatchObject(refusal);
    expect(await retry(relay, sid)).toMatchObject(refusal);
  });

  it("repeats its reason if the requester's copy arrives after a relayed one", async () => {
    const { body } = await refused(relay);
    expect(await replay(requester, body)).toMatch(/already rejected it: .*purpose/);
  });

  it('keeps its first reason after a replay, and does not send it to a host outside the session', async () => {
    const { sid, body } = await refused(requester);
    await replay(outsider, body);
    await replay(requester, body);
    expect(await retry(outsider, sid)).toMatchObject({ kind: 'refuse', code: 'CONFLICT' });
    expect(await retry(requester, sid)).toMatchObject({ rule: 'purpose' });
  });
});
