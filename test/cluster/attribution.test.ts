/** Real daemons name the user in file versions, audit logs, reports and the web UI. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Browser, Locator, Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import type { ClusterSearch } from '../../src/audit/cluster/search.ts';
import type { AuditPage } from '../../src/audit/schemas.ts';
import { type Connector, connect } from '../../src/client/node/connect.ts';
import type { RosterResponse } from '../../src/schemas/schemas.ts';
import { addressOfPath } from '../../src/ucxl/file-paths.ts';
import { lacksBrowser, startBrowser } from '../support/browser.ts';
import { bzzzPath, Cluster, run, type TestNode, until } from '../support/cluster.ts';
import { type } from '../support/doc-shell.ts';
import { inspectView } from '../support/inspect-view.ts';
import { steps } from '../support/pages.ts';
import { Users } from '../support/users.ts';
import { go, openUi } from '../support/web-ui.ts';

let cluster: Cluster;
let users: Users;

beforeAll(async () => {
  cluster = await Cluster.start(3);
  // The library caches logins there.
  vi.stubEnv('XDG_STATE_HOME', cluster.home);
  for (const key of [
    { name: 'release', suite: 'ed25519' },
    { name: 'secrets', suite: 'tdh2' },
    { name: 'other', suite: 'ed25519' },
  ]) {
    await cluster.founder.post('/v1/keys', { threshold: 2, parties: 3, ...key });
  }
  users = await Users.init(cluster, {
    auditor: { may: ['audit'] },
    viewer: { may: ['read'] },
    former: { may: ['sign:release', 'read:<img src=x>\u202e'], expires: 1.7e12 },
  });
  const guarded = { name: 'guarded', suite: 'ed25519', guard: { approvals: 0 } };
  await cluster.founder.post('/v1/keys', { threshold: 2, parties: 3, ...guarded });
  await users.add('ada', '--may', 'sign:release,sign:guarded,decrypt:secrets,write:handbook/');
});
afterAll(async () => {
  vi.unstubAllEnvs();
  await cluster?.stop();
});

function adaOn({ name }: TestNode): Connector {
  const { file, home } = users.get('ada');
  const tokens = [readFileSync(file, 'utf8')];
  const client = connect({
    tokens,
    endpoints: [name],
    backend: 'real',
    outbox: join(home, 'outbox'),
    timeoutMs: 60_000,
  });
  onTestFinished(() => client.close());
  return client;
}

type Merged = ClusterSearch & { readonly missing: readonly { readonly name: string }[] };
const merged = (...args: string[]) =>
  users.get('auditor').json<Merged>(['audit', '--cluster', ...args]);

it('names the user of each file version', async () => {
  const [first, second] = [adaOn(cluster.node(0)), adaOn(cluster.node(1))];
  const [path, request] = ['handbook/page.md', 'ab'.repeat(16)];
  const address = addressOfPath(path);
  await first.put(address, 'one', { request });
  expect(await second.put(address, 'one', { request })).toMatchObject({ version: 1 });
  expect(await second.get(address)).toMatchObject({ by: 'ada' });
  for (const command of ['history', 'resolve', 'ls'])
    expect((await cluster.founder.cli([command, path])).stdout).toContain('ada via ');
  const watch = first.watch(address, { after: '0.0' });
  expect((await watch.next()).value).toMatchObject({ kind: 'put', by: 'ada' });
  await first.rm(address);
  expect((await watch.next()).value).toMatchObject({ kind: 'rm', by: 'ada' });
  await watch.return();
  await cluster.founder.post('/v1/records/put', { address, bytes: '41' });
  expect(await first.get(address)).not.toHaveProperty('by');
});

it('audits the user on every holder, and merges one row per operation', async () => {
  const ada = adaOn(cluster.founder);
  for (const key of ['release', 'guarded', 'guarded']) await ada.sign(key, 'release 1.4');
  await expect(ada.sign('other', 'no')).rejects.toThrow(/permission/);
  const body = await cluster.founder.post<{ ciphertext: string }>('/v1/keys/secrets/encrypt', {
    plaintext: 'AA==',
    label: 'db',
  });
  for (let i = 0; i < 2; i++)
    await ada.call('POST /v1/decrypt', {
      body: { key: 'secrets', ciphertext: body.ciphertext, label: 'db' },
    });
  for (const node of cluster.nodes) {
    await until(`${node.name} has audited both signatures`, async () => {
      return (await node.get<AuditPage>('/v1/audit?actor=ada&action=key.signed')).rows.length === 2;
    });
  }
  const what = expect.stringContaining('release 1.4');
  const hosts = { length: 3 };
  const decrypted = { key: 'secrets', user: 'ada', what: 'ciphertext labeled "db"', outcome: 'ok' };
  const { operations, missing } = await merged('--user', 'ada');
  expect(missing).toEqual([]);
  // A slow holder can change the order of operations that follow each other closely.
  const order = ({ key, cached }: (typeof operations)[number]): string => `${key} ${cached}`;
  expect(operations.toSorted((a, b) => order(a).localeCompare(order(b)))).toMatchObject([
    { key: 'guarded', what, hosts, callers: [{ attribution: 'verified' }] },
    { key: 'guarded', what, user: 'ada', cached: true },
    { key: 'other', outcome: 'refused' },
    { key: 'release', what, hosts, callers: [{ attribution: 'reported' }] },
    decrypted,
    decrypted,
  ]);
  const top = await cluster.node(2).cli(['top', '--once']);
  expect(top.stdout).toContain('by ada (verified) via ');
  expect(top.stdout).toContain('by ada (reported) via ');
  expect(await cluster.founder.get('/v1/keys/release/usage')).toMatchObject({
    details: expect.arrayContaining([{ name: 'users', values: ['ada (sign:release)'] }]),
  });
});

it('has one row for a request that fails over, with a login and with tokens', async () => {
  const { nodes, founder } = cluster;
  const requesters = [cluster.node(2).peerId];
  await founder.post('/v1/keys', {
    name: 'narrow',
    suite: 'ed25519',
    threshold: 2,
    parties: 3,
    requesters,
    guard: null,
  });
  const { file } = await users.add('ben', '--may', 'sign:narrow');
  const issued = await Promise.all(
    nodes
      .slice(0, 2)
      .map((node) => node.post<{ token: string }>('/v1/tokens', { name: 'ci', may: ['sign'] })),
  );
  // Only the hosts that are not requesters are tried, so both refuse.
  const endpoints = nodes.slice(0, 2).map(({ port }) => `https://127.0.0.1:${port}`);
  for (const tokens of [[readFileSync(file, 'utf8')], issued.map(({ token }) => token)]) {
    const client = connect({ tokens, endpoints, backend: 'real', retryAttempts: 0 });
    onTestFinished(() => client.close());
    await expect(client.sign('narrow', 'retried')).rejects.toMatchObject({
      code: 'REFUSED_BY_POLICY',
    });
  }
  const { operations } = await merged('--key', 'narrow');
  expect(operations).toMatchObject([{ user: 'ben' }, { callers: [{ caller: 'token ci' }] }]);
  for (const { via } of operations) expect(via.length).toBe(2);
});

it('limits the overview to the keys of a user without read', async () => {
  const overview = await adaOn(cluster.founder).call('GET /v1/overview');
  expect(overview).toMatchObject({ keys: { total: 3 }, signatures: [], warnings: [] });
  expect(JSON.stringify(overview)).not.toContain('other');
});

/** @param who a user's name, or the host whose owner opens the web UI. */
const openAs = (browser: Browser, who: string | TestNode): Promise<Page> =>
  openUi(browser, (typeof who === 'string' ? users.get(who) : who).env);

it.skipIf(lacksBrowser('the view of the users'))('shows users in the web UI', async () => {
  const browser = await startBrowser();
  onTestFinished(() => browser.close());
  const follow = async (page: Page, ...names: string[]): Promise<void> => {
    for (const name of names) await page.getByRole('link', { name, exact: true }).first().click();
  };
  const admin = await openAs(browser, 'admin');
  await admin
    .getByText(/ada \(verified\) via \S+ requested a signature with key guarded/)
    .waitFor();
  await follow(admin, 'Users');
  await admin.getByText(/^Expired /).waitFor();
  await inspectView('users', admin);
  await admin.getByLabel('Search users').fill('secrets');
  await admin.getByRole('link', { name: 'former' }).waitFor({ state: 'detached' });
  await follow(admin, 'ada');
  await admin.getByText('for ada (verified)').first().waitFor();
  await admin.close();

  const ada = await openAs(browser, 'ada');
  const views = ada.getByRole('navigation', { name: 'Main' }).getByRole('link');
  expect(await views.allTextContents()).toEqual([
    'Overview',
    'Keys',
    'Certificates',
    'Hosts',
    'Files',
    'Locks',
    'Resolve',
  ]);
  await inspectView('limited-user', ada);
  await follow(ada, 'guarded');
  await ada.getByText('a user must sign each request').waitFor();
  await ada.getByText('BEGIN PUBLIC KEY').waitFor();
  await follow(ada, cluster.founder.name);
  await ada.getByRole('heading', { name: cluster.founder.name }).waitFor();
  await ada.waitForFunction('document.querySelector(".loading") === null');
  expect(await ada.getByRole('alert').allTextContents()).toEqual([]);
  await follow(ada, 'Files', 'handbook/', 'page.md');
  await ada.getByText('ada via').first().waitFor();
  await go(ada, '#/users');
  await ada.getByText('You have no permission for this').waitFor();
});

it('answers after the serving host is lost, with a login and with tokens', async () => {
  const { founder, nodes, home } = cluster;
  const file = join(home, 'auditor.token');
  const tokens = await Promise.all(
    nodes.map((node) => node.post<{ token: string }>('/v1/tokens', { may: ['operate'] })),
  );
  writeFileSync(file, tokens.map(({ token }) => token).join('\n'), { mode: 0o600 });
  await founder.kill();
  const script = `bzzz() { '${bzzzPath}' "$@"; }\n${steps('audit:cluster')}`;
  const { stdout, stderr } = await run('sh', ['-c', script], { env: users.get('auditor').env });
  expect(stdout).toMatch(
    new RegExp(`ada \\(verified\\) +guarded +ok +${founder.name} .*release 1.4`),
  );
  expect(stderr).toContain(`cannot read the audit log of ${founder.name}`);
  const partial = await users
    .get('auditor')
    .cli(['audit', '--cluster', '--token-file', file, '--key', 'release', '--json']);
  expect(partial.code).toBe(5);
  expect(JSON.parse(partial.stdout)).toMatchObject({
    operations: [{ user: 'ada', via: [founder.peerId], hosts: { length: 2 } }],
    missing: [{ name: founder.name }],
  });
  expect(await users.get('ada').cli(['audit', '--cluster'])).toMatchObject({ code: 7, stdout: '' });
});

describe.skipIf(lacksBrowser('the card of a membership change'))(
  'a pending membership change',
  () => {
    let browser: Browser;
    let [n1, n2, n3] = [] as unknown as [TestNode, TestNode, TestNode];

    beforeAll(async () => {
      [n1, n2, n3] = [cluster.node(0), cluster.node(1), cluster.node(2)];
      if (!n1.running) await n1.start();
      await cluster.meshed();
      browser = await startBrowser();
    });
    afterAll(() => browser?.close());

    const cardOf = async (who: string | TestNode, name: string): Promise<Locator> =>
      (await openAs(browser, who)).getByRole('region', { name, exact: true });
    const row = (card: Locator, name: string) => card.locator(`dt:text-is("${name}") + dd`);
    const textOf = (card: Locator, name: string) => row(card, name).innerText();
    const commandOf = (card: Locator, name: string) => row(card, name).locator('pre').innerText();
    const expiryOf = async (card: Locator) =>
      `${await card.locator('time').getAttribute('datetime')}`;
    const rosterOf = (node: TestNode) => node.get<RosterResponse>('/v1/roster');

    it('shows the inviter of a new host, and how to cancel a replacement and the invitation', async () => {
      const { invitation, expiresAt } = await users.admin.json<{
        invitation: string;
        expiresAt: string;
      }>(['invite', '--endpoint', 'n2']);
      const n4 = await cluster.create();
      const { peerId } = await n4.json<{ peerId: string }>(['join', invitation]);
      n4.spawn();
      await until('the request', async () => (await rosterOf(n2)).pending?.length === 1);
      const card = await cardOf(n2, 'Admit n4');
      expect(await textOf(card, 'Requested by')).toContain(
        'invitation from admin on n2 (this host)',
      );
      expect(await expiryOf(card)).toBe(expiresAt);

      await n2.json(['roster', 'replace', 'n3', peerId, '--yes', 'n3', '--no-wait']);
      await card.page().reload();
      const removal = card
        .page()
        .getByRole('region', { name: 'Remove n3, as part of a host replacement' });
      expect(await commandOf(removal, 'Approve')).toBe(
        `sudo bzzz roster replace n3 ${peerId} --no-wait`,
      );
      await inspectView('pending-replacement', card.page());
      await type(n2, await commandOf(removal, 'Cancel'));
      expect((await rosterOf(n2)).pending).not.toContainEqual(
        expect.objectContaining({ change: 'remove' }),
      );

      const revoke = await commandOf(await cardOf('admin', 'Admit n4'), 'Cancel');
      await users.admin.json(revoke.split(' ').slice(1));
      expect(await n2.get('/v1/invitations')).toMatchObject([{ state: 'revoked' }]);
      if (n4.running) await n4.kill();
    });

    it('explains a removal to each viewer, with commands that work', async () => {
      await n1.post('/v1/keys', {
        name: 'strict',
        suite: 'ed25519',
        threshold: 3,
        parties: 3,
        ephemeral: true,
        guard: null,
      });
      const request = async () =>
        expect((await n1.cli(['roster', 'remove', 'n3', '--force'])).stderr).toContain(
          'APPROVAL_REQUIRED',
        );
      await request();
      const first = await cardOf(n1, 'Remove n3');
      expect(await textOf(first, 'Requested by')).toMatch(/^Unix user \S+ on n1 \(this host\)$/);
      expect(await textOf(first, 'Approve')).toMatch(
        /^This host has already approved.* owner of n2/,
      );

      const second = await cardOf(n2, 'Remove n3');
      expect(await textOf(second, 'Requested by')).toMatch(/^n1, which reports that Unix user/);
      expect(await textOf(second, 'Effect on keys')).toMatch(
        /^1 key will be unusable.*: strict\.\n\d keys .* no spare: guarded, .*release and secrets/,
      );
      expect((Date.parse(await expiryOf(second)) - Date.now()) / 3_600_000).toBeCloseTo(24, 0);
      expect(await textOf(second, 'Approve')).toContain('run this on n2 (this host)');
      await inspectView('pending-removal', second.page());

      const reader = await cardOf('viewer', 'Remove n3');
      expect(await textOf(reader, 'Approve')).toContain('ask the owner of n2');
      expect(await textOf(reader, 'Cancel')).toContain('ask the owner of n1');

      expect(await type(n1, await commandOf(first, 'Cancel'))).toMatch(/withdrawn +remove/);
      await request();
      const approve = await commandOf(await cardOf('admin', 'Remove n3'), 'Approve');
      expect(approve).toBe(`bzzz roster remove ${n3.peerId}`);
      await users.admin.json([...approve.split(' ').slice(1), '--force']);
      await first.waitFor({ state: 'detached' });
      expect((await rosterOf(n1)).removed).toMatchObject([{ name: 'n3' }]);
    });
  },
);
