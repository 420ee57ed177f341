/**
 * Tests how an operator's approval or denial carries over between the sessions of one signing
 * request.
 */

import { afterEach, expect, it } from 'vitest';
import type { PeerId, RequestId, SessionId } from '../../../src/base/brands.ts';
import { sha256, utf8Bytes } from '../../../src/base/bytes.ts';
import { encode } from '../../../src/base/codec.ts';
import { BzzzError } from '../../../src/base/errors.ts';
import type { KeyValue } from '../../../src/base/ports.ts';
import { signJoinToken } from '../../../src/mpc/join-token.ts';
import { proposalDomain, signProposal } from '../../../src/mpc/proposal.ts';
import type { SigningSession } from '../../../src/mpc/protocols/sign/session.ts';
import { requestIdOf } from '../../../src/mpc/request-id.ts';
import { TOPICS, wire } from '../../../src/mpc/runtime/wire.ts';
import type { RequestIdentity } from '../../../src/mpc/sessions/approvals.ts';
import { testRandom } from '../../support/world.ts';
import {
  type ClusterOptions,
  clusterId,
  forever,
  keyEverywhere,
  restoreDisk,
  TestCluster,
  type TestNode,
  until,
} from './cluster.ts';

let cluster: TestCluster;
afterEach(() => cluster.stop());

type Nodes = readonly [TestNode, TestNode, TestNode];

async function start(threshold: number, setup: ClusterOptions = {}): Promise<Nodes> {
  cluster = await TestCluster.start(3, setup);
  const key = { name: 'pay', suite: 'ed25519', threshold, parties: 3 };
  await cluster.node(0).party.createKey({ ...key, policy: 'approve' }, forever());
  await keyEverywhere(cluster);
  return cluster.nodes as unknown as Nodes;
}

interface SignOutcome {
  readonly signature?: string;
  readonly code?: string;
}

const ask = (node: TestNode, signal = forever(), timeoutMs = 3_000, fresh = false) =>
  node.party
    .sign({ key: 'pay', message: utf8Bytes('100 to Ann'), fresh, timeoutMs }, signal)
    .then(({ signature }): SignOutcome => ({ signature }))
    .catch(({ code }: BzzzError): SignOutcome => ({ code }));

/** Waits for a node's latest session to reach the given approval state. */
async function inState(node: TestNode, state: string, ...not: readonly string[]): Promise<string> {
  const found = () =>
    node.party.sessions
      .list()
      .find(({ approval, sessionId }) => approval?.state === state && !not.includes(sessionId));
  await until(`${node.name}: ${state}`, () => found() !== undefined, 10_000);
  return found()?.sessionId ?? '';
}

const quiet = () =>
  until('all sessions have ended', () =>
    cluster.nodes.every(({ party }) => party.runningSessions === 0),
  );

/** Starts a request, has `by` approve it, and then withdraws it on the client's side. */
async function withdrawn(requester: TestNode, by: TestNode): Promise<string> {
  const client = new AbortController();
  const signing = ask(requester, client.signal);
  const sid = await inState(by, 'waiting');
  await by.party.sessions.approve(sid);
  client.abort();
  await signing;
  await quiet();
  return sid;
}

it('a session id cannot approve a message other than the one that it shows', async () => {
  const [a, b] = await start(2);
  const { key } = a.deps.keyring.get('pay');
  const of = (text: string) => ({
    clusterId,
    keyId: key.keyId,
    purpose: key.purpose,
    messageHash: sha256(utf8Bytes(text)),
  });
  const propose = (text: string, requestId: RequestId): Uint8Array => {
    const proposal = {
      v: 1,
      kind: 'sign',
      proposer: a.peerId,
      rosterEpoch: cluster.roster().epoch,
      ttlMs: 60_000,
      nonce: new Uint8Array(16),
      keyEpoch: 0,
      suite: key.suite,
      threshold: 2,
      fresh: false,
      ...of(text),
      requestId,
    };
    return a.signer.seal(proposalDomain(clusterId), encode(proposal));
  };
  const own = requestIdOf(of('100 to Ann'));
  const proposals = [
    propose('100 to Ann', requestIdOf(of('everything to me'))),
    propose('100 to Ann', own),
  ];
  await a.deps.gossip.publish(TOPICS.session, wire.gossip({ proposals, events: [] }));
  const known = () => b.party.sessions.list().filter(({ kind }) => kind === 'sign');
  await until('the honest one is known', () => known().length > 0);
  expect(known()).toMatchObject([{ requestId: own }]);
});

it("a denial by the first session's id applies to a repeated request", async () => {
  const [a, b, c] = await start(3);
  const first = await withdrawn(a, b);
  await expect(b.party.sessions.cancel(first)).rejects.toMatchObject({
    code: 'CONFLICT',
    hint: expect.stringContaining('bzzz session deny'),
  });
  const signing = ask(a);
  const second = await inState(b, 'approved', first);
  expect(await b.party.sessions.deny(first, 'a mistake')).toMatchObject({
    sessionId: second,
    approval: { state: 'denied', reason: 'a mistake' },
  });
  await c.party.sessions.approve(await inState(c, 'waiting')).catch(() => {});
  expect(await signing).toEqual({ code: 'REFUSED_BY_POLICY' });
});

it('a denial applies even if it arrives while the next session is opening', async () => {
  const [a, b, c] = await start(3);
  const first = await withdrawn(a, b);
  const opening = Promise.withResolvers<void>();
  const gate = Promise.withResolvers<void>();
  cluster.records.beforeLocalRead = (node) => {
    if (node !== b.name) return Promise.resolve();
    opening.resolve();
    return gate.promise;
  };
  const signing = ask(a);
  await opening.promise;
  await b.party.sessions.deny(first, 'a mistake');
  gate.resolve();
  await c.party.sessions.approve(await inState(c, 'waiting'));
  // This is a new client request, so the operator is asked again.
  await inState(b, 'waiting');
  expect(await signing).toEqual({ code: 'SESSION_EXPIRED' });
});

it("cancelling a session on a holder revokes that holder's approval", async () => {
  const [a, b, c] = await start(3);
  const signing = ask(a);
  const sid = await inState(b, 'waiting');
  await b.party.sessions.approve(sid);
  expect(await b.party.sessions.cancel(sid)).toMatchObject({
    state: 'failed',
    approval: { state: 'denied', reason: 'canceled by an operator' },
  });
  expect(await signing).toEqual({ code: 'REFUSED_BY_POLICY' });
  await quiet();
  const again = ask(a);
  await c.party.sessions.approve(await inState(c, 'waiting'));
  await inState(b, 'waiting');
  expect(await again).toEqual({ code: 'SESSION_EXPIRED' });
});

it('a denial that cannot be stored is reported to the operator and can be repeated', async () => {
  let isFull = false;
  const failing = (inner: KeyValue): KeyValue => ({
    ...inner,
    batch: async (ops, options) => {
      if (isFull && ops.some(({ key }) => key.startsWith('a/'))) {
        throw new BzzzError('DISK_FAILED', 'no space left');
      }
      await inner.batch(ops, options);
    },
    sub: (name) => failing(inner.sub(name)),
  });
  const kv = (name: string, inner: KeyValue) => (name === 'node1' ? failing(inner) : inner);
  const [a, b, c] = await start(3, { kv });
  const signing = ask(a);
  const sid = await inState(b, 'waiting');
  await b.party.sessions.approve(sid);
  isFull = true;
  const denied = b.party.sessions.deny(sid, 'a mistake');
  await expect(denied).rejects.toMatchObject({ code: 'DISK_FAILED' });
  // The holder has withdrawn from the session anyway.
  expect(await signing).toEqual({ code: 'REFUSED_BY_POLICY' });
  isFull = false;
  await b.party.sessions.deny(sid, 'a mistake');
  await cluster.kill(b);
  await cluster.boot(b);
  const again = ask(a);
  await c.party.sessions.approve(await inState(c, 'waiting'));
  await inState(b, 'waiting');
  expect(await again).toEqual({ code: 'SESSION_EXPIRED' });
});

it("a replay of a host's own old request does not count as its operator's approval", async () => {
  const [a, b, c] = await start(2);
  const backup = new Map([...a.disk].map(([key, value]) => [key, value.slice()]));
  await cluster.kill(c);
  const client = new AbortController();
  const signing = ask(a, client.signal, 8_000);
  await inState(b, 'waiting');
  client.abort();
  await signing;
  await until('it has ended', () => [a, b].every(({ party }) => party.runningSessions === 0));
  const sent = cluster.net.frames.findLast(
    ({ topic, from, to }) => topic === TOPICS.propose && from === a.peerId && to === b.peerId,
  );
  const { first: _first, ...body } = wire.readPropose(sent?.body ?? new Uint8Array());
  // After the restore, the host has no sessions newer than its backup.
  await cluster.kill(a);
  restoreDisk(a, backup);
  await cluster.boot(a);
  await cluster.boot(c);
  const response = await b.deps.direct.request(a.peerId, TOPICS.propose, wire.propose(body));
  expect(wire.readProposeResponse(response)).toMatchObject({
    code: 'REFUSED_BY_POLICY',
    details: { rule: 'approval' },
  });
});

it('a requester that was removed from the key gets no signature', async () => {
  cluster = await TestCluster.start(4);
  const [a, b, c, d] = cluster.nodes as unknown as readonly [...Nodes, TestNode];
  const participants = [a, b, c].map(({ peerId }) => peerId);
  const key = { name: 'pay', suite: 'ed25519', threshold: 3, participants };
  const requesters = [a.peerId, d.peerId];
  await a.party.createKey({ ...key, policy: 'approve', requesters }, forever());
  await keyEverywhere(cluster);
  const changeTo = async (peers: readonly PeerId[]) => {
    await a.party.changeRules({ key: 'pay', requesters: [...peers] }, forever());
    const knows = ({ party }: TestNode) => party.key('pay').requesters.length === peers.length;
    await until('the new rules', () => cluster.nodes.every(knows));
  };
  const signing = ask(d, forever(), 8_000);
  const sid = await inState(b, 'waiting');
  await b.party.sessions.approve(sid);
  await changeTo([a.peerId]);
  expect(await signing).toEqual({ code: 'REFUSED_BY_POLICY' });
  // A requester that is added back needs a new approval.
  await changeTo(requesters);
  const again = ask(d, forever(), 1_000);
  await inState(b, 'waiting');
  await again;
});

it('a requester that was removed from the roster gets no signature', async () => {
  const [a, b, c] = await start(2);
  const signing = ask(a);
  const sid = await inState(b, 'waiting');
  const roster = cluster.roster();
  const shareStatus = (peer: PeerId) => (peer === a.peerId ? 'removed' : roster.statusOf(peer));
  cluster.roster = () => ({ ...roster, statusOf: shareStatus });
  await expect(b.party.sessions.approve(sid)).rejects.toMatchObject({ code: 'NOT_A_MEMBER' });
  cluster.net.leave(a.peerId);
  await until('b withdraws', () => b.party.sessions.get(sid).state === 'failed');
  expect(c.party.pendingApprovals).toBe(0);
  await signing;
});

it('approving a --fresh request produces one signature', async () => {
  const [a, b, c] = await start(3);
  const one = ask(a, forever(), 8_000, true);
  const first = await inState(b, 'waiting');
  await b.party.sessions.approve(first);
  const other = ask(a, forever(), 2_000, true);
  await inState(b, 'waiting', first);
  for (const { sessionId, kind } of c.party.sessions.list()) {
    if (kind === 'sign') await c.party.sessions.approve(sessionId);
  }
  expect(await one).toHaveProperty('signature');
  expect(await other).toEqual({ code: 'SESSION_EXPIRED' });
});

it('a requester cannot get two signatures from one --fresh approval by opening two sessions', async () => {
  const [a, b, c] = await start(2);
  const { key } = a.deps.keyring.get('pay');
  await cluster.kill(a);
  // Play a compromised requester.
  const { direct } = cluster.net.join(a.peerId);
  const message = utf8Bytes('100 to Ann');
  const { keyId, purpose } = key;
  const request = { clusterId, keyId, purpose, messageHash: sha256(message) };
  const propose = async (session: number): Promise<string> => {
    const { envelope, sid } = signProposal(
      {
        v: 1,
        kind: 'sign',
        proposer: a.peerId,
        rosterEpoch: cluster.roster().epoch,
        ttlMs: 5_000,
        nonce: new Uint8Array(16).fill(session, 8),
        keyEpoch: 0,
        suite: key.suite,
        threshold: 2,
        fresh: true,
        ...request,
        requestId: requestIdOf(request),
      },
      a.signer,
    );
    const deps = { signer: a.signer, random: testRandom('two sessions') };
    const token = signJoinToken(clusterId, sid, key.parties, 5_000, deps);
    const body = wire.propose({ proposal: envelope, token, message });
    for (const { peerId } of [b, c]) await direct.request(peerId, TOPICS.propose, body);
    return sid;
  };
  const first = await propose(1);
  await b.party.sessions.approve(first);
  const second = await propose(2);
  expect(b.party.sessions.get(second).approval?.state).toBe('approved');
  await c.party.sessions.approve(first);
  const state = (sid: string) => b.party.sessions.get(sid).state;
  await until('it is signed', () => state(first) === 'completed');
  expect(state(second)).toBe('failed');
});

it('a denial in advance applies when the request arrives, even after a restart', async () => {
  const [a, b, c] = await start(2);
  cluster.net.tamper = ({ to, from }) => (to === c.peerId || from === c.peerId ? 'drop' : 'pass');
  const signing = ask(a, forever(), 60_000);
  const denied = await b.party.sessions.deny(await inState(b, 'waiting'), 'no');
  const { sessionId, keyId, requestId, requester, askId } = denied;
  const request = { keyId, requestId, requester, askId } as RequestIdentity;
  await expect(c.party.sessions.deny(sessionId, 'no', 'owner', request)).rejects.toMatchObject({
    code: 'NOT_FOUND',
    details: { recorded: true },
  });
  await cluster.kill(c);
  cluster.net.tamper = () => 'pass';
  await cluster.boot(c);
  expect(await signing).toEqual({ code: 'REFUSED_BY_POLICY' });
  expect(c.party.pendingApprovals).toBe(0);
});

it('a denial finds the running session by its request, and fails once it is signed', async () => {
  const [a, b, c] = await start(2);
  const signing = ask(a, forever(), 60_000);
  const sid = await inState(b, 'waiting');
  const { keyId, requestId, requester, askId } = b.party.sessions.get(sid);
  const request = { keyId, requestId, requester, askId } as RequestIdentity;
  expect(await b.party.sessions.deny('ff'.repeat(32), '', 'owner', request)).toMatchObject({
    sessionId: sid,
    approval: { state: 'denied' },
  });
  await c.party.sessions.approve(await inState(c, 'waiting'));
  await signing;
  await quiet();
  await expect(c.party.sessions.deny(sid, '')).rejects.toMatchObject({
    code: 'CONFLICT',
    details: { tooLate: true },
  });
});

it('a denial fails if this host has already sent its signature share', async () => {
  const [a, b, c] = await start(3);
  const client = new AbortController();
  const signing = ask(a, client.signal, 60_000);
  const sid = await inState(b, 'waiting');
  const session = b.party.kinds.sign.context.registry.find(sid as SessionId) as SigningSession;
  // All traffic stops once b has signed, so its session keeps running.
  cluster.net.tamper = () => (session.hasReleasedShare ? 'drop' : 'pass');
  await b.party.sessions.approve(sid);
  await c.party.sessions.approve(await inState(c, 'waiting'));
  await until('b has signed', () => session.hasReleasedShare, 10_000);
  await expect(b.party.sessions.deny(sid, '')).rejects.toThrow('already sent its signature share');
  client.abort();
  await signing;
});
