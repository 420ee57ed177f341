/** The client library in a real browser, on the web UI of a real daemon. */
import type { Browser } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { pageFile } from '../../src/frontends/http/page-files.ts';
import { connectIn, lossySubjectIn, subjectIn } from '../client/in-page.ts';
import { clientSuite } from '../client/suite.ts';
import { lacksBrowser, newContext, openTab, servePage, startBrowser } from '../support/browser.ts';
import { Cluster, type TestNode } from '../support/cluster.ts';

const KEY = 'connector';
let cluster: Cluster;
let host: TestNode;
let url: string;
let tokens: readonly string[];
let browser: Browser;

describe.skipIf(lacksBrowser('the connector on the page of a host'))('in a browser', () => {
  beforeAll(async () => {
    cluster = await Cluster.start(2);
    host = cluster.founder;
    url = `https://127.0.0.1:${await servePage(host)}/`;
    await cluster.meshed();
    await host.json(['key', 'create', KEY, '--threshold', '2', '--parties', '2']);
    const may = ['--may', 'read,sign,write'];
    tokens = [(await host.json<{ token: string }>(['token', 'create', ...may])).token];
    browser = await startBrowser();
  });
  afterAll(async () => {
    await browser?.close();
    await cluster?.stop();
  });

  clientSuite('on the backend real', () => {
    return subjectIn(browser, url, { key: KEY, task: 'real' }, { tokens, backend: 'real' });
  });
  clientSuite('on the backend hybrid', () => {
    return subjectIn(browser, url, { key: KEY, task: 'hybrid' }, { tokens, backend: 'hybrid' });
  });

  clientSuite('on a network that loses connections', () => {
    return lossySubjectIn(browser, url, { key: KEY, task: 'lossy' }, { tokens });
  });

  it('queued writes survive a host outage and a page reload, and are delivered once', async () => {
    const context = await newContext(browser);
    const page = await openTab(context, url);
    const address = 'ucxl://shared:test@lab:reload/note';
    const before = await connectIn(page, { tokens, backend: 'hybrid' });
    await before.put(address, 'text 0');
    await host.kill('SIGKILL');
    for (let i = 1; i < 10; i++) {
      expect(await before.put(address, `text ${i}`)).toMatchObject({ queued: true });
    }
    // Simulate another server that serves the page during the outage.
    const { bytes, headers } = await pageFile('/');
    const kept = { body: Buffer.from(bytes), headers };
    await page.route(url, (route) => route.fulfill(kept));
    await page.reload();
    await page.unrouteAll();
    const bzzz = await connectIn(page, { tokens });
    expect(await bzzz.pending()).toHaveLength(9);
    await host.start();
    const since = performance.now();
    expect(await bzzz.settled()).toBe(true);
    const deliveredMs = Math.round(performance.now() - since);
    console.log(JSON.stringify({ test: 'outbox of a browser', deliveredMs }));
    const history = await bzzz.call('GET /v1/records/history', { query: { address } });
    expect(history.map(({ version, siblings }) => [version, siblings.length])).toEqual(
      Array.from({ length: 10 }, (_, i) => [i + 1, 0]),
    );
    expect((await bzzz.get(address)).text()).toBe('text 9');
    await context.close();
  });
});
