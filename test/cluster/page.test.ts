/** The web UI in a real browser, against real daemons. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { serveUi } from '../../src/cli/ui/server.ts';
import { openInBrowser } from '../../src/system/browser.ts';
import { lacksBrowser, servePage, startBrowser } from '../support/browser.ts';
import { Cluster, until } from '../support/cluster.ts';
import { type } from '../support/doc-shell.ts';
import { holdKeys } from '../support/held-keys.ts';
import { bareProxy, lacksNginx, startNginx } from '../support/nginx.ts';

/** The directory for screenshots. None are taken if it is unset. */
const SHOTS = process.env.TEST_SCREENSHOTS;

let cluster: Cluster;
let browser: Browser;
let url: string;

async function open(
  may: string,
  options: Parameters<Browser['newContext']>[0] = {},
  at = url,
): Promise<Page> {
  const { token } = await cluster.founder.json<{ token: string }>([
    'token',
    'create',
    '--may',
    may,
  ]);
  const context = await browser.newContext({ ignoreHTTPSErrors: true, ...options });
  const page = await context.newPage();
  page.setDefaultTimeout(60_000);
  await page.goto(at);
  await page.getByLabel(/Enter an API token/).fill(token);
  await page.getByRole('button', { name: 'Log in' }).click();
  await page.getByRole('heading', { name: 'lab' }).waitFor();
  return page;
}

const section = (page: Page, name: string) => page.getByRole('region', { name });

describe.skipIf(lacksBrowser('the page'))('the web UI', () => {
  beforeAll(async () => {
    cluster = await Cluster.start(3, { BZZZ_MIN_TERM: '1s' });
    url = `https://127.0.0.1:${await servePage(cluster.founder)}/`;
    await cluster.meshed();
    const make = ['key', 'create', 'release', '--threshold', '2', '--parties', '3'];
    await cluster.founder.json(make);
    browser = await startBrowser();
  });
  afterAll(async () => {
    await browser?.close();
    await cluster?.stop();
  });

  it('shows which keys can sign, and previews them without a host', async () => {
    const page = await open('read');
    const keys = section(page, 'Keys');
    await keys.getByText('Can sign, 1 spare holder').waitFor();
    const imagine = page.getByTitle(/without n1$/);
    await imagine.click();
    await page.getByText('Can sign, no spare holders').waitFor();
    await imagine.click();
    await page.getByText('Can sign, 1 spare holder').waitFor();
  });

  it('opens through the redirect file and the proxy of `bzzz ui`', async () => {
    const { home, socketPath } = cluster.founder;
    const record = join(home, 'opened');
    writeFileSync(join(home, 'xdg-open'), `#!/bin/sh\necho "$1" >'${record}'\n`, { mode: 0o755 });
    const ui = await serveUi(async () => socketPath, 0, { used: vi.fn(), reused: vi.fn() });
    onTestFinished(ui.stop);
    onTestFinished(openInBrowser(ui.url, { PATH: home }, (error) => expect.fail(String(error))));
    await vi.waitFor(() => expect(readFileSync(record, 'utf8')).toMatch(/\n$/), 60_000);
    const page = await browser.newPage();
    page.setDefaultTimeout(60_000);
    const file = pathToFileURL(readFileSync(record, 'utf8').trim());
    await page.goto(file.href, { waitUntil: 'commit' });
    await section(page, 'Keys').getByText('Can sign, 1 spare holder').waitFor();
    await page.close();
  });

  it('shows a new signature, on a narrow screen', async () => {
    const page = await open('read', { viewport: { width: 400, height: 900 } });
    await cluster.founder.json(['sign', 'release', '--message', 'hello']);
    await section(page, 'Recent signatures')
      .getByText(/^Signed /)
      .first()
      .waitFor();
    expect(await page.evaluate('document.documentElement.scrollWidth')).toBe(400);
  });

  it.skipIf(lacksNginx('the page behind a proxy'))(
    'shows a new signature behind nginx with default settings',
    async () => {
      const nginx = await startNginx(bareProxy(`http://${new URL(url).host}`));
      onTestFinished(() => nginx.stop());
      const page = await open('read', {}, `http://127.0.0.1:${nginx.port}/`);
      await cluster.founder.json(['sign', 'release', '--message', 'proxied']);
      await page.getByText('"proxied", 7 bytes').first().waitFor();
      await page.close();
    },
  );

  it('shows every difference of a key change', async () => {
    const page = await open('read');
    const rules = [
      'key',
      'rules',
      'release',
      '--max-rate',
      '9',
      '--allow',
      'jws:max=1h,claim=none',
    ];
    const refusal = expect(cluster.node(1).json([...rules, '--timeout', '5m'])).rejects.toThrow();
    const added = 'added: jws:max=1h,claim=none';
    const questions = section(page, 'Pending approvals');
    await questions.getByText(added, { exact: true }).waitFor();
    expect(await type(cluster.founder, 'bzzz top --once')).toContain(added);
    for (const width of [400, 1_100]) {
      await page.setViewportSize({ width, height: 900 });
      expect(await page.evaluate('document.documentElement.scrollWidth')).toBe(width);
      if (SHOTS !== undefined)
        await questions.screenshot({ path: join(SHOTS, `approvals-${width}.png`) });
    }

    for (const holder of [cluster.founder, cluster.node(2)]) {
      const pending = await until('it is pending', async () => {
        const overview = await holder.get<{ questions: { sessionId: string }[] }>('/v1/overview');
        return overview.questions.length === 1 ? overview.questions : undefined;
      });
      for (const { sessionId } of pending) await holder.json(['session', 'deny', sessionId]);
    }
    await refusal;
  });

  it('shows a host that crashes and returns, and a new leader', async () => {
    const page = await open('read');
    const victim = cluster.node(2);
    await victim.kill('SIGKILL');
    await section(page, 'Hosts').getByText('Offline', { exact: true }).waitFor();
    await page.getByText('Can sign, no spare holders').waitFor();
    await victim.start();
    await page.getByText('Can sign, 1 spare holder').waitFor();
    const leader = async (): Promise<string> =>
      (await cluster.founder.get<{ peerId: string }>('/v1/leader')).peerId;
    let before = '';
    // Retry, because the restarted host needs time to catch up.
    await until('the leader hands over', async () => {
      before = await leader();
      return cluster.founder.json(['leader', 'transfer']);
    });
    await until('another leads', async () => (await leader()) !== before);
    const leads = section(page, 'Hosts').locator('li', { hasText: 'leader for' }).locator('.name');
    await until('the page says so', async () => {
      const now = await leader();
      const { name } = cluster.nodes.find(({ peerId }) => peerId === now) ?? {};
      return (await leads.textContent()) === name;
    });
  });
});

/** Approximately the maximum number of keys in a cluster. */
const KEYS = 4_000;

describe.skipIf(lacksBrowser('the page with many keys'))('the web UI with many keys', () => {
  beforeAll(async () => {
    cluster = await Cluster.start(2);
    url = `https://127.0.0.1:${await servePage(cluster.founder)}/`;
    await holdKeys(cluster, KEYS);
    browser = await startBrowser();
  });
  afterAll(async () => {
    await browser?.close();
    await cluster?.stop();
  });

  it('finds any key, and promptly shows that none can sign during a host outage', async () => {
    const page = await open('read');
    const keys = section(page, 'Keys');
    await page.getByText(`All ${KEYS} keys can sign`).waitFor();
    await keys.getByRole('button', { name: 'Show 40 more' }).click();
    await keys.getByText(`Not shown: ${KEYS - 50} keys`).waitFor();
    await keys.getByRole('searchbox').fill('device-399');
    await keys.getByText('device-3999', { exact: true }).waitFor();
    expect(await keys.locator('li .name').allTextContents()).toEqual(
      ['', ...'0123456789'].map((digit) => `device-399${digit}`),
    );
    await keys.getByRole('link', { name: 'device-3999' }).click();
    await section(page, 'Holders').getByText('Ready').first().waitFor();
    await page.goBack();
    await keys.getByText('device-3999', { exact: true }).waitFor();
    const overview = await cluster.founder.get('/v1/overview');
    expect(JSON.stringify(overview).length).toBeLessThan(32_768);
    await cluster.node(1).kill('SIGKILL');
    await page.getByText(`${KEYS} keys cannot sign`).waitFor();
    await keys.getByText('Cannot sign: needs 1 more holder').first().waitFor();
  });
});
