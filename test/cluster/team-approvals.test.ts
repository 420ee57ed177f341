/** Approvals with named tokens on real daemons, following docs/compatibility.md. */
import { readFileSync, writeFileSync } from 'node:fs';
import { userInfo } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import type { AuditRow } from '../../src/audit/row.ts';
import type { SessionResponse } from '../../src/mpc/api/responses.ts';
import {
  bzzzPath,
  Cluster,
  type RunResult,
  run,
  type TestNode,
  until,
} from '../support/cluster.ts';
import { type } from '../support/doc-shell.ts';
import { freePort } from '../support/free-port.ts';
import { steps } from '../support/pages.ts';

let cluster: Cluster;
let [attic, cellar, office] = [] as unknown as readonly [TestNode, TestNode, TestNode];

/** Runs a command on a machine that has only token files. */
const remote = (command: string): Promise<RunResult> =>
  run('sh', ['-ec', command], {
    cwd: cluster.home,
    env: { HOME: cluster.home, PATH: `${join(bzzzPath, '..')}:${process.env.PATH}` },
  });

const pendingOn = (node: TestNode): Promise<SessionResponse> =>
  until(`a request on ${node.name}`, async () => {
    const all = await node.get<SessionResponse[]>('/v1/sessions');
    return all.find(
      ({ approval, change }) => approval?.state === 'waiting' || change?.state === 'open',
    );
  });

const rowsOf = async (node: TestNode, action: string): Promise<readonly AuditRow[]> =>
  (await node.get<{ rows: AuditRow[] }>(`/v1/audit?action=${action}`)).rows;

function saveTokens(file: string, tokens: readonly string[]): void {
  writeFileSync(join(cluster.home, file), tokens.join('\n'), { mode: 0o600 });
}

beforeAll(async () => {
  const ports = [await freePort(), await freePort(), await freePort(), await freePort()];
  cluster = await Cluster.start(4, {}, (i) => ({
    prefix: ['env', `BZZZ_HTTP_LISTEN=127.0.0.1:${ports[i]}`],
    listen: `/ip4/127.0.0.1/tcp/${ports[i]}`,
  }));
  [attic, cellar, office] = [cluster.node(0), cluster.node(1), cluster.node(2)];
  const [key = '', ...tokens] = steps('team:tokens', { attic: attic.name }).trim().split('\n');
  await type(attic, key);
  for (const [i, name] of ['ci', 'alice', 'bob'].entries()) {
    const node = cluster.node(i);
    await type(node, tokens[i] ?? '');
    saveTokens(`${name}.token`, [readFileSync(join(node.home, `${name}.token`), 'utf8')]);
  }
  const holders = [attic, cellar, office];
  await attic.post('/v1/keys', {
    ...{ name: 'pair', suite: 'ed25519', threshold: 2, policy: 'approve' },
    participants: holders.map(({ peerId }) => peerId),
  });
  await attic.post('/v1/keys', {
    ...{ name: 'git', suite: 'ed25519', threshold: 2, policy: 'approve', allow: ['ssh'] },
    participants: holders.map(({ peerId }) => peerId),
  });
  const carol: string[] = [];
  for (const node of holders) {
    const may = ['read', 'sign', 'approve'];
    carol.push((await node.post<{ token: string }>('/v1/tokens', { name: 'carol', may })).token);
  }
  saveTokens('carol.token', carol);
  writeFileSync(join(cluster.home, 'SHA256SUMS'), `${'ab'.repeat(32)}  tool-1.2.tar.gz\n`);
});
afterAll(() => cluster.stop());

it('two named tokens approve a release, and the requester and the audit logs name them', async () => {
  const signing = remote(steps('team:request'));
  const { sessionId } = await pendingOn(cellar);
  await pendingOn(office);
  const approved = await remote(steps('team:approve', { ID: sessionId.slice(0, 16) }));
  expect(approved.stdout).toContain('requested by token ci on n1');
  const { code, stderr } = await signing;
  expect(code).toBe(0);
  expect(stderr).toContain('approved by token alice on n2: checked the build log\n');
  expect(stderr).toContain('approved by token bob on n3\n');
  const audit = await type(attic, steps('team:audit'));
  expect(audit).toMatch(/n2 \(token alice\) +session.approved +ok +release\n.*n3 \(token bob\)/);
  const details = { by: 'token alice', reason: 'checked the build log' };
  expect((await rowsOf(attic, 'session.approved'))[0]).toMatchObject({ details });
  expect(await rowsOf(cellar, 'session.approved')).toMatchObject([
    { actor: 'self', details: { ...details, requestedBy: 'token ci' } },
  ]);
  expect(await rowsOf(attic, 'key.sign')).toMatchObject([
    { actor: 'token ci', details: { approvedBy: ['token alice', 'token bob'] } },
  ]);
});

it('a token cannot approve its own request on another host, and a denial goes to all hosts', async () => {
  const signing = remote('bzzz --token-file carol.token sign pair --message mine --timeout 1h');
  const { sessionId } = await pendingOn(cellar);
  await pendingOn(office);
  const own = await remote(`bzzz --token-file carol.token approve ${sessionId}`);
  expect([own.code, own.stderr]).toEqual([7, expect.stringContaining('its own request')]);
  const denied = await remote(`bzzz --token-file carol.token deny ${sessionId} --reason typo`);
  expect(denied.stdout).toMatch(/^state +denied$/m);
  expect(denied.stdout).not.toMatch(/^error/m);
  const { code, stderr } = await signing;
  expect(code).toBe(7);
  for (const { name } of [cellar, office])
    expect(stderr).toContain(`denied by token carol on ${name}: typo\n`);
  expect(await rowsOf(attic, 'session.denied')).toHaveLength(2);
});

it('a token cannot approve a request from the socket of its Unix user, whatever the client says', async () => {
  const name = userInfo().username;
  const may = ['read', 'approve'];
  saveTokens('own.token', [
    (await cellar.post<{ token: string }>('/v1/tokens', { name, may })).token,
  ]);
  await attic.cli([
    'key',
    'export',
    'git',
    '--format',
    'ssh',
    '--out',
    join(attic.home, 'git.pub'),
  ]);
  const agent = `SSH_AUTH_SOCK=${join(attic.dataDir, 'agent.sock')}`;
  for (const command of [
    `${agent} ssh-keygen -Y sign -f git.pub -n file git.pub`,
    'SUDO_USER=mallory bzzz sign pair --message disguised',
  ]) {
    const signing = type(attic, command);
    const { sessionId } = await pendingOn(cellar);
    expect((await cellar.cli(['session', 'ls'])).stdout).toContain('requester is unidentified');
    const own = await remote(`bzzz --token-file own.token approve ${sessionId}`);
    expect([own.code, own.stderr]).toEqual([7, expect.stringContaining('its own request')]);
    await cellar.post(`/v1/sessions/${sessionId}/approve`);
    await signing;
  }
});

it('a key with --named-tokens refuses local clients', async () => {
  await type(attic, steps('team:named'));
  const local = await attic.cli(['sign', 'deploy', '--message', 'x']);
  expect([local.code, local.stderr]).toEqual([7, expect.stringContaining('only from named')]);
  expect((await attic.cli(['key', 'show', 'deploy'])).stdout).toMatch(/clients +only named tokens/);
  const signing = remote('bzzz --token-file carol.token sign deploy --message x');
  const { sessionId } = await pendingOn(office);
  expect((await office.cli(['session', 'ls'])).stdout).not.toContain('unidentified');
  await office.post(`/v1/sessions/${sessionId}/approve`);
  expect((await signing).code).toBe(0);
});

it('a denial reaches all hosts even if the tokens cannot read', async () => {
  const tokens = [cellar, office, cluster.node(3)].map(async (node) => {
    const request = { name: 'reviewer', may: ['approve'] };
    return (await node.post<{ token: string }>('/v1/tokens', request)).token;
  });
  saveTokens('reviewer.token', await Promise.all(tokens));
  const request = { key: 'pair', message: '03', timeoutMs: 600_000 };
  const signing = attic.post('/v1/sign', request).catch(({ code }) => code);
  const { sessionId } = await pendingOn(cellar);
  await pendingOn(office);
  // The fourth host is no holder, so it only records the denial.
  const { code, stderr } = await remote(`bzzz --token-file reviewer.token deny ${sessionId}`);
  expect([code, stderr]).toEqual([0, '']);
  expect(await signing).toBe('REFUSED_BY_POLICY');
  expect(await rowsOf(cluster.node(3), 'session.denied')).toHaveLength(1);
});

it('`session cancel` goes to the host that made the request', async () => {
  const tokens = [cellar, attic].map(async (node) => {
    const request = { name: 'operator', may: ['operate'] };
    return (await node.post<{ token: string }>('/v1/tokens', request)).token;
  });
  saveTokens('operator.token', await Promise.all(tokens));
  const request = { key: 'pair', message: '04', timeoutMs: 600_000 };
  const signing = attic.post('/v1/sign', request).catch(({ code }) => code);
  const { sessionId } = await pendingOn(cellar);
  await pendingOn(office);
  const withdrawn = await office.cli(['session', 'cancel', sessionId]);
  expect(withdrawn.stderr).toContain('only this host has withdrawn');
  await remote(`bzzz --token-file operator.token session cancel ${sessionId}`);
  expect(await signing).toBe('CANCELLED');
});

it('a file with several tokens gives one approval, and only once', async () => {
  const signing = attic.post('/v1/sign', { key: 'release', message: '01', timeoutMs: 600_000 });
  const { sessionId } = await pendingOn(cellar);
  await pendingOn(office);
  const approve = `bzzz --token-file carol.token approve ${sessionId}`;
  expect((await remote(approve)).stdout).toMatch(/^approved by +token carol on n2$/m);
  expect((await remote(approve)).stderr).toContain('token carol has already approved');
  await office.post(`/v1/sessions/${sessionId}/approve`);
  await signing;
});

it('on a terminal a request waits an hour, and in a script a minute', async () => {
  const waitMs = async (): Promise<number> => {
    const { sessionId, deadline = '', createdAt } = await pendingOn(cellar);
    // Leave the command time to print the deadline.
    await until('a poll', async () => Date.now() - Date.parse(createdAt) > 5_000);
    await cellar.post(`/v1/sessions/${sessionId}/approve`);
    return Date.parse(deadline) - Date.parse(createdAt);
  };
  const printed = type(attic, 'bzzz sign pair --message terminal', '');
  expect(await waitMs()).toBeGreaterThan(3_000_000);
  expect(await printed).toMatch(/approval from n2 or n3;.*\s+the request expires at \S+ \(in 59m/);
  const script = type(attic, 'bzzz sign pair --message script');
  expect(await waitMs()).toBeLessThan(120_000);
  await script;
});

it('the requester of a key change learns which Unix user denied it', async () => {
  const change = attic.post('/v1/keys/release/rules', { policy: 'auto' }).catch(({ code }) => code);
  const { sessionId } = await pendingOn(cellar);
  await pendingOn(office);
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

it('a person with several tokens can list and approve while a host is down', async () => {
  await attic.kill();
  const signing = cellar.post('/v1/sign', { key: 'pair', message: '02', timeoutMs: 600_000 });
  const id = (await pendingOn(office)).sessionId.slice(0, 16);
  const { stdout, stderr } = await remote('bzzz --token-file carol.token session ls');
  expect(stderr).toMatch(/^warning: skipped 127\.0\.0\.1:\d+: /);
  expect(stdout.split(`pending approval: bzzz session approve ${id}`)).toHaveLength(2);
  expect((await remote(`bzzz --token-file carol.token approve ${id}`)).code).toBe(0);
  await signing;
});

it('a denial fails if a host of the token file is down', async () => {
  const request = { key: 'pair', message: '05', timeoutMs: 600_000 };
  const signing = cellar.post('/v1/sign', request).catch(({ code }) => code);
  const { sessionId } = await pendingOn(office);
  const { code, stderr } = await remote(`bzzz --token-file carol.token deny ${sessionId}`);
  expect([code, stderr]).toEqual([3, expect.stringMatching(/was not denied on 127\.0\.0\.1:\d+/)]);
  const denied = await office.get<SessionResponse>(`/v1/sessions/${sessionId}`);
  expect(denied.approval?.state).toBe('denied');
  await cellar
    .post(`/v1/sessions/${sessionId}/cancel`)
    .catch(({ code }) => expect(code).toBe('CONFLICT'));
  await signing;
});
