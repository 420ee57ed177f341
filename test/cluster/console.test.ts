/** The views and navigation of the web UI in a real browser, with hostile text in every view. */

import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import type { AuditPage } from '../../src/audit/schemas.ts';
import { serveUi, type UiServer } from '../../src/cli/ui/server.ts';
import type { SessionResponse } from '../../src/mpc/api/responses.ts';
import { href } from '../../src/page/route.ts';
import { localCa } from '../ca/ssh/support.ts';
import { awaitPendingChange } from '../support/approvals.ts';
import { lacksBrowser, servePage, startBrowser } from '../support/browser.ts';
import { Cluster, until } from '../support/cluster.ts';
import { inspectView } from '../support/inspect-view.ts';

const HTML = '<img src=x onerror=alert(1)>';
const HOSTILE = `${HTML} \u202egpj.exe \u001b[2J ${'W'.repeat(120)}`;
/** How the page shows {@link HOSTILE}. */
const ESCAPED = `${HTML} \\u202egpj.exe \\u001b[2J ${'W'.repeat(120)}`;
/** The daemon rejects control characters in notes, reasons and paths. */
const NOTE = `${HTML} שלום ${'W'.repeat(120)}`;
const HOSTILE_NAME = `${HTML} #?%41 שלום ${'W'.repeat(150)}.html`;
const LONG_TOKEN_NAME = 'w'.repeat(32);

let cluster: Cluster;
let browser: Browser;
let ui: UiServer;
let listener: string;
/** A tab that is connected through `bzzz ui`. */
let page: Page;
/** Uncaught exceptions and dialogs in any tab. */
const problems: string[] = [];

async function newTab(url: string): Promise<Page> {
  const permissions = ['clipboard-read', 'clipboard-write'];
  // Without the content security policy, axe can be injected, and so could hostile markup.
  const tab = await browser.newPage({ ignoreHTTPSErrors: true, bypassCSP: true, permissions });
  tab.setDefaultTimeout(30_000);
  tab.on('pageerror', (error) => problems.push(String(error)));
  tab.on('dialog', (dialog) => problems.push(dialog.message()));
  await tab.goto(url);
  return tab;
}

/** Opens a view on the daemon's own listener. */
async function logIn(may: readonly string[], fragment: string, name?: string): Promise<Page> {
  const { token } = await cluster.founder.post<{ token: string }>('/v1/tokens', { may, name });
  const tab = await newTab(listener + fragment);
  onTestFinished(() => tab.close());
  await tab.getByLabel(/Enter an API token/).fill(token);
  await tab.keyboard.press('Enter');
  return tab;
}

const go = (fragment: string) => page.evaluate(`location.hash = ${JSON.stringify(fragment)}`);
const link = (name: string) => page.getByRole('link', { name, exact: true }).first();
const card = (name: string, tab = page) => tab.getByRole('region', { name, exact: true });
const focused = () => page.evaluate('document.activeElement.textContent');

async function inspect(name: string, tab = page): Promise<void> {
  await inspectView(name, tab);
  expect(problems).toEqual([]);
}

describe.skipIf(lacksBrowser('the views of the web UI'))('the views of the web UI', () => {
  beforeAll(async () => {
    cluster = await Cluster.start(3);
    const { founder } = cluster;
    listener = `https://127.0.0.1:${await servePage(founder)}/`;
    await cluster.meshed();
    for (const key of [
      { name: 'release', suite: 'ed25519', purpose: 'Release signing' },
      { name: 'wallet', suite: 'ecdsa-secp256k1' },
      { name: 'backups', suite: 'x25519' },
    ]) {
      await founder.post('/v1/keys', { threshold: 2, parties: 3, ...key });
    }
    await Promise.all([
      founder
        .json(['put', 'handbook/on call.md', '-'], '# On call\r\n\r\nCall Alice.\r\n')
        .then(() => founder.json(['put', 'handbook/on call.md', '-'], '# On call\n\nCall Bob.\n')),
      founder.json(['put', `handbook/${HOSTILE_NAME}`, '-'], `${HOSTILE}\n`),
      founder.json(['put', 'logo.png', '-'], Uint8Array.of(0x89, 0x50, 0xff)),
    ]);
    ui = await serveUi(async () => founder.socketPath, 0, { used: vi.fn(), reused: vi.fn() });
    browser = await startBrowser();
    page = await newTab(ui.url);
  });
  afterAll(async () => {
    await browser?.close();
    ui?.stop();
    await cluster?.stop();
  });

  it('navigates by keyboard, and keeps its place across a reload and the back button', async () => {
    await link('release').press('Enter');
    await expect.poll(focused, { timeout: 30_000 }).toBe('release');
    await link('OpenSSH').press('Enter');
    await page.getByText(/^ssh-ed25519 /).waitFor();
    expect(await focused()).toBe('OpenSSH');
    await page.reload();
    await page.getByText(/^ssh-ed25519 /).waitFor();
    await page.goBack();
    await page.getByText('BEGIN PUBLIC KEY').waitFor();
    await page.goBack();
    await page.getByRole('heading', { name: 'lab' }).waitFor();
    for (const [fragment, text] of [
      ['#/keys/%ff', 'Page not found'],
      ['#/keys/missing', /missing.*not found/],
      ['#/hosts/missing', 'Host not found'],
      ['#/files/a/../b', 'invalid path'],
      ['#/audit?from=yesterday', 'invalid date'],
    ] as const) {
      await go(fragment);
      await page.getByText(text).first().waitFor();
    }
  });

  it('copies the public key in the formats of each suite', async () => {
    for (const [key, tab, format, count] of [
      ['backups', 'age recipient', 'age', 3],
      ['wallet', 'xpub', 'xpub', 5],
      ['release', 'PEM', 'pem', 8],
    ] as const) {
      await go(href('keys', key));
      await page.getByRole('heading', { name: key }).waitFor();
      await link(tab).click();
      const route = `/v1/keys/${key}/export?format=${format}`;
      const { text } = await cluster.founder.get<{ text: string }>(route);
      await card('Public key').getByText(text.trim()).waitFor();
      await page.getByRole('button', { name: 'Copy public key' }).click();
      await page.getByRole('button', { name: 'Copied public key' }).waitFor();
      expect(await page.evaluate('navigator.clipboard.readText()')).toBe(text);
      expect(await card('Public key').getByRole('link').count()).toBe(count);
    }
  });

  it('shows hostile notes and reasons as text', async () => {
    const reader = await logIn(['read', 'replace'], href('hosts'), LONG_TOKEN_NAME);
    await cluster.node(1).json(['sign', 'release', '--message', HOSTILE, '--meta', NOTE]);
    const change = cluster.founder.post('/v1/keys/release/rules', { limits: { perMinute: 9 } });
    const denied = expect(change).rejects.toThrow();
    await cluster.founder.json(['sign', 'release', '--message', `${HOSTILE}!`, '--meta', NOTE]);
    for (const node of [cluster.node(1), cluster.node(2)]) {
      const { sessionId } = await awaitPendingChange(node, 'release');
      await node.post(`/v1/sessions/${sessionId}/deny`, { reason: NOTE });
    }
    await denied;
    await inspect('hosts', reader);
    await go(href('audit', '', { key: 'release' }));
    await page.getByRole('button', { name: 'session.denied' }).first().click();
    await page.getByRole('definition').getByText(HTML).first().waitFor();
    await inspect('audit');
  });

  it('shows keys and hosts', async () => {
    await link('Keys').click();
    await card('3 keys').waitFor();
    await page.getByText('ed25519 key that signs any message').waitFor();
    await inspect('keys');
    await link('release').click();
    await card('Recent use').getByText('key.signed').first().waitFor();
    await card('Rules').getByText('Not required').waitFor();
    const dependents = card('What depends on this key');
    await dependents.getByRole('button', { name: 'Check all hosts' }).click();
    await dependents.getByText('audit logs of n1, n2, n3').waitFor();
    await dependents
      .getByText(/: \d+ signatures?, last /)
      .first()
      .waitFor();
    await inspect('key');
    await card('Holders').getByRole('link', { name: 'n2' }).click();
    await page.getByText(cluster.node(1).peerId).waitFor();
    expect(await card('Keys held').getByRole('link').count()).toBe(3);
    await inspect('host');
    await link('Hosts').click();
    await card('3 hosts').waitFor();
    await inspect('hosts');
  });

  it('names the creator of a key as the actor of its creation on every host', async () => {
    const actors = cluster.nodes.map(async (node) => {
      const { rows } = await node.get<AuditPage>('/v1/audit?action=key.created&key=release');
      return rows.map(({ actor }) => actor);
    });
    const { peerId } = cluster.founder;
    expect(await Promise.all(actors)).toEqual([['self'], [peerId], [peerId]]);
  });

  it('shows who is signed in, and lists the tokens only for the owner', async () => {
    await page.getByText(/^Signed in as /).waitFor();
    await link('Tokens').click();
    await card('1 token').getByText('read, replace').waitFor();
    await inspect('tokens');
    const reader = await logIn(['read'], href('tokens'), 'ada');
    await reader.getByText('Signed in with token ada').waitFor();
    await reader.getByText('Only the user that runs the daemon').waitFor();
    expect(await reader.getByRole('link', { name: 'Tokens' }).count()).toBe(0);
  });

  it('browses files and their versions', async () => {
    await link('Files').click();
    await link('logo.png').click();
    await page.getByText('This version is not UTF-8 text.').waitFor();
    await page.goBack();
    await link('handbook/').click();
    await link(HOSTILE_NAME).waitFor();
    await inspect('files');
    await link(HOSTILE_NAME).click();
    await card('Version 1').getByText(ESCAPED).waitFor();
    await inspect('file-hostile');
    await link('handbook').click();
    await link('on call.md').click();
    await card('Version 2').getByText('Call Bob.').waitFor();
    await link('Version 1').click();
    await card('Version 1').getByText('# On call Call Alice.').waitFor();
    await page.getByText("bzzz get 'handbook/on call.md' --at 1").waitFor();
    await inspect('file');
  });

  it('leaves the focus in a field that gets it as soon as the view appears', async () => {
    await go(href('hosts'));
    await card('3 hosts').waitFor();
    const name = await page.evaluate(`new Promise((resolve) => {
      new MutationObserver((_, observer) => {
        const field = document.querySelector('[name=action]');
        if (field === null) return;
        observer.disconnect();
        field.focus();
        setTimeout(() => resolve(document.activeElement.name), 300);
      }).observe(document.body, { childList: true, subtree: true });
      location.hash = ${JSON.stringify(href('audit'))};
    })`);
    await go(href(''));
    await page.getByLabel('Action').waitFor({ state: 'detached' });
    expect(name).toBe('action');
  });

  it('filters the audit log, and pages through it without gaps', async () => {
    const names = Array.from({ length: 55 }, (_, i) => `paged-${i}`);
    for (const name of names) await cluster.founder.post('/v1/tokens', { name, may: ['read'] });
    await link('Audit log').click();
    await page.getByLabel('Action').fill('token.make');
    await page.keyboard.press('Enter');
    const rows = page.getByRole('button', { name: 'token.make' });
    await page.waitForURL(/action=token.make/);
    await expect.poll(() => rows.count(), { timeout: 30_000 }).toBe(50);
    await link('Older events').click();
    // The oldest entries are the tokens of two earlier tests.
    await expect.poll(() => rows.count(), { timeout: 30_000 }).toBe(7);
    await page.getByText('paged-4', { exact: true }).waitFor();
    expect(await page.getByLabel('Action').inputValue()).toBe('token.make');
    expect(await link('Older events').count()).toBe(0);
  });

  it('says which scope a token lacks, and that a URL was already used', async () => {
    const reader = await logIn(['read'], href('audit'));
    await reader.getByText('Your API token lacks the operate scope').waitFor();
    await inspect('no-scope', reader);
    await reader.goto(listener + href('keys', 'release'));
    await card('Recent use', reader)
      .getByText(/^Signed /)
      .first()
      .waitFor();
    const signer = await logIn(['sign'], '');
    await signer.getByText('lacks the read scope').waitFor();
    await inspect('login', signer);
    await signer.goto(ui.url);
    await signer.getByText('This URL has already been used').waitFor();
  });

  it('shows what depends on a key whose retirement awaits approval', async () => {
    await cluster.node(1).json(['key', 'retire', 'backups']);
    await go(href(''));
    await card('Pending approvals').getByText('rare use proves nothing').waitFor();
    await inspect('retirement');
    await cluster.node(1).json(['key', 'start', 'backups']);
    const waiting = await cluster.founder.get<SessionResponse[]>('/v1/sessions');
    for (const { sessionId, change } of waiting) {
      if (change?.state === 'open') await cluster.founder.cli(['session', 'deny', sessionId]);
    }
    await card('Pending approvals').waitFor({ state: 'detached' });
  });

  it('warns in the headline, and approves a host replacement as one item', async () => {
    await cluster.node(2).kill();
    await go(href(''));
    await card('Warnings').waitFor();
    const warnings = await card('Warnings').locator('code, pre').allTextContents();
    expect(warnings.filter((text) => text.startsWith('bzzz recovery --help'))).toHaveLength(1);
    await page
      .locator('.headline .warn', { hasText: /All 3 keys can sign or decrypt, \d+ warn/ })
      .waitFor();
    const { founder } = cluster;
    await until('a leader', () => founder.post('/v1/invitations').catch(() => undefined));
    await cluster.add();
    // The page's token approves only the keys.
    await cluster.second(cluster.node(1), 'remove', cluster.node(2));
    const replace = ['roster', 'replace', 'n3', 'n4', '--yes', 'n3', '--no-wait'];
    await until('the new host is known', () => cluster.node(1).json(replace));
    await page.getByText('3 keys will have holders n1, n2 and n4 (2 of 3)').waitFor();
    expect(await card('Pending approvals').count()).toBe(0);
    await inspect('replacement');
    await page.getByRole('button', { name: 'Approve replacement' }).click();
    await expect
      .poll(() => page.getByText('Requires any 2 of n1, n2, n4').count(), { timeout: 80_000 })
      .toBe(3);
  });

  it('lists and searches certificates, and names holders that do not respond', async () => {
    const { founder } = cluster;
    await link('Certificates').click();
    await card('No certificate authorities').waitFor();
    const ca = {
      name: 'staff',
      suite: 'ed25519',
      allow: ['ssh-cert:name=any,max=8h'],
      ca: { kind: 'ssh' },
    };
    await founder.post('/v1/keys', { threshold: 2, parties: 3, ...ca });
    const issue = ['cert', 'ssh', 'staff', '--public-key', '-', '--principals', HOSTILE];
    await founder.json(issue, localCa().line);
    await cluster.node(1).kill();
    await link('staff').click();
    const inventory = card('Inventory');
    await inventory.getByText(HTML).waitFor();
    await inventory.getByText('n2 did not respond').waitFor();
    await inspect('certificates');

    const real = await founder.get<{ entries: object[] }>('/v1/ca/staff/certificates');
    await page.route(/\/v1\/ca\/\w+\/certificates/, (route) => {
      const first = Number(new URL(route.request().url()).searchParams.get('after'));
      const entries = Array.from({ length: 2_000 }, (_, i) => ({
        ...real.entries[0],
        serial: `${first + i}`,
        names: [`web-${first + i}.lab`],
        state: i === 0 ? 'revoked' : 'valid',
      }));
      return route.fulfill({
        json: { ...real, entries, next: first < 8_000 ? `${first + 2_000}` : null },
      });
    });
    await page.getByRole('button', { name: 'Reload' }).click();
    await inventory.getByText(/^10,?000 of 10,?000/).waitFor();
    expect(await inventory.getByRole('listitem').count()).toBe(50);
    await inventory.getByLabel('State').selectOption('Revoked');
    await inventory.getByText(/^5 of /).waitFor();
    await inventory.getByRole('searchbox').fill('WEB-8');
    await inventory.getByText(/^1 of /).waitFor();
    expect(await inventory.locator('.name').allTextContents()).toEqual(['web-8000.lab']);
  });
});
