/** Tests signing requests that wait for operator approval for longer than one session lasts. */
import { afterEach, expect, it } from 'vitest';
import { utf8Bytes } from '../../../src/base/bytes.ts';
import {
  type ClusterOptions,
  forever,
  keyEverywhere,
  TestCluster,
  type TestNode,
  until,
} from './cluster.ts';

/** Short enough that a test spans several sessions. */
const SESSION_MS = 1_500;

let cluster: TestCluster;
afterEach(() => cluster.stop());

async function start(
  threshold: number,
  setup: ClusterOptions = {},
): Promise<readonly [TestNode, TestNode, TestNode]> {
  cluster = await TestCluster.start(3, { ...setup, options: { longestSigningMs: SESSION_MS } });
  const key = { name: 'pay', suite: 'ed25519', threshold, parties: 3 };
  await cluster.node(0).party.createKey({ ...key, policy: 'approve' }, forever());
  await keyEverywhere(cluster);
  return [cluster.node(0), cluster.node(1), cluster.node(2)];
}

const ask = (node: TestNode, signal = forever(), timeoutMs = 60_000) =>
  node.party
    .sign({ key: 'pay', message: utf8Bytes('100 to Ann'), fresh: false, timeoutMs }, signal)
    .then(
      (signed) => ({ signed }),
      (error: unknown) => ({ error }),
    );

const signings = ({ party }: TestNode) => party.sessions.list().filter((s) => s.kind === 'sign');
/** Counts the sessions in which a node's operator was prompted. */
const prompts = ({ events }: TestNode) =>
  events.filter(({ kind, data }) => kind === 'session.approval' && data.state === 'waiting').length;
const pendingApproval = async (node: TestNode): Promise<string> => {
  const waiting = () => signings(node).find(({ approval }) => approval?.state === 'waiting');
  await until(`${node.name} is asked`, () => waiting() !== undefined);
  return waiting()?.sessionId ?? '';
};
const sessions = (node: TestNode, count: number) =>
  until(`session ${count}`, () => signings(node).length >= count);

it('an approval applies to later sessions and survives a restart', async () => {
  const [a, b, c] = await start(3);
  const signing = ask(a);
  await b.party.sessions.approve(await pendingApproval(b));
  await sessions(a, 2);
  await cluster.kill(b);
  await cluster.boot(b);
  await sessions(a, 4);
  expect(prompts(b)).toBe(1);
  await until('one has answered', () => signings(a)[0]?.waitingFor?.length === 1);
  expect(signings(a)[0]).toMatchObject({ waitingFor: [c.peerId] });
  // The first session's id still resolves to the pending approval.
  const first = signings(c).at(-1)?.sessionId ?? '';
  await pendingApproval(c);
  const review = c.party.sessions.review(first);
  expect(review.sessionId).not.toBe(first);
  expect(review.details).toContainEqual({ name: 'text', values: ['| 100 to Ann'] });
  await c.party.sessions.approve(first);
  expect(await signing).toMatchObject({ signed: { cached: false } });
  const ids = new Set(signings(a).map(({ requestId }) => requestId));
  expect(ids.size).toBe(1);
});

it('a request continues if a holder sees the session expire before the requester', async () => {
  // The requester's deadline timer never fires, so its repeated requests reach expired sessions.
  const isDeadline = (ms: number): boolean => ms > 0.95 * SESSION_MS && ms <= SESSION_MS;
  let isLate = false;
  const [a, b, c] = await start(3, {
    patchDeps(name, deps) {
      const { clock } = deps;
      const after: typeof clock.after = (ms, fn) =>
        isLate && isDeadline(ms) ? () => {} : clock.after(ms, fn);
      return name === 'node0' ? { ...deps, clock: { ...clock, after } } : deps;
    },
  });
  isLate = true;
  const signing = ask(a);
  await b.party.sessions.approve(await pendingApproval(b));
  isLate = false;
  expect(await Promise.race([signing, sessions(c, 2)])).toBeUndefined();
  await c.party.sessions.approve(await pendingApproval(c));
  expect(await signing).toHaveProperty('signed');
});

it('a denial ends the request on that host only, and a new request prompts again', async () => {
  const [a, b, c] = await start(2);
  const signing = ask(a);
  await b.party.sessions.deny(await pendingApproval(b), 'not on a Friday');
  await sessions(a, 3);
  expect([prompts(b), prompts(c) > 1]).toEqual([1, true]);
  await c.party.sessions.deny(await pendingApproval(c), '');
  expect(await signing).toMatchObject({
    error: { code: 'REFUSED_BY_POLICY', details: { rule: 'approval' } },
  });
  const again = ask(a);
  await b.party.sessions.approve(await pendingApproval(b));
  expect(await again).toHaveProperty('signed');
});

it('an approval can be revoked until the signature exists', async () => {
  const [a, b] = await start(3);
  const client = new AbortController();
  const signing = ask(a, client.signal);
  const first = await pendingApproval(b);
  await b.party.sessions.approve(first);
  await sessions(b, 2);
  await b.party.sessions.deny(first, 'a mistake');
  expect(await signing).toMatchObject({ error: { code: 'REFUSED_BY_POLICY' } });
  await ask(a, forever(), 300);
  expect(prompts(b)).toBe(2);
});

it('revoking the approval of a withdrawn request makes the next request prompt again', async () => {
  const [a, b] = await start(3);
  const client = new AbortController();
  const signing = ask(a, client.signal);
  const sid = await pendingApproval(b);
  await b.party.sessions.approve(sid);
  client.abort();
  await signing;
  await until('it has ended', () => b.party.runningSessions === 0);
  await b.party.sessions.deny(sid, 'a mistake');
  expect(b.events.at(-1)).toMatchObject({
    kind: 'session.approval',
    data: { state: 'denied', key: 'pay', requester: a.peerId, reason: 'a mistake' },
  });
  const again = ask(a, forever(), SESSION_MS);
  await pendingApproval(b);
  expect(await again).toHaveProperty('error');
});

it('operators are no longer prompted once the client disconnects', async () => {
  const [a, b] = await start(2);
  const client = new AbortController();
  const signing = ask(a, client.signal);
  await sessions(b, 2);
  await pendingApproval(b);
  client.abort();
  expect(await signing).toMatchObject({ error: { code: 'INTERRUPTED' } });
  await until('the prompt is gone', () => b.party.pendingApprovals === 0);
  const count = signings(a).length;
  await new Promise((resolve) => setTimeout(resolve, 2 * SESSION_MS));
  expect(signings(a)).toHaveLength(count);
  expect([a, b].map(({ party }) => party.runningSessions)).toEqual([0, 0]);
});

it('identical requests from two clients share sessions but keep their own deadlines', async () => {
  const [a, b, c] = await start(2);
  await cluster.kill(c);
  const [patient, hasty] = [ask(a), ask(a, forever(), 2 * SESSION_MS)];
  const unanswered = [
    { peerId: b.peerId, connected: true },
    { peerId: c.peerId, connected: false },
  ];
  expect(await hasty).toMatchObject({
    error: {
      code: 'SESSION_EXPIRED',
      message: 'signing timed out after 3s',
      why: `still waiting for approval on ${b.peerId}; not connected: ${c.peerId}`,
      details: { unanswered: expect.arrayContaining(unanswered) },
    },
  });
  await b.party.sessions.approve(await pendingApproval(b));
  expect(await patient).toHaveProperty('signed');
});
