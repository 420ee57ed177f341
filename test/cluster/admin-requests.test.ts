/** Links and an administrator's changes of a hardened cluster, with real daemons. The tests build on each other. */
import { afterAll, beforeAll, expect, it } from 'vitest';
import { parseLink } from '../../src/access/link.ts';
import type { RosterResponse } from '../../src/schemas/schemas.ts';
import { Cluster, type TestNode, until } from '../support/cluster.ts';
import { type TestUser, Users } from '../support/users.ts';

let cluster: Cluster;
let users: Users;
let admin: TestUser;
let [a, b, c] = [] as unknown as [TestNode, TestNode, TestNode];

const linkOn = async (node: TestNode) =>
  (await node.json<{ link: string }>(['access', 'link'])).link;

beforeAll(async () => {
  cluster = await Cluster.start(1);
  a = cluster.founder;
  users = await Users.init(cluster);
  admin = users.admin;
  b = await cluster.add();
});
afterAll(() => cluster?.stop());

it('prints no link before the admission, and complete links right after it', async () => {
  const { invitation } = await a.json<{ invitation: string }>(['invite']);
  c = await cluster.create();
  c.peerId = (await c.json<{ peerId: string }>(['join', invitation])).peerId;
  c.spawn();
  await until(
    'the request to join',
    async () => (await b.get<RosterResponse>('/v1/roster')).pending?.length === 1,
  );
  expect(await c.cli(['access', 'link', '--timeout', '3s'])).toMatchObject({
    stdout: '',
    stderr: expect.stringContaining('NOT_A_MEMBER'),
  });
  await b.json(['roster', 'approve', c.peerId]);
  const links = await Promise.all([b, c].map(linkOn));
  expect(links.map((link) => parseLink(link).hosts.length)).toEqual([3, 3]);
  expect(await admin.json(['login', ...links, '--out', admin.file])).toMatchObject({
    witnesses: [a, b, c].map(({ peerId, name }) => ({ peerId, name })),
  });
});

it('lets an administrator invite, revoke and move the leader', async () => {
  await until('three voters', async () =>
    (await b.get<RosterResponse>('/v1/roster')).members.every(({ voter }) => voter),
  );
  await cluster.meshed();
  await admin.json(['key', 'create', 'release']);
  const { id } = await admin.json<{ id: string }>(['invite']);
  expect(await admin.json(['invite', 'revoke', id])).toEqual({ revoked: id });
  expect(await admin.json(['invite', 'ls'])).toContainEqual(
    expect.objectContaining({ id, state: 'revoked' }),
  );
  // The leader refuses until its term has lasted for `election.min_term`.
  const transfer = () => admin.json(['leader', 'transfer', 'n2']);
  expect(await until('the transfer', transfer, 90_000, 2_000)).toMatchObject({ peerId: b.peerId });
  for (const command of ['whoami', 'roster'])
    expect(await admin.cli([command])).toMatchObject({ code: 0, stderr: '' });
});

it("warns that a quorum of two ends the administrators' control of the hosts", async () => {
  await users.add('max', '--admin');
  expect((await admin.cli(['access', 'quorum', '2', '--dry-run'])).stderr).toContain(
    'no longer invite',
  );
});

it.each(['renamed', 'n3'])('lets an owner name a host that announces the name %s', async (name) => {
  await a.kill('SIGTERM');
  await a.start({ BZZZ_NODE_NAME: name });
  await cluster.meshed();
  const shown = name === 'n3' ? 'n1' : name;
  await until(
    'the announcement',
    async () => (await b.get<RosterResponse>('/v1/roster')).members[0]?.name === shown,
  );
  expect(await b.json(['roster', 'deny', 'n3'])).toEqual({ withdrawn: [] });
  expect((await b.cli(['roster', 'remove', 'n1', '--yes', 'n1'])).stderr).toContain(
    'APPROVAL_REQUIRED',
  );
  expect(await b.json(['roster', 'deny', a.peerId])).toEqual({ withdrawn: ['remove'] });
});

it('removes that host, and no longer asks it', async () => {
  expect(await admin.cli(['roster', 'remove', 'n1', '--yes', 'n1'])).toMatchObject({
    code: 0,
    stderr: expect.stringContaining('release (2 of 3)'),
  });
  const { members } = await admin.json<RosterResponse>(['roster']);
  expect(members.map(({ peerId }) => peerId)).toEqual([b.peerId, c.peerId]);
  const { stdout } = await admin.cli(['doctor', '--json']);
  expect(JSON.parse(stdout).hosts.sort()).toEqual(['n2', 'n3']);
  expect(stdout).not.toContain('no diagnosis');
});
