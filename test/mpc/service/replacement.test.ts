/** Tests host replacements between party services in one process. */
import { afterEach, expect, it, vi } from 'vitest';
import type { PeerId } from '../../../src/base/brands.ts';
import type { ReplacementView } from '../../../src/mpc/api/replacements.ts';
import type { CreateKeyRequest } from '../../../src/mpc/api/requests.ts';
import { CHANGE_TOPIC, encodeChanges } from '../../../src/mpc/changes/wire.ts';
import type { HostPair } from '../../../src/mpc/replacement/plan.ts';
import { isUnderway } from '../../../src/mpc/replacement/underway.ts';
import { REPLACE_TOPIC, replacementMessage } from '../../../src/mpc/replacement/wire.ts';
import { type ClusterOptions, forever, TestCluster, type TestNode, until } from './cluster.ts';
import { protect, unlock } from './protect.ts';

let cluster: TestCluster;
let [a, b, c, old, next] = [] as unknown as [TestNode, TestNode, TestNode, TestNode, TestNode];
let hosts: readonly HostPair[];
afterEach(() => cluster.stop());

const ids = (...nodes: readonly TestNode[]): PeerId[] => nodes.map(({ peerId }) => peerId).sort();

async function start(count = 5, setup: ClusterOptions = {}): Promise<void> {
  cluster = await TestCluster.start(count, { consents: () => false, ...setup });
  [a, b, c, old, next] = cluster.nodes as [TestNode, TestNode, TestNode, TestNode, TestNode];
  hosts = [{ old: old.peerId, new: next.peerId }];
}

async function create(
  name: string,
  holders: readonly [TestNode, ...TestNode[]],
  more: Partial<CreateKeyRequest> = {},
): Promise<void> {
  const key = { name, suite: 'ed25519', threshold: 2, parties: holders.length };
  await holders[0].party.createKey({ ...key, participants: ids(...holders), ...more }, forever());
  await until(`${name} is known everywhere`, () =>
    cluster.nodes.every(({ deps }) => deps.keyring.byName(name).length > 0),
  );
}

async function lose(node: TestNode): Promise<void> {
  await cluster.kill(node);
  cluster.removed.add(node.peerId);
}

const planOn = ({ party }: TestNode): ReplacementView => party.replacements.plan(hosts);
const statesOn = (node: TestNode): Record<string, string> =>
  Object.fromEntries(planOn(node).keys.map(({ name, state }) => [name, state]));

const approve = (node: TestNode, shown = planOn(node), by = 'owner') =>
  node.party.replacements.approve(
    hosts,
    shown.keys.flatMap(({ changes }) => changes),
    { by, reason: '' },
  );

const settled = (node: TestNode): Promise<void> =>
  until(`no key is underway on ${node.name}`, () => !planOn(node).keys.some(isUnderway));

const eventsOf = ({ events }: TestNode, wanted: string) =>
  events.filter(({ kind }) => kind === wanted).map(({ data }) => data);

it('moves every kind of key that can move, and reports the others', async () => {
  await start();
  await create('plain', [a, b, old]);
  await create('elsewhere', [b, c, old], { suite: 'tdh2' });
  await create('listed', [a, b, old], { requesters: ids(a, old) });
  await create('requester', [a, b], { requesters: ids(c, old) });
  await create('shared', [a, b, old, next], { suite: 'ecdsa-p256' });
  await create('pair', [a, old]);
  await create('stopped', [a, b, old]);
  await create('retired', [a, b, old]);
  await create('unrelated', [a, b]);
  await a.party.stopKey('stopped');
  for (const { party } of [a, b]) await party.retireKey({ key: 'retired', wipe: false });
  await until('retired', () => statesOn(a).retired === 'retired');
  await lose(old);
  for (const { events } of cluster.nodes) events.length = 0;

  await approve(a);
  await until('b and c are asked', () => [b, c].every(({ party }) => party.pendingApprovals > 0));
  expect([a, b, c].flatMap((node) => eventsOf(node, 'key.change'))).toEqual([]);
  await approve(b);
  await until('only c is missing', () =>
    planOn(a).keys.every((key) => !isUnderway(key) || key.waitingFor.join() === c.peerId),
  );
  await approve(c);
  await settled(a);
  expect(statesOn(a)).toEqual({
    ...{ plain: 'done', elsewhere: 'done', listed: 'done', requester: 'done', shared: 'done' },
    ...{ pair: 'blocked', stopped: 'blocked', retired: 'retired' },
  });
  const holdersOf = (name: string) => a.party.key(name).parties.map(({ peerId }) => peerId);
  expect(holdersOf('elsewhere')).toEqual(ids(b, c, next));
  expect(holdersOf('shared')).toEqual(ids(a, b, next));
  expect(holdersOf('listed')).toEqual(ids(a, b, next));
  expect(a.party.key('listed').requesters).toEqual(ids(a, next));
  expect(a.party.key('requester').requesters).toEqual(ids(c, next));
  for (const node of [a, b])
    expect(eventsOf(node, 'approval.pending')).toMatchObject([{ kind: 'replacement' }]);

  await a.party.startKey('stopped');
  expect(statesOn(a).stopped).toBe('denied');
  await approve(a);
  await settled(a);
  expect(statesOn(a).stopped).toBe('done');
});

it('an approval covers neither a key that was changed nor a key that was not shown', async () => {
  await start();
  for (const name of ['same', 'changed']) await create(name, [a, b, old]);
  const shown = planOn(b);
  await create('later', [a, b, old]);
  const rules = { key: 'changed', limits: { perMinute: 77 } } as const;
  await Promise.all([a, b].map(({ party }) => party.changeRules(rules, forever())));
  await lose(old);
  await approve(a);
  await approve(b, shown);
  await settled(a);
  expect(statesOn(a)).toEqual({ same: 'done', changed: 'denied', later: 'denied' });

  // The host does not consent even if another host proposes the change.
  const reshare = { key: 'later', participants: ids(a, b, next), timeoutMs: 2_500 };
  await expect(a.party.changeKey(reshare, forever())).rejects.toMatchObject({
    code: 'SESSION_EXPIRED',
  });
  expect(b.party.sessions.waiting()).toMatchObject([{ key: 'later' }]);
});

it('waits for the removal, and honors a withdrawal and the separation of duties', async () => {
  await start();
  await create('k', [a, b, old]);
  const { id } = await approve(a, planOn(a), 'user alice');
  await until('b has the report', () => planOn(b).decisions.length === 1);
  expect(() => b.party.replacements.hostsOf(id)).toThrow('not found');
  await lose(old);
  await expect(approve(b, planOn(b), 'token alice')).rejects.toThrow('already approved');
  const rival = [{ old: old.peerId, new: c.peerId }];
  const by = { by: 'owner', reason: 'wrong host' };
  await expect(a.party.replacements.approve(rival, [], by)).rejects.toThrow('already being');
  await a.party.replacements.deny(hosts, by);
  await cluster.kill(a);
  await cluster.boot(a);
  await until('b has the denial', () => planOn(b).decisions[0]?.state === 'denied');
  await approve(b);
  await settled(b);
  expect(planOn(b).keys).toMatchObject([{ state: 'denied', holders: ids(a, b, next) }]);
  expect(eventsOf(a, 'key.change')).toEqual([]);
});

it('replaces two lost holders of one key together', async () => {
  await start(6);
  await create('k', [a, b, c, old]);
  await lose(old);
  await lose(c);
  expect(planOn(a).keys).toMatchObject([{ reason: expect.stringContaining('also removed') }]);
  hosts = [...hosts, { old: c.peerId, new: cluster.node(5).peerId }];
  await Promise.all([approve(a), approve(b)]);
  await settled(a);
  expect(planOn(a).keys).toMatchObject([
    { state: 'done', holders: ids(a, b, next, cluster.node(5)) },
  ]);
});

it('does not move a key whose suite the new host lacks', async () => {
  await start(5);
  await create('yes', [a, b, old]);
  await create('ecdsa', [a, b, old], { suite: 'ecdsa-p256' });
  cluster.unavailable.set(next.peerId, { suites: ['ed25519'] });
  await lose(old);
  await approve(a);
  await approve(b);
  await settled(a);
  expect(statesOn(a)).toEqual({ yes: 'done', ecdsa: 'blocked' });
});

it.each([
  ['an unprotected', false, /bzzz key start yes/, /key recover/],
  ['a protected', true, /recovery unlock .*bzzz key recover yes/, /key start/],
])('advises the command that enables %s restored key', async (_, isProtected, right, wrong) => {
  await start(5);
  if (isProtected) await protect(cluster.nodes);
  await create('yes', [a, b, old]);
  await lose(old);
  await a.deps.keyring.requireConfirmation(a.deps.keyring.get('yes').key.keyId);
  const [blocked] = planOn(a).keys;
  expect(blocked).toMatchObject({ state: 'blocked', reason: expect.stringMatching(right) });
  expect(blocked?.reason).not.toMatch(wrong);
});

it('keeps decisions on at most 8 replacements per host', async () => {
  await start();
  const by = { by: 'owner', reason: '' };
  const pairs = cluster.nodes.flatMap((from) =>
    [b, c].map((to) => [{ old: from.peerId, new: to.peerId }]),
  );
  for (const pair of pairs.slice(0, 8)) await a.party.replacements.deny(pair, by);
  hosts = pairs[8] ?? [];
  await expect(a.party.replacements.deny(hosts, by)).rejects.toMatchObject({ code: 'BUSY' });
  await until('b has the reports', () =>
    pairs.slice(0, 8).every((pair) => b.party.replacements.plan(pair).decisions.length === 1),
  );
  const message = { v: 1, state: 'denied', ...by, untilMs: Number.MAX_SAFE_INTEGER } as const;
  const body = replacementMessage.encode({ ...message, hosts: [...hosts], changes: [] });
  await expect(a.deps.direct.request(b.peerId, REPLACE_TOPIC, body)).rejects.toThrow('8 host');
  expect(planOn(b).decisions).toEqual([]);
});

it('tells the operator of a reshare or a replacement who refused it, and for how long', async () => {
  await start();
  await create('k', [a, b, old]);
  for (const { deps } of cluster.nodes) {
    const request = deps.direct.request.bind(deps.direct);
    // The response of a host whose quota of changes is full.
    vi.spyOn(deps.direct, 'request').mockImplementation(async (peer, topic, ...rest) =>
      topic === CHANGE_TOPIC ? encodeChanges([], true) : request(peer, topic, ...rest),
    );
  }
  const reshare = { key: 'k', participants: ids(a, b, c), timeoutMs: 1_000 };
  await expect(a.party.changeKey(reshare, forever())).rejects.toMatchObject({
    why: expect.stringMatching(`refused by .*${b.peerId}`),
    hint: expect.stringContaining('within 11 minutes'),
  });
  await lose(old);
  await approve(a);
  await approve(b);
  await until(
    'the other change',
    () => planOn(a).keys[0]?.reason?.includes('session deny') === true,
  );
  await a.party.sessions.deny(a.party.key('k').changes?.[0]?.sessionId ?? '', '');
  await until('the refusal', () => planOn(a).keys[0]?.reason?.includes('refused') === true);
  expect(planOn(a).keys[0]?.reason).toMatch(new RegExp(`${b.peerId}.*within 11 minutes`));
  expect(planOn(a).keys[0]?.reason).not.toContain(old.peerId);
});

it("names the holders that the new host's recovery list omits, also on that host", async () => {
  await start();
  const keys = await protect([a, b, old], cluster.nodes);
  await create('release', [a, b, old]);
  await protect([next]);
  await unlock(next, keys);
  await lose(old);
  for (const node of [a, b]) await approve(node);
  for (const node of [a, next]) {
    await until(`${node.name} has the reports`, () => planOn(node).preparations !== undefined);
    expect(planOn(node).preparations).toEqual([
      { peerId: next.peerId, command: 'recovery set', unlisted: ids(a, b) },
    ]);
  }
  await protect([next], cluster.nodes);
  await settled(a);
  expect(statesOn(a)).toEqual({ release: 'done' });
});
