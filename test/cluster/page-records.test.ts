/** The web UI's audit log, files, addresses and locks, in a real browser and with real daemons. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Browser, Locator, Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import type { AuditPage } from '../../src/audit/schemas.ts';
import { shellQuote } from '../../src/base/shell-quote.ts';
import { href } from '../../src/page/route.ts';
import { format } from '../../src/ucxl/address.ts';
import { FILE_ROOT } from '../../src/ucxl/file-paths.ts';
import { certificateAddress } from '../../src/ucxl/protocol-addresses.ts';
import { lacksBrowser, startBrowser } from '../support/browser.ts';
import { bzzzPath, Cluster, projectRoot, type TestNode, until } from '../support/cluster.ts';
import { freePort } from '../support/free-port.ts';
import { inspectView } from '../support/inspect-view.ts';
import { Users } from '../support/users.ts';
import { card, go, openUi, WAIT } from '../support/web-ui.ts';

const HTML = '<img src=x onerror=alert(1)>';

let browser: Browser;

/** Runs `bzzz ui` in the environment of a host's owner or of a user, and opens a view. */
async function open({ env }: Pick<TestNode, 'env'>, fragment: string): Promise<Page> {
  const page = await openUi(browser, env);
  await go(page, fragment);
  return page;
}

const link = (page: Page, name: string) => page.getByRole('link', { name, exact: true });
const events = (page: Page, action: string) =>
  page.getByRole('row').filter({ has: page.getByRole('button', { name: action, exact: true }) });
const expectCount = (of: Locator, count: number) => expect.poll(() => of.count(), WAIT).toBe(count);

async function resolve(page: Page, address: string): Promise<void> {
  await page.getByLabel('UCXL address or path').fill(address);
  await page.keyboard.press('Enter');
  // The new view takes the focus.
  await page.locator('h1:focus').waitFor();
}

async function verify(page: Page, format: string, message: string): Promise<void> {
  await page.getByLabel('Format').selectOption(format);
  const field = page.locator('[name=message]');
  const file = { name: 'message', mimeType: 'text/plain', buffer: Buffer.from(message) };
  await (format === 'File' ? field.setInputFiles(file) : field.fill(message));
  expect(await card(page, 'Verify a message').getByRole('status').textContent()).toBe('');
  await page.getByRole('button', { name: 'Verify', exact: true }).click();
}

const isSkipped = lacksBrowser("the web UI's records");

beforeAll(async () => {
  if (!isSkipped) browser = await startBrowser();
});
afterAll(() => browser?.close());

describe.skipIf(isSkipped)('with one host', () => {
  let cluster: Cluster;
  const makeToken = (name: string) => cluster.founder.post('/v1/tokens', { name, may: ['read'] });

  beforeAll(async () => {
    cluster = await Cluster.start(1, {
      NODE_OPTIONS: `--import ${join(projectRoot, 'test/support/clock-shift.mjs')}`,
      BZZZ_HTTP_LISTEN: `127.0.0.1:${await freePort()}`,
      TEST_CLOCK_SHIFT_MS: String(-2 * 3_600_000),
    });
    await makeToken('earlier');
    await cluster.founder.kill('SIGTERM');
    cluster.founder.setEnv({ TEST_CLOCK_SHIFT_MS: '0' });
    await cluster.founder.start();
    await makeToken('lately');
  });
  afterAll(() => cluster?.stop());

  it('shows the audit log of the last hour, or between two times', async () => {
    const page = await open(cluster.founder, href('audit', '', { action: 'token.make' }));
    const rows = events(page, 'token.make');
    await expectCount(rows, 2);
    await page.getByLabel('Period').selectOption('Last hour');
    await page.getByRole('button', { name: 'Filter' }).click();
    await expectCount(rows, 1);
    await rows.getByText('lately').waitFor();

    const anHourAgo = new Date(Date.now() - 3_600_000).toLocaleString('sv');
    await page.getByLabel('Period').selectOption('Any time');
    await page.getByLabel('Until').fill(anHourAgo.slice(0, 16).replace(' ', 'T'));
    await page.getByRole('button', { name: 'Filter' }).click();
    await rows.getByText('earlier').waitFor();
    expect(await rows.count()).toBe(1);
    await go(page, href('audit', '', { period: 'ever' }));
    await page.getByText('invalid period ever').waitFor();
    expect(await page.getByText('until a retry succeeds').count()).toBe(0);
  });

  it('shows the audit log again when the daemon returns', async () => {
    const page = await open(cluster.founder, href(''));
    await cluster.founder.kill('SIGTERM');
    await go(page, href('audit', '', { action: 'token.make' }));
    await card(page, 'Events').getByRole('alert').waitFor();
    await cluster.founder.start();
    await expectCount(events(page, 'token.make'), 2);
    expect(await card(page, 'Events').getByRole('alert').count()).toBe(0);
  });
});

describe.skipIf(isSkipped)('with several hosts', () => {
  let cluster: Cluster;
  let users: Users;
  const sign = (key: string, message: string, ...options: string[]) =>
    cluster.founder.json<{ address: string; signature: string; messageHash: string }>([
      ...['sign', key, '--message', message],
      ...options,
    ]);
  const put = (path: string, text: string, ...options: string[]) =>
    cluster.founder.json<{ pin: string }>(['put', path, '-', ...options], text);

  beforeAll(async () => {
    cluster = await Cluster.start(3);
    for (const key of [
      { name: 'release', suite: 'ed25519' },
      { name: 'nightly', suite: 'ed25519' },
      { name: 'other', suite: 'ed25519' },
      { name: 'wallet', suite: 'secp256k1-tr' },
    ]) {
      await cluster.founder.post('/v1/keys', { threshold: 2, parties: 3, ...key });
    }
    users = await Users.init(cluster, {
      auditor: { may: ['audit'] },
      ada: { may: ['write:locks/ada/'] },
    });
    await put('handbook/page.md', 'first');
  });
  afterAll(() => cluster?.stop());

  it('shows a new signature when Filter is pressed again', async () => {
    await sign('release', 'one');
    const page = await open(cluster.founder, href('audit'));
    await page.getByLabel('Action').fill('key.sign');
    await page.getByRole('button', { name: 'Filter' }).click();
    await expectCount(page.locator('.subject'), 1);
    await expectCount(events(page, 'key.sign'), 1);
    await sign('release', 'two');
    await page.getByRole('button', { name: 'Filter' }).click();
    await expectCount(events(page, 'key.sign'), 2);
  });

  it('shows a new version of an open file', async () => {
    await put('notes.txt', 'Call Alice.');
    const page = await open(cluster.founder, href('files', 'notes.txt'));
    await card(page, 'Version 1').getByText('Call Alice.').waitFor();
    await put('notes.txt', 'Call Bob.');
    await card(page, 'Version 2').getByText('Call Bob.').waitFor();
    await card(page, 'History').getByRole('link', { name: 'Version 2' }).waitFor();
  });

  it('shows the verified signature at its address', async () => {
    const { address, signature, messageHash } = await sign('release', 'release 1.4');
    const page = await open(cluster.founder, href('files', address));
    await page.getByText(signature).waitFor();
    const result = card(page, 'Signature');
    await result.getByText('Signature verified, according to n1').waitFor();
    await result.getByText(messageHash).waitFor();
    await result.getByText('Which message was signed').waitFor();
    await result.getByRole('link', { name: 'release' }).waitFor();
  });

  it('verifies a signature against a message', async () => {
    const text = `${HTML}\nZürich`;
    const { address } = await sign('release', text);
    const derived = await sign('wallet', 'payment', '--path', 'm/0/7');
    const page = await open(users.admin, href('resolve'));
    await resolve(page, address);
    for (const [format, message, verdict] of [
      ['Text', `${text}\n`, 'Not valid: the result is for a different message'],
      ['Hex', '0g', 'found "g" at character 2'],
      ['Hex', Buffer.from(text).toString('hex'), 'Valid: the public key above signed this message'],
      ['File', text, 'Valid: the public key above signed this message'],
      ['Text', text, 'Valid: the public key above signed this message'],
    ] as const) {
      await verify(page, format, message);
      await page.getByText(verdict).waitFor();
    }
    await inspectView('resolve-signature', page);
    await resolve(page, derived.address);
    await page.getByText('m/0/7').waitFor();
    await verify(page, 'Text', 'payment');
    await page.getByText('Valid: the public key above signed this message').waitFor();

    await page.route(/\/v1\/results/, async (route) => {
      const json = await (await route.fetch()).json();
      await route.fulfill({ json: { ...json, signature: derived.signature } });
    });
    await resolve(page, address);
    await verify(page, 'Text', text);
    await page.getByText('False signature').waitFor();
    await page.unrouteAll({ behavior: 'wait' });
  });

  it('does not present the claims of a lying host as verified', async () => {
    const { address } = await sign('release', 'release 1.5');
    const other = await sign('other', 'malware');
    const substitute = await cluster.founder.get<object>(
      `/v1/results?address=${encodeURIComponent(other.address)}`,
    );
    const page = await open(users.admin, href('resolve'));
    await page.route(/\/v1\/results/, (route) =>
      route.fulfill({ json: { ...substitute, key: 'release' } }),
    );
    await resolve(page, address);
    await verify(page, 'Text', 'malware');
    await page.getByText('Valid: the public key above signed this message').waitFor();
    const text = await card(page, 'Signature').innerText();
    expect(text).toContain('Signature verified, according to one host');
    expect(text).toMatch(/Not verified\s+That the public key belongs to this key/);
    expect(text).toContain(`bzzz verify ${shellQuote(address)}`);
    await page.unrouteAll({ behavior: 'wait' });
  });

  it('keeps the text of a lying host from changing the commands that check it', async () => {
    const key = await cluster.founder.get<{ keyId: string }>('/v1/keys/wallet');
    const page = await open(users.admin, href(''));
    let lie: object = { name: 'wallet; reboot\u202e' };
    await page.route(/\/v1\/keys\/\w+$/, (route) => route.fulfill({ json: { ...key, ...lie } }));
    await go(page, href('keys', 'wallet'));
    const address = card(page, 'Taproot address');
    await address.getByText("bzzz key export 'wallet; reboot\\u202e' --format").waitFor();
    await address.getByText('As reported by one host').waitFor();
    const keyId = page.getByRole('button', { name: 'Copy key ID' });
    await keyId.waitFor();

    lie = { shadowed: true };
    await address.getByText('Another key has this name').waitFor();
    // This sequence ends a bracketed paste, so the shell would run the rest.
    lie = { keyId: '\u001b[201~reboot\r' };
    await page.getByText('[201~reboot').first().waitFor();
    expect(await keyId.count()).toBe(0);
    await page.unrouteAll({ behavior: 'wait' });
  });

  it('resolves keys, versions of files and other records, and explains a bad address', async () => {
    const { founder } = cluster;
    const { keyId } = await founder.get<{ keyId: string }>('/v1/keys/release');
    const { pin } = await put('report.txt', 'first');
    await put('report.txt', 'second');
    await put(HTML, 'hostile');
    const page = await open(founder, href('resolve'));
    for (const [address, title, text] of [
      ['ucxl://leader:slurp@lab:election/current', 'Leader record', 'votes that elected it'],
      ['ucxl://roster:chain@lab:membership/0', 'Roster entry', 'founderName'],
      ['ucxl://self:node@lab:registry/self', 'Host announcement', 'persistent'],
      [pin, 'Content', 'Who stored it'],
      [`${FILE_ROOT}/*=${pin}/handbook/other.md`, 'Content', 'Who stored it'],
      ['report.txt', 'Version 2 of a file', 'checked against its hash when it is read'],
      [HTML, 'Version 1 of a file', 'Verified by n1'],
      [format(certificateAddress('lab', keyId)), 'Key certificate', keyId],
    ] as const) {
      await resolve(page, address);
      await card(page, title).getByText(text).waitFor();
      if (address === HTML) await inspectView('resolve-file', page);
    }
    await inspectView('resolve-key', page);
    for (const [address, error] of [
      ['ucxl://handbook', /invalid address/],
      [`ucxl://${HTML}\u202e`, /invalid address/],
      ['https://example.com/a', /looks like a URL/],
      [`ucxl://mpc:sign@lab:${'a'.repeat(52)}/result`, /not found|no signature/],
      [`${FILE_ROOT}/*~9/report.txt`, /version \S+ not found/],
    ] as const) {
      await resolve(page, address);
      await page.getByRole('alert').getByText(error).first().waitFor();
      expect(await page.getByText('until a retry succeeds').count()).toBe(0);
      if (address.includes(HTML)) await inspectView('resolve-error', page);
    }
    await resolve(page, `${FILE_ROOT}/*~1/report.txt`);
    await card(page, 'Metadata').getByText(pin).first().waitFor();
    await link(page, 'Show content and history').click();
    await card(page, 'Version 1').getByText('first').waitFor();
  });

  it('shows who holds a lock, until it is released', async () => {
    const { founder } = cluster;
    const lock = { address: `locks/${HTML}`, owner: 'o'.repeat(16) };
    const { token } = await founder.post<{ token: number }>('/v1/locks/acquire', {
      ...lock,
      ttlMs: 600_000,
    });
    const type = 'application/vnd.bzzz.lock+json';
    await put('locks/imitation', '{"ownerHash":"a","token":1}', '--type', type);
    const holder = spawn(bzzzPath, ['lock', 'locks/ada/migrate', '--ttl', '10m', '--', 'cat'], {
      env: { ...process.env, ...users.get('ada').env },
    });
    onTestFinished(() => void holder.kill());
    const page = await open(founder, href('locks'));
    const locks = card(page, 'Held locks').getByRole('listitem');
    await locks.filter({ hasText: /^locks\/ada\/migrate.*Held by ada via n\d/ }).waitFor();
    const local = locks.filter({ hasText: HTML });
    await local.getByText('Held by a local client via n1').waitFor();
    await local.getByText(`Fencing token ${token} · TTL 10m`).waitFor();
    expect(await locks.count()).toBe(2);
    await inspectView('locks', page);

    const limited = await open(users.get('ada'), href('locks'));
    await limited.getByText('Your permissions hide the locks').waitFor();
    expect(await card(limited, 'Held locks').getByRole('listitem').count()).toBe(1);
    holder.stdin.end();
    await once(holder, 'exit');
    await founder.post('/v1/locks/release', { ...lock, token });
    await page.getByText('No lock is held at or below locks/').waitFor();
  });

  it('says that permissions hide files, instead of calling a directory empty', async () => {
    const page = await open(users.get('ada'), href('files', 'handbook/'));
    await card(page, 'Contents').locator('.empty:not(.loading)').waitFor();
    expect(await card(page, 'Contents').locator('.empty').allTextContents()).toEqual([
      'Your permissions hide the files that you cannot read.',
    ]);
  });

  it('gives an auditor no link to a page without permission', async () => {
    await sign('release', 'audited');
    const page = await open(users.get('auditor'), href('audit'));
    const targets = new Set<string>();
    for (const action of ['key', 'record.put']) {
      await go(page, href('audit', '', { action }));
      await page
        .locator('.subject', { hasText: action === 'key' ? 'release' : 'page.md' })
        .first()
        .waitFor();
      for (const one of await page.getByRole('link').all())
        targets.add(String(await one.getAttribute('href')));
    }
    const refused: string[] = [];
    for (const target of targets) {
      await go(page, target);
      await page.evaluate('new Promise(requestAnimationFrame)');
      await page.waitForFunction('document.querySelector(".loading") === null');
      if ((await page.getByText('You have no permission for this').count()) > 0)
        refused.push(target);
    }
    expect(refused).toEqual([]);
  });

  it("pages through the logs of a token file's hosts, and names the logs that a socket lacks", async () => {
    const file = join(cluster.home, 'auditor.token');
    const tokens = await Promise.all(
      cluster.nodes.map((node) =>
        node.post<{ token: string }>('/v1/tokens', { may: ['read', 'operate'] }),
      ),
    );
    writeFileSync(file, tokens.map(({ token }) => token).join('\n'), { mode: 0o600 });
    const pages = await Promise.all(
      cluster.nodes.map(async (node) => {
        for (let i = 0; i < 18; i++)
          await node.post('/v1/tokens', { name: `${node.name}-${i}`, may: ['read'] });
        return node.get<AuditPage>('/v1/audit?action=token.make');
      }),
    );
    const names = pages.flatMap(({ rows }) => rows.map(({ details }) => String(details?.name)));
    const filter = href('audit', '', { action: 'token.make' });
    const page = await open({ env: { ...users.admin.env, BZZZ_TOKEN_FILE: file } }, filter);
    const subjects = page.locator('.subject');
    await expectCount(subjects, 50);
    const seen = await subjects.allTextContents();
    await link(page, 'Older events').click();
    await expectCount(subjects, names.length - 50);
    seen.push(...(await subjects.allTextContents()));
    expect(seen.filter((name) => /^n\d-/.test(name)).sort()).toEqual(
      names.filter((name) => /^n\d-/.test(name)).sort(),
    );
    await page.getByLabel('Recorded by').selectOption('n2');
    await page.getByRole('button', { name: 'Filter' }).click();
    await page.getByText('Searched the events of n2.').waitFor();
    expect(await subjects.count()).toBe(19);

    const local = await open(cluster.founder, filter);
    await local.getByText('Cannot read the audit log of n2 and n3').waitFor();
  });

  it("keeps each row's actor when the page's host stops, and names that host", async () => {
    const page = await open(users.get('auditor'), href('audit', '', { action: 'node.started' }));
    const where = page.getByText(/viewed from n\d/);
    const name = String(await where.textContent()).slice(-2);
    const host = cluster.nodes.find((node) => node.name === name) ?? cluster.founder;
    const actors = events(page, 'node.started').locator('.actor');
    await actors.getByText(name).first().waitFor();
    const before = await actors.allTextContents();
    await host.kill();
    onTestFinished(() => host.start());
    await page.getByText(new RegExp(`viewed from (?!${name})`)).waitFor();
    expect(await actors.allTextContents()).toEqual(before);
    await page.getByText(`Cannot read the audit log of ${name}`).waitFor();
    await page.getByText(`The events of ${name} were last read`).waitFor();
    expect(await actors.allTextContents()).toEqual(before);
    await inspectView('audit-outage', page);
  });

  describe('after a fourth host has joined', () => {
    let address: string;
    beforeAll(async () => {
      await cluster.meshed();
      for (let i = 0; i < 10; i++) ({ address } = await sign('nightly', `build ${i}`));
      await cluster.add();
      await cluster.meshed();
    });

    it("shows a key's signatures after its holders have restarted", async () => {
      const page = await open(users.get('auditor'), href('audit'));
      const holders = cluster.nodes.slice(0, 3);
      await until(
        'the login knows the new host',
        async () => (await users.get('auditor').cli(['audit', '--endpoint', 'n4'])).code === 0,
      );
      await Promise.all(holders.map((node) => node.kill('SIGTERM')));
      await page.getByText('viewed from n4').waitFor();
      await Promise.all(holders.map((node) => node.start()));
      await page.getByLabel('Key', { exact: true }).fill('nightly');
      await page.getByLabel('Action').fill('key.sign');
      await page.keyboard.press('Enter');
      await expectCount(events(page, 'key.sign'), 10);
      await page.getByText('Searched the events of n1, n2, n3 and n4.').waitFor();
      await inspectView('audit-merged', page);
    });

    it('calls a signature unverified until it has the message', async () => {
      await cluster.meshed();
      const page = await open(cluster.node(3), href('resolve', address));
      await page.getByText('Signature not verified').waitFor();
      await page.getByText("only one holder's claim").waitFor();
      await inspectView('resolve-unverified', page);
      await verify(page, 'Text', 'build 9');
      await page.getByText('Signature verified').waitFor();
    });
  });
});
