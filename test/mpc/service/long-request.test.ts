/** Tests signing requests that wait for longer than one session lasts. */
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
  await cluster.node(0).party.createKey(key, forever());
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
const sessions = (node: TestNode, count: number) =>
  until(`session ${count}`, () => signings(node).length >= count);

it('a request continues in later sessions, and survives the restart of a holder', async () => {
  const [a, b] = await start(3);
  const release = cluster.holdSessions();
  const signing = ask(a);
  await sessions(a, 2);
  await cluster.kill(b);
  await cluster.boot(b);
  await sessions(a, 4);
  release();
  expect(await signing).toHaveProperty('signed');
  expect(new Set(signings(a).map(({ requestId, askId }) => `${requestId} ${askId}`)).size).toBe(1);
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
  const release = cluster.holdSessions();
  const signing = ask(a);
  await sessions(a, 1);
  await until('the holders have joined', () =>
    [b, c].every(({ party }) => party.runningSessions > 0),
  );
  isLate = false;
  await until('it has expired there', () =>
    [b, c].every(({ party }) => party.runningSessions === 0),
  );
  release();
  expect(await signing).toHaveProperty('signed');
});

it('no more sessions start once the client disconnects', async () => {
  const [a, b] = await start(2);
  cluster.holdSessions();
  const client = new AbortController();
  const signing = ask(a, client.signal);
  await sessions(b, 2);
  client.abort();
  expect(await signing).toMatchObject({ error: { code: 'INTERRUPTED' } });
  const count = signings(a).length;
  await new Promise((resolve) => setTimeout(resolve, 2 * SESSION_MS));
  expect(signings(a)).toHaveLength(count);
  expect([a, b].map(({ party }) => party.runningSessions)).toEqual([0, 0]);
});

it('identical requests from two clients share sessions but keep their own deadlines', async () => {
  const [a, b, c] = await start(2);
  await cluster.kill(c);
  const release = cluster.holdSessions();
  const [patient, hasty] = [ask(a), ask(a, forever(), 2 * SESSION_MS)];
  const unanswered = [
    { peerId: b.peerId, connected: true },
    { peerId: c.peerId, connected: false },
  ];
  expect(await hasty).toMatchObject({
    error: {
      code: 'SESSION_EXPIRED',
      message: 'signing timed out after 3s',
      why: `no response from ${b.peerId}; not connected: ${c.peerId}`,
      details: { unanswered: expect.arrayContaining(unanswered) },
    },
  });
  release();
  expect(await patient).toHaveProperty('signed');
});

it('the holders leave a running request when its host is no longer a requester', async () => {
  const [a, b, c] = await start(3);
  const release = cluster.holdSessions();
  const signing = ask(a);
  await sessions(b, 1);
  await b.party.changeRules({ key: 'pay', requesters: [b.peerId] }, forever());
  await until('they have left', () => [b, c].every(({ party }) => party.runningSessions === 0));
  release();
  expect(await signing).toMatchObject({ error: { code: 'REFUSED_BY_POLICY' } });
});

it('a holder leaves a running request when its host is removed from the roster', async () => {
  const [a, b] = await start(3);
  cluster.holdSessions();
  const client = new AbortController();
  const signing = ask(a, client.signal);
  await sessions(b, 1);
  cluster.remove(a);
  cluster.net.leave(a.peerId);
  await until('b withdraws', () => signings(b).some(({ error }) => error?.code === 'NOT_A_MEMBER'));
  client.abort();
  await signing;
});

it('a refusal names the command that starts a stopped key again', async () => {
  const [a, ...others] = await start(2);
  for (const { party } of others) await party.stopKey('pay');
  const error = {
    hint: expect.stringMatching(/run `bzzz key start pay` on those hosts/),
    details: { rule: 'stopped' },
  };
  expect(await ask(a)).toMatchObject({ error });
  await expect(a.party.changeKey({ key: 'pay' }, forever())).rejects.toMatchObject(error);
});

it('an operator cannot approve or deny a signature', async () => {
  const [a] = await start(2);
  await ask(a);
  const { sessionId } = signings(a)[0]!;
  await expect(a.party.sessions.approve(sessionId)).rejects.toThrow('is not a key change');
  await expect(a.party.sessions.deny(sessionId, '')).rejects.toThrow('is not a key change');
});
