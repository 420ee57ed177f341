/** The names of callers in the decisions and the audit logs of real daemons. */
import { userInfo } from 'node:os';
import { afterAll, beforeAll, expect, it } from 'vitest';
import type { AuditRow } from '../../src/audit/row.ts';
import { awaitPendingChange } from '../support/approvals.ts';
import { Cluster, type TestNode, until } from '../support/cluster.ts';
import { type } from '../support/doc-shell.ts';
import { Users } from '../support/users.ts';

let cluster: Cluster;
let [attic, cellar, office] = [] as unknown as readonly [TestNode, TestNode, TestNode];

const rowsOf = async (node: TestNode, action: string): Promise<readonly AuditRow[]> =>
  (await node.get<{ rows: AuditRow[] }>(`/v1/audit?action=${action}`)).rows;

beforeAll(async () => {
  cluster = await Cluster.start(3);
  [attic, cellar, office] = [cluster.node(0), cluster.node(1), cluster.node(2)];
  await attic.post('/v1/keys', { name: 'release', suite: 'ed25519', threshold: 2, parties: 3 });
});
afterAll(() => cluster.stop());

it.each([
  ['key create new --threshold 2 --parties 3 --policy approve', 'use --approvals N'],
  ['key create new --threshold 2 --parties 3 --named-tokens', 'use --guard'],
  ['key rules release --policy approve', 'use --approvals N'],
  ['key rules release --named-tokens', 'use --guard'],
])('`bzzz %s` names the replacement', async (line, hint) => {
  expect(await attic.cli(line.split(' '))).toMatchObject({
    code: 2,
    stderr: expect.stringContaining(hint),
  });
});

it('the requester of a key change learns which Unix user denied it', async () => {
  const change = attic
    .post('/v1/keys/release/rules', { limits: { perMinute: 9 } })
    .catch(({ code }) => code);
  const { sessionId } = await awaitPendingChange(cellar, 'release');
  await awaitPendingChange(office, 'release');
  await office.post(`/v1/sessions/${sessionId}/deny`);
  const denied = await type(cellar, `SUDO_USER=dave bzzz deny ${sessionId} --reason never`);
  expect(denied).toMatch(/^state +denied$/m);
  expect(await change).toBe('REFUSED_BY_POLICY');
  expect((await rowsOf(cellar, 'session.deny')).at(-1)).toMatchObject({
    actor: 'owner',
    details: { user: 'dave' },
  });
  await until('the report', async () => {
    const rows = await rowsOf(attic, 'session.denied');
    return rows.some(({ details }) => details?.by === 'user dave' && details.reason === 'never');
  });
});

it('the audit log names tokens that were created or revoked', async () => {
  // A host issues tokens only while it listens for API clients, which it does once it has users.
  await Users.init(cluster);
  await attic.post('/v1/tokens', { name: 'brief', may: ['read'] });
  await attic.control(30_000).call('DELETE', '/v1/tokens/brief');
  const { stdout } = await attic.cli(['audit', '--action', 'token.']);
  expect(stdout).toMatch(/token.make \(create token\) +ok +brief\n.*token.revoke +ok +brief\n$/);
});

it('`bzzz mcp` is its own actor, and names its user', async () => {
  const request = (id: number, method: string, params: object): string =>
    `${JSON.stringify({ jsonrpc: '2.0', id, method, params })}\n`;
  const clientInfo = { name: 'test', version: '1' };
  const input =
    request(1, 'initialize', { protocolVersion: '2025-06-18', capabilities: {}, clientInfo }) +
    request(2, 'tools/call', { name: 'sign', arguments: { key: 'unknown', message: 'hello' } });
  await attic.cli(['mcp', '--may', 'sign'], input);
  const row = await until(
    'an entry by mcp',
    async () => (await rowsOf(attic, 'key.sign')).find(({ actor }) => actor === 'mcp'),
    30_000,
  );
  expect(row).toMatchObject({
    details: { socket: 'owner', user: process.env.SUDO_USER || userInfo().username },
  });
});
