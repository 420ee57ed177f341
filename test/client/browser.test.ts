/**
 * The client in a real browser, against an in-memory daemon. test/cluster/client-browser.test.ts
 * uses a real daemon.
 */
import type { Browser, BrowserContext } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import type { Connector } from '../../src/client/types.ts';
import { connect } from '../../src/daemon/connector.ts';
import { LAB, lacksBrowser, newContext, openTab, startBrowser } from '../support/browser.ts';
import { freePort } from '../support/free-port.ts';
import { connectIn, lossySubjectIn, subjectIn } from './in-page.ts';
import { ServedDaemon } from './served-daemon.ts';
import { clientSuite } from './suite.ts';

const HOST = '127.0.0.1';
let browser: Browser;
let daemon: ServedDaemon;
let url: string;

const texts = (n: number): readonly string[] => Array.from({ length: n }, (_, i) => `text ${i}`);

/** Returns the content of each version at an address, up to version `last`. */
async function written(bzzz: Connector, address: string, last: number): Promise<readonly string[]> {
  const found: string[] = [];
  for await (const event of bzzz.watch(address, { after: '0.0' })) {
    if (!('version' in event)) continue;
    found.push((await bzzz.get(event.pin ?? '')).text());
    if (event.version === last) break;
  }
  return found;
}

describe.skipIf(lacksBrowser('the connector for browsers'))('in a browser', () => {
  beforeAll(async () => {
    daemon = new ServedDaemon(await freePort());
    url = `http://${HOST}:${daemon.port}/`;
    await daemon.start();
    browser = await startBrowser();
  });
  afterAll(async () => {
    await browser?.close();
    await daemon?.stop();
  });

  const HYBRID = { backend: 'hybrid' } as const;
  const named = (task: string) => ({ key: 'release', task });
  clientSuite('on the backend mock', () => {
    return subjectIn(browser, url, named('mock'), { backend: 'mock' });
  });
  clientSuite('on the backend real', () => {
    return subjectIn(browser, url, named('real'), { backend: 'real' });
  });
  clientSuite('on the backend hybrid', () => subjectIn(browser, url, named('hybrid'), HYBRID));
  clientSuite('on a page that came over plain HTTP', () => {
    return subjectIn(browser, `http://${LAB}:${daemon.port}/`, named('plain'), {});
  });
  clientSuite('on a network that loses connections', () => {
    return lossySubjectIn(browser, url, named('lossy'));
  });

  it('derives the exported addresses, also on a page that came over plain HTTP', async () => {
    const context = await newContext(browser);
    onTestFinished(() => context.close());
    const page = await openTab(context, `http://${LAB}:${daemon.port}/`);
    await connectIn(page, { backend: 'mock' });
    const mock = connect({ backend: 'mock' });
    onTestFinished(() => mock.close());
    const derive = (...args: readonly unknown[]) =>
      page.evaluate(`import('/connector/addresses-browser.js').then((module) =>
        module.deriveAddress(...${JSON.stringify(args)}))`);
    for (const [chain, suite] of [
      ['ethereum', 'ecdsa-secp256k1'],
      ['taproot', 'secp256k1-tr'],
      ['solana', 'ed25519'],
    ] as const) {
      const key = await mock.createKey(chain, { suite });
      const address = await mock.exportKey(chain, chain, { path: 'm/0/7' });
      for (const one of chain === 'solana' ? [key] : [key, await mock.exportKey(chain, 'xpub')])
        expect(await derive(chain, one, 'm/0/7')).toBe(address);
      await expect(derive(chain, key, "m/0'")).rejects.toThrow('hardened');
    }
  });

  it('signs a PSBT, and verifies its signature', async () => {
    const context = await newContext(browser);
    onTestFinished(() => context.close());
    const page = await openTab(context, url);
    await connectIn(page, { backend: 'mock' });
    const mock = connect({ backend: 'mock' });
    onTestFinished(() => mock.close());
    const key = await mock.createKey('bitcoin', { suite: 'secp256k1-tr' });
    await page.exposeFunction('call', mock.call.bind(mock));
    // The page has no bitcoinjs-lib, so an object with the same members stands in for its PSBT.
    const unsigned = `0200000001${'ab'.repeat(36)}00ffffffff01${'00'.repeat(8)}015100000000`;
    const signature =
      page.evaluate(`import('/connector/bitcoin-browser.js').then(async (module) => {
      const signer = await module.taprootSigner({ call }, ${JSON.stringify(key)}, { path: 'm/0/7' });
      const inputs = [{ witnessUtxo: { script: signer.output, value: 1n } }];
      await signer.signPsbt({
        data: { inputs, getTransaction: () => Uint8Array.fromHex('${unsigned}') },
        txInputs: [],
        txOutputs: [{ script: Uint8Array.of(0x51) }],
        updateInput: (index, fields) => Object.assign(inputs[index], fields),
      });
      return inputs[0].tapKeySig.toHex();
    })`);
    expect(await signature).toHaveLength(128);
  });

  describe('the outbox', () => {
    let context: BrowserContext;
    beforeAll(async () => {
      context = await newContext(browser);
    });
    afterAll(() => context?.close());

    it('survives a daemon outage and a page reload, and is delivered once', async () => {
      const note = 'ucxl://shared:test@lab:reload/note';
      const page = await openTab(context, url);
      const before = await connectIn(page, HYBRID);
      await before.put(note, 'text 0');
      await daemon.stop();
      for (const text of texts(10).slice(1)) {
        expect(await before.put(note, text)).toMatchObject({ queued: true });
      }
      // Serve the page from elsewhere while the daemon is down.
      await page.route(url, (route) => route.fulfill({ contentType: 'text/html', body: 'page' }));
      await page.reload();
      await page.unrouteAll();
      const bzzz = await connectIn(page, HYBRID);
      expect(await bzzz.pending()).toHaveLength(9);
      expect((await bzzz.get(note)).text()).toBe('text 9');
      await daemon.start();
      expect(await bzzz.settled()).toBe(true);
      expect(await written(bzzz, note, 10)).toEqual(texts(10));
      expect(await bzzz.pending()).toEqual([]);
      await page.close();
    });

    it('is shared by two tabs, and only one delivers at a time', async () => {
      const note = 'ucxl://shared:test@lab:tabs/note';
      const one = await connectIn(await openTab(context, url), {});
      const other = await connectIn(await openTab(context, url), {});
      await daemon.stop();
      daemon.puts = 0;
      for (const [i, text] of texts(20).entries()) {
        await (i % 2 === 0 ? one : other).put(note, text, { optimistic: true });
      }
      expect(await one.pending()).toEqual(await other.pending());
      await daemon.start();
      expect(await Promise.all([one.settled(), other.settled()])).toEqual([true, true]);
      expect(await written(one, note, 20)).toEqual(texts(20));
      expect(daemon.puts).toBe(20);
    });

    it("keeps working after the site's data is cleared", async () => {
      const note = 'ucxl://shared:test@lab:cleared/note';
      const page = await openTab(context, url);
      const bzzz = await connectIn(page, {});
      const devtools = await context.newCDPSession(page);
      const { origin } = new URL(url);
      // Each write races with the browser closing the database.
      for (const text of texts(50)) {
        await bzzz.put(note, text, { optimistic: true });
        expect(await bzzz.settled()).toBe(true);
        await devtools.send('Storage.clearDataForOrigin', { origin, storageTypes: 'indexeddb' });
      }
      expect(await written(bzzz, note, 50)).toEqual(texts(50));
    });
  });
});
