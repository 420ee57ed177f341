/**
 * Measures the web page: its size, the time until it shows the keys on a throttled connection (50
 * KB/s, 400 ms round-trip time), and the daemon's load from ten open pages. Then measures the
 * latency and the cost per poll with 4,000 keys.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { gzipSync } from 'node:zlib';
import { lacksBrowser, newContext, servePage, startBrowser } from '../test/support/browser.ts';
import { Cluster, projectRoot } from '../test/support/cluster.ts';
import { holdKeys } from '../test/support/held-keys.ts';
import { cpuMs } from './cpu.ts';
import { quantiles, report, round, timed } from './stats.ts';

const PAGES = 10;
const POLL_WINDOW_MS = 20_000;
const POLLS = 40;
const KEYS = 4_000;
const SLOW = { latency: 400, downloadThroughput: 50_000, uploadThroughput: 50_000, offline: false };

if (lacksBrowser('the page')) process.exit(0);
const files = ['index.html', 'page.js', 'style.css'].map((name) => {
  return gzipSync(readFileSync(join(projectRoot, 'dist/page', name)), { level: 9 }).length;
});
report('page-size', { gzip_bytes: files.reduce((sum, one) => sum + one, 0) });

const cluster = await Cluster.start(3);
const browser = await startBrowser();
try {
  const { founder } = cluster;
  const port = await servePage(founder);
  await cluster.meshed();
  await founder.json(['key', 'create', 'release', '--threshold', '2', '--parties', '3']);
  const { token } = await founder.json<{ token: string }>(['token', 'create', '--may', 'read']);
  const open = async (isSlow: boolean) => {
    const context = await newContext(browser);
    await context.addInitScript(`sessionStorage.setItem('token', ${JSON.stringify(token)})`);
    const page = await context.newPage();
    const devtools = await context.newCDPSession(page);
    if (isSlow) await devtools.send('Network.emulateNetworkConditions', SLOW);
    const ms = await timed(async () => {
      await page.goto(`https://127.0.0.1:${port}/`);
      await page.getByText('can sign').first().waitFor();
    });
    return { context, page, devtools, ms };
  };
  const paints = async () => {
    const times = { slow_ms: [] as number[], fast_ms: [] as number[] };
    for (let i = 0; i < 5; i++) {
      for (const [name, list] of Object.entries(times)) {
        const { context, ms } = await open(name === 'slow_ms');
        list.push(ms);
        await context.close();
      }
    }
    return { slow_ms: quantiles(times.slow_ms), fast_ms: quantiles(times.fast_ms) };
  };
  report('page-paint', await paints());

  const during = async (): Promise<number> => {
    const before = cpuMs(founder);
    await sleep(POLL_WINDOW_MS);
    return (cpuMs(founder) - before) / POLL_WINDOW_MS;
  };
  const alone = await during();
  const pages = await Promise.all(Array.from({ length: PAGES }, () => open(false)));
  await sleep(2_000);
  const beside = await during();
  for (const { context } of pages) await context.close();
  report('page-cost', {
    pages: PAGES,
    core_part_alone: round(alone, 3),
    core_part_beside: round(beside, 3),
  });

  await holdKeys(cluster, KEYS);
  report('page-paint', { keys: KEYS, ...(await paints()) });
  const idle = await during();
  const before = cpuMs(founder);
  let bytes = 0;
  const took = await timed(async () => {
    for (let i = 0; i < POLLS; i++) {
      bytes = JSON.stringify(await founder.get('/v1/overview')).length;
    }
  });
  const look_cpu_ms = round((cpuMs(founder) - before - idle * took) / POLLS);
  const { page, devtools } = await open(false);
  const search_ms = await timed(async () => {
    await page.getByRole('searchbox').fill(`device-${KEYS}`);
    await page.getByText('device-1', { exact: true }).waitFor({ state: 'detached' });
    await page.getByText(`device-${KEYS}`, { exact: true }).waitFor();
  });
  const { usedSize } = await devtools.send('Runtime.getHeapUsage');
  report('page-many', {
    keys: KEYS,
    search_ms: round(search_ms),
    answer_bytes: bytes,
    look_cpu_ms,
    page_heap_mb: round(usedSize / 1_048_576),
  });
} finally {
  await browser.close();
  await cluster.stop();
}
process.exit(0);
