/** Tests who may approve a request, and how the other hosts learn who did. */
import { afterEach, expect, it } from 'vitest';
import { utf8Bytes } from '../../../src/base/bytes.ts';
import { checkSignRequest, planSignature } from '../../../src/mpc/protocols/sign/plan-signature.ts';
import { decisionMessage } from '../../../src/mpc/runtime/decisions.ts';
import { TOPICS, wire } from '../../../src/mpc/runtime/wire.ts';
import { isSamePerson } from '../../../src/mpc/sessions/approver.ts';
import { forever, keyEverywhere, TestCluster, type TestNode, until } from './cluster.ts';

let cluster: TestCluster | undefined;
afterEach(async () => {
  await cluster?.stop();
  cluster = undefined;
});

type Nodes = readonly [TestNode, TestNode, TestNode, TestNode];

/** The first three hosts hold the key. */
async function start(threshold: number): Promise<Nodes> {
  cluster = await TestCluster.start(4);
  const participants = cluster.nodes.slice(0, 3).map(({ peerId }) => peerId);
  const key = { name: 'pay', suite: 'ed25519', threshold, parties: 3, participants };
  await cluster.node(0).party.createKey({ ...key, policy: 'approve' }, forever());
  await keyEverywhere(cluster);
  return cluster.nodes as unknown as Nodes;
}

const HOUR = 3_600_000;

const sign = ({ party }: TestNode, requestedBy: string, signal = forever()) =>
  party.sign(
    { key: 'pay', message: utf8Bytes('100 to Ann'), fresh: false, requestedBy, timeoutMs: HOUR },
    signal,
  );

async function pendingOn({ name, party }: TestNode): Promise<string> {
  await until(`a request on ${name}`, () => party.sessions.waiting().length > 0);
  return party.sessions.waiting()[0]?.sessionId ?? '';
}

const approve = async (node: TestNode, by: string, isDistinct = false) =>
  node.party.sessions.approve(await pendingOn(node), { by, reason: '', isDistinct });

const REFUSED = { code: 'REFUSED_BY_POLICY', details: { rule: 'approver' } };

it.each([
  ['token alice', 'token alice', true],
  ['token alice', 'token Alice', true],
  ['token alice', 'user alice', true],
  ['token reader', 'token reader', true],
  ['token alice', 'token bob', false],
  ['token alice', undefined, false],
  ['token owner', 'owner', false],
  ['user root', 'user root', false],
  ['token read', 'token read', false],
  ['token approve-2', 'token approve-2', false],
  ['token sign-release', 'token sign-release', false],
  ['token decrypt-release-10', 'token decrypt-release-10', false],
  ['token write-ucxl-shared-notes', 'token write-ucxl-shared-notes', false],
  ['token approve-alice', 'token approve-alice', true],
  ['token approve-007', 'token approve-007', true],
  ['token sign-alice', 'token sign-alice', true],
  ['token write-alice', 'token write-alice', true],
])('approver %s is the same person as %s: %s', (approver, other, expected) => {
  expect(isSamePerson(approver, other, 'release')).toBe(expected);
});

it('approvers see the requester and the deadline of the request, not of its session', async () => {
  const [a, b] = await start(2);
  const signing = sign(a, 'token ci');
  const { requestedBy, deadline, createdAt } = b.party.sessions.get(await pendingOn(b));
  expect(requestedBy).toBe('token ci');
  expect(Date.parse(deadline ?? '') - Date.parse(createdAt)).toBeGreaterThan(0.9 * HOUR);
  await approve(b, 'token alice');
  expect((await signing).decisions).toEqual([
    { peerId: b.peerId, state: 'approved', by: 'token alice' },
  ]);
});

it('a token with a default name cannot approve its own request, but its namesake can', async () => {
  const [a, b] = await start(2);
  const call = { by: 'token sign-pay', reason: '' };
  const signing = sign(a, call.by);
  const id = await pendingOn(b);
  await expect(a.party.sessions.approve(id, call)).rejects.toMatchObject({ code: 'CONFLICT' });
  await approve(b, call.by);
  await signing;
});

it('a stored approval keeps its name after a restart, and does not serve its approver', async () => {
  const [a, b, c] = await start(3);
  const attempt = async (by: string, meanwhile: () => Promise<unknown>): Promise<void> => {
    const client = new AbortController();
    const signing = sign(a, by, client.signal).catch(({ code }) => code);
    await meanwhile();
    client.abort();
    expect(await signing).toBe('INTERRUPTED');
    await until('the end', () => [a, b, c].every(({ party }) => party.runningSessions === 0));
  };
  await attempt('token ci', () => approve(b, 'token alice'));
  await cluster?.kill(b);
  await cluster?.boot(b);
  await attempt('token alice', () => pendingOn(b));
  const signing = sign(a, 'token ci');
  await approve(c, 'token bob');
  expect((await signing).decisions?.map(({ by }) => by).sort()).toEqual([
    'token alice',
    'token bob',
  ]);
});

it('a second approval under one name is refused only if the client asks for that', async () => {
  const [a, b, c] = await start(3);
  const signing = sign(a, 'token ci');
  const id = await pendingOn(c);
  await approve(b, 'token bot');
  await until('the report', () => c.party.sessions.get(id).decisions !== undefined);
  await expect(approve(c, 'token bot', true)).rejects.toMatchObject(REFUSED);
  await approve(c, 'token bot');
  await signing;
});

it('only holders can report a decision', async () => {
  const [a, b, c, outsider] = await start(2);
  const signing = sign(a, 'token ci').catch(({ details }) => details.decisions);
  const id = await pendingOn(b);
  const report = decisionMessage.encode({ v: 1, id, state: 'approved', by: 'owner', reason: '' });
  await outsider.deps.direct.send(a.peerId, TOPICS.decision, report);
  await b.party.sessions.deny(id, 'untested', 'token alice');
  await c.party.sessions.deny(await pendingOn(c), '', 'user bob');
  expect(await signing).toEqual([
    { peerId: b.peerId, state: 'denied', by: 'token alice', reason: 'untested' },
    { peerId: c.peerId, state: 'denied', by: 'user bob' },
  ]);
});

it.each(['owner', 'mcp', 'user bob'])(
  'a token cannot approve a request that %s made on the socket of its Unix user',
  async (requestedBy) => {
    const [a, b] = await start(2);
    const request = { key: 'pay', message: utf8Bytes('m'), fresh: false, timeoutMs: HOUR };
    const signing = a.party.sign({ ...request, requestedBy, users: ['bob', 'alice'] }, forever());
    await expect(approve(b, 'token alice')).rejects.toMatchObject(REFUSED);
    await approve(b, 'token carol');
    await signing;
  },
);

const NOT_NAMED = { code: 'REFUSED_BY_POLICY', details: { rule: 'caller' } };

async function startNamed(): Promise<Nodes> {
  cluster = await TestCluster.start(3);
  const key = { name: 'pay', suite: 'ed25519', threshold: 2, parties: 3 };
  await cluster.node(0).party.createKey({ ...key, limits: { namedTokens: true } }, forever());
  await keyEverywhere(cluster);
  return cluster.nodes as unknown as Nodes;
}

it('a key for named tokens refuses all other callers, even if the signature exists', async () => {
  const [a] = await startNamed();
  await sign(a, 'token ci');
  for (const caller of ['owner', 'group', 'mcp', 'user alice', 'token sign-pay', 'token read-2'])
    await expect(sign(a, caller)).rejects.toMatchObject(NOT_NAMED);
  // `token create` fails without --may.
  await expect(sign(a, 'owner')).rejects.toMatchObject({
    hint: expect.stringContaining('`bzzz token create --name PERSON --may read,sign:pay`'),
  });
});

it('holders enforce named tokens if the origin is missing or names another caller', async () => {
  const [a, b] = await startNamed();
  const { context } = a.party.kinds.sign;
  const { key } = a.deps.keyring.get('pay');
  const propose = async (requestedBy: string, hasOrigin: boolean) => {
    const request = { key: 'pay', message: utf8Bytes('m'), fresh: true, requestedBy: 'token ci' };
    const checked = { ...checkSignRequest(request, key, context), requestedBy };
    const { body } = planSignature(checked, { bytes: undefined }, context.options, a.deps);
    const { origin: _origin, ...bare } = body;
    const frame = wire.propose(hasOrigin ? body : bare);
    return wire.readProposeResponse(await a.deps.direct.request(b.peerId, TOPICS.propose, frame));
  };
  expect(await propose('user alice', true)).toMatchObject(NOT_NAMED);
  expect(await propose('token ci', false)).toMatchObject(NOT_NAMED);
  expect(await propose('token ci', true)).toBeUndefined();
});

it('a holder leaves a running request when the key begins to require approval', async () => {
  const [a, b, c] = await startNamed();
  const { net } = cluster as TestCluster;
  const all = (change: object) =>
    Promise.all([a, b].map(({ party }) => party.changeRules({ key: 'pay', ...change }, forever())));
  await all({ limits: { namedTokens: false } });
  await until('the change', () => c.party.key('pay').limits.namedTokens === undefined);
  net.tamper = ({ topic }) => (topic === TOPICS.message ? 'drop' : 'pass');
  const { context } = a.party.kinds.sign;
  const request = { key: 'pay', message: utf8Bytes('m'), fresh: true };
  const checked = checkSignRequest(request, a.deps.keyring.get('pay').key, context);
  const { signed, body } = planSignature(checked, { bytes: undefined }, context.options, a.deps);
  await a.deps.direct.request(b.peerId, TOPICS.propose, wire.propose(body));
  expect(b.party.sessions.get(signed.sid).endedAt).toBeUndefined();
  await all({ policy: 'approve' });
  await until('b has left', () => b.party.sessions.get(signed.sid).state === 'failed');
  expect(b.party.sessions.get(signed.sid).error?.code).toBe('REFUSED_BY_POLICY');
});
