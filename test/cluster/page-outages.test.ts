/** The web UI in a real browser, when hosts are down or the caller's permissions are limited. */
import { execFileSync, spawn } from 'node:child_process';
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import type { Browser } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import type { ReplacementView } from '../../src/mpc/api/replacements.ts';
import type { OverviewResponse } from '../../src/schemas/overview-schemas.ts';
import { lacksBrowser, startBrowser } from '../support/browser.ts';
import { bzzzPath, Cluster, run, type TestNode, until } from '../support/cluster.ts';
import { freePort } from '../support/free-port.ts';
import { inspectView } from '../support/inspect-view.ts';
import { lacks } from '../support/programs.ts';
import { protect } from '../support/recovery.ts';
import { Users } from '../support/users.ts';
import { card, expectText, go, openUi, startUi, WAIT } from '../support/web-ui.ts';

let cluster: Cluster;
let users: Users;
let browser: Browser;

const asOwner = (node = cluster.founder) => openUi(browser, node.env);
const asUser = (name: string) => openUi(browser, users.get(name).env);

/** Stops hosts until the test ends. */
async function stop(...nodes: TestNode[]): Promise<void> {
  onTestFinished(async () => {
    await Promise.all(nodes.map((node) => node.running || node.start()));
    await cluster.meshed();
  }, 300_000);
  await Promise.all(nodes.map((node) => node.kill('SIGTERM')));
}

describe.skipIf(lacksBrowser('the web UI during outages'))('the web UI', () => {
  beforeAll(async () => {
    cluster = await Cluster.start(3);
    await protect(cluster);
    await cluster.founder.json(['key', 'create', 'release', '--threshold', '2', '--parties', '3']);
    users = await Users.init(cluster, {
      reader: { may: ['read:handbook/'] },
      auditor: { may: ['audit'] },
    });
    browser = await startBrowser();
  });
  afterAll(async () => {
    await browser?.close();
    await cluster?.stop();
  });

  describe('for a user with limited permissions', () => {
    it("says that they hide a host's keys", async () => {
      const page = await asUser('reader');
      await go(page, '#/hosts/n2');
      await card(page, 'Keys held').waitFor();
      const text = await page.locator('main').innerText();
      expect(text).not.toMatch(/holds no keys|No (usable )?key depends/);
      expect(text).toContain("Your permissions hide this host's keys");
      await inspectView('hidden-keys', page);
    });

    it.each([
      ['auditor', ['Overview', 'Hosts', 'Audit log']],
      ['reader', ['Overview', 'Hosts', 'Files', 'Locks', 'Resolve']],
    ])('links only to the views that the %s may open', async (name, views) => {
      const page = await asUser(name);
      const links = page.getByRole('navigation', { name: 'Main' }).getByRole('link');
      expect(await links.allInnerTexts()).toEqual(views);
      await inspectView(`overview-${name}`, page);
    });

    it('polls no route that the user may not read', async () => {
      const page = await asUser('reader');
      const refused: string[] = [];
      page.on('response', (response) => {
        if (response.status() === 403) refused.push(new URL(response.url()).pathname);
      });
      await page.reload();
      for (let poll = 0; poll < 2; poll++) await page.waitForResponse(/\/v1\/overview/);
      expect(refused).toEqual([]);
    });
  });

  it("links to the audit log and the users only if a token's scopes cover them", async () => {
    const page = await asOwner();
    const all = await page.getByRole('navigation', { name: 'Main' }).innerText();
    expect(all).toMatch(/Audit log\s+Users\s+Tokens/);
    const { token } = await cluster.founder.post<{ token: string }>('/v1/tokens', {
      may: ['read'],
    });
    const env = { ...users.get('none').env, BZZZ_TOKEN_FILE: undefined, BZZZ_TOKEN: token };
    const limited = await openUi(browser, env);
    const links = await limited.getByRole('navigation', { name: 'Main' }).innerText();
    expect(links).toContain('Keys');
    expect(links).not.toMatch(/Audit log|Users|Tokens/);
  });

  it.skipIf(lacks('ssh-agent'))('works with a login through ssh-agent', async () => {
    const { home, env: own } = users.get('ada');
    const env = { ...own, BZZZ_TOKEN_FILE: undefined, SSH_AUTH_SOCK: join(home, 'agent') };
    const agent = spawn('ssh-agent', ['-D', '-a', env.SSH_AUTH_SOCK], { stdio: 'ignore' });
    onTestFinished(() => void agent.kill());
    const key = join(home, 'key');
    execFileSync('ssh-keygen', ['-q', '-t', 'ed25519', '-N', '', '-f', key]);
    const options = { env: { ...process.env, ...env }, stdio: 'ignore' } as const;
    await vi.waitFor(() => execFileSync('ssh-add', [key], options), WAIT);
    rmSync(key);
    await users.admin.json(['user', 'add', 'ada', '--ssh-key', `${key}.pub`, '--may', 'read']);
    expect(await run(bzzzPath, ['login', users.link], { env })).toMatchObject({ code: 0 });
    const page = await openUi(browser, env);
    await page.getByText('Signed in as ada').waitFor();
    await card(page, 'Keys').getByRole('link', { name: 'release' }).click();
    await card(page, 'Holders').getByRole('link', { name: 'n3' }).waitFor();
  });

  it('tells a second tab how to open it, and asks for no API token', async () => {
    const first = await asOwner();
    const link = await first.getByRole('link', { name: 'Keys', exact: true }).getAttribute('href');
    await using second = await browser.newPage({ bypassCSP: true });
    await second.goto(new URL(link ?? '', first.url()).href);
    await second.getByRole('heading', { name: 'bzzz' }).waitFor();
    expect(await second.locator('main').innerText()).toContain('run bzzz ui again');
    expect(await second.locator('input').count()).toBe(0);
    await inspectView('second-tab', second);
  });

  it('tells a tab how to reopen it after a restart of `bzzz ui`', async () => {
    const start = (port: number) => startUi(cluster.founder.env, ['--port', String(port)]);
    const port = await freePort();
    const first = await start(port);
    await using page = await browser.newPage();
    page.setDefaultTimeout(WAIT.timeout);
    await page.goto(first.url);
    await card(page, 'Hosts').waitFor();
    await first.stop();
    await page.getByText('Connection lost').waitFor();
    expect.soft(await page.getByRole('alert').innerText()).toContain('bzzz ui is not responding');
    const second = await start(port);
    await page.getByRole('heading', { name: 'bzzz' }).waitFor();
    expect(await page.locator('input').count()).toBe(0);
    expect(await page.locator('main').innerText()).toContain('run bzzz ui again');
    await page.goto(second.url);
    await card(page, 'Hosts').waitFor();
  });

  it('marks the data of one view as old while its refresh fails, and recovers', async () => {
    const page = await asOwner();
    await go(page, '#/users');
    const auditor = page.locator('main').getByText('auditor', { exact: true });
    await auditor.waitFor();
    await page.route('**/v1/access', (route) => route.abort());
    await page.getByText(/^This data is old/).waitFor();
    expect(await auditor.count()).toBe(1);
    await expectText(page.locator('header')).toContain('Old data');
    await inspectView('old-view', page);
    await page.unroute('**/v1/access');
    await page.getByText(/^This data is old/).waitFor({ state: 'detached' });
    await expectText(page.locator('header')).toMatch(/Updated (just now|\d+s ago)/);
  });

  describe('when two of three holders are stopped', () => {
    const stopped = () => cluster.nodes.slice(1);
    beforeAll(() => Promise.all(stopped().map((node) => node.kill('SIGTERM'))).then(() => {}));
    afterAll(async () => {
      await Promise.all(stopped().map((node) => node.start()));
      await cluster.meshed();
    });

    it('says that no key can sign, in the words of `status`', async () => {
      const page = await asOwner();
      await card(page, 'Hosts').getByText('No leader', { exact: true }).waitFor();
      await expectText(page.locator('header')).toContain('1 key cannot sign');
      expect(await page.locator('main').innerText()).not.toMatch(/signing (still )?works/i);
      const reason = 'only 1 of the 2 voters required for a quorum is connected';
      await expectText(card(page, 'Hosts')).toContain(reason);
      expect((await cluster.founder.cli(['status'])).stdout.replace(/\s+/g, ' ')).toContain(reason);
      await inspectView('two-stopped', page);
      await go(page, '#/hosts/n1');
      await expectText(card(page, 'Details')).toContain('1 of its keys cannot sign');
    });

    it('shows all of the health of the components', async () => {
      const page = await asOwner();
      await card(page, 'This host')
        .getByText(/components unhealthy/)
        .waitFor();
      for (const width of [400, 1_100]) {
        await page.setViewportSize({ width, height: 900 });
        const hiddenPixels = await page.evaluate(`(({ scrollWidth, clientWidth }) =>
          scrollWidth - clientWidth)(document.querySelector('[aria-label="Component health"]'))`);
        expect(hiddenPixels, `at ${width} px`).toBe(0);
      }
    });
  });

  describe('when the daemon of its own socket is stopped', () => {
    it('marks the data as old, shows no host as ready, and recovers', async () => {
      const page = await asOwner();
      await expectText(card(page, 'Hosts')).toContain('leader for');
      await stop(cluster.founder);
      await page.getByText('Connection lost').waitFor();
      expect(await card(page, 'Hosts').innerText()).not.toMatch(/Ready|leader for/);
      const text = await page.locator('body').innerText();
      expect(text).toMatch(/Old data, last updated/);
      expect(text).not.toContain('components are healthy');
      await inspectView('own-daemon-stopped', page);
      await cluster.founder.start();
      await expectText(card(page, 'Hosts')).not.toMatch(/Unknown/);
      await expectText(page.locator('header')).toContain('1 key can sign');
    });

    it('loads a view that failed meanwhile once the daemon is back', async () => {
      const page = await asOwner();
      await stop(cluster.founder);
      await go(page, '#/audit');
      await page
        .locator('main')
        .getByText(/control\.sock/)
        .last()
        .waitFor();
      await page.locator('.loading').waitFor({ state: 'detached' });
      await cluster.founder.start();
      await page.getByText('Connection lost').waitFor({ state: 'detached' });
      await expectText(page.locator('main')).not.toMatch(/control\.sock/i);
      await page.locator('main tbody tr').first().waitFor();
    });

    it('says that the daemon is not running', async () => {
      const page = await asOwner();
      await stop(cluster.founder);
      await page.getByText('Connection lost').waitFor();
      await expectText(page.locator('body')).toContain('The daemon is not running');
      await go(page, '#/users');
      await page.getByText(/^Error: /).waitFor();
      expect(await page.locator('body').innerText()).not.toContain('no such file');
    });
  });

  it('does not capitalize a URL or a path in an error', async () => {
    const page = await asOwner();
    await page.route('**/v1/access', (route) => route.abort());
    await go(page, '#/users');
    await expectText(page.locator('main').getByRole('alert')).toMatch(/http:/i);
    expect(await page.locator('main').innerText()).toContain('http://127.0.0.1');
  });

  describe('during a host replacement', () => {
    const overview = (node: TestNode) => node.get<OverviewResponse>('/v1/overview');
    let replace: string[];

    beforeAll(async () => {
      const added = await cluster.add();
      await cluster.meshed();
      await cluster.node(2).kill();
      replace = ['roster', 'replace', 'n3', added.peerId, '--yes', 'n3', '--no-wait'];
      await until('n2 has approved', async () => {
        await cluster.node(1).cli(replace);
        return (await overview(cluster.founder)).memberChanges.length > 0;
      });
    });

    it('shows the same command in the card, in the remaining steps and in `bzzz roster`', async () => {
      const page = await asOwner();
      const commandIn = async (name: string | RegExp) =>
        /sudo bzzz roster replace .*/.exec(await card(page, name).innerText())?.[0];
      const expected = await commandIn('Remaining steps');
      expect(expected).toContain('--recovery hosts.txt');
      expect(await commandIn(/^Remove n3/)).toBe(expected);
      const { stdout, stderr } = await cluster.founder.cli(['roster']);
      expect((stdout + stderr).replace(/\s+/g, ' ')).toContain(expected);
    });

    describe('whose old host is removed', () => {
      beforeAll(async () => {
        await until('n1 is asked to approve the keys', async () => {
          await cluster.founder.cli(['roster', 'remove', 'n3', '--force', '--yes', 'n3']);
          const [view] = await cluster.founder.get<ReplacementView[]>('/v1/replacements');
          return view?.pending;
        });
      });

      it('offers no button to an administrator, whose login cannot approve', async () => {
        // The login may use any host, and only n1 has yet to approve.
        const env = { ...users.admin.env, BZZZ_ENDPOINT: 'n1' };
        const page = await openUi(browser, env);
        await page.getByText('viewed from n1').waitFor();
        const replacement = card(page, /^Replace n3/);
        await replacement.waitFor();
        expect(await replacement.getByRole('button').allInnerTexts()).toEqual([]);
        expect(await replacement.innerText()).toContain('That takes the owner of n1');
        await inspectView('replacement-administrator', page);
      });

      it('names the missing step when the owner approves before `recovery add`', async () => {
        const page = await asOwner();
        const replacement = card(page, /^Replace n3/);
        await replacement.getByRole('button', { name: 'Approve replacement' }).click();
        await expectText(replacement).toMatch(/approved by .*n1/);
        await expectText(replacement).toContain('The owner of n1 must add n4 to its recovery list');
        await expectText(replacement).toContain('1 key waiting for a missing step on');
        await expectText(card(page, 'Remaining steps')).toContain('hosts.txt');
        await inspectView('replacement-missing-step', page);
      });
    });
  });
});
