/**
 * The documented textfile script, with a real node_exporter and the alert rules. A small HTTP server
 * with sample metrics stands in for the daemon; test/cluster/pages.test.ts uses a real one.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync, statSync } from 'node:fs';
import { createServer, type RequestListener } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { allMetrics, SAMPLE } from '../../src/status/metric-catalog.ts';
import { prometheusText } from '../../src/status/metrics.ts';
import { run, until } from '../support/cluster.ts';
import { freePort } from '../support/free-port.ts';
import { wrongAlerts } from '../support/metrics/promtool.ts';
import { steps } from '../support/pages.ts';
import { lacks } from '../support/programs.ts';

const EXPORTER = 'prometheus-node-exporter';
const healthy: RequestListener = (_request, response) => response.end(prometheusText(SAMPLE));

describe.skipIf(lacks(EXPORTER) || lacks('promtool'))('the textfile collector', () => {
  let dir: string;
  let address: string;
  let exporter: ChildProcess;
  let log = '';

  const scrape = async (): Promise<string> => (await fetch(`http://${address}/metrics`)).text();

  /**
   * Runs the script once, then scrapes.
   * @param daemon undefined to simulate a stopped daemon.
   */
  async function collect(daemon: RequestListener | undefined): Promise<string> {
    const socket = join(dir, 'control.sock');
    const server = daemon && createServer(daemon).listen(socket);
    if (server !== undefined) await once(server, 'listening');
    const script = steps('monitoring:exporter', {
      '/run/bzzz/control.sock': socket,
      '/var/lib/prometheus/node-exporter': dir,
    });
    const { code, stderr } = await run('sh', ['-ec', `umask 077\n${script}`]);
    await server?.[Symbol.asyncDispose]();
    expect([code, stderr]).toEqual([0, '']);
    return scrape();
  }

  /**
   * What Prometheus stores if host `a` returns the same scrape for 20 minutes, while host `b` is
   * healthy. Only series about liveness are kept, because the sample values fire other alerts.
   */
  function seriesOf(scraped: string, isUpdated: boolean): Record<string, string> {
    const samples = /^(bzzz_up|bzzz_info|node_textfile_mtime_seconds)(?:\{(.*)\})? (\S+)$/gm;
    const series = [...scraped.matchAll(samples)].map(([, name, labels = '', value]) => [
      `${name}{job="node",instance="a",${labels}}`,
      `${Number(value)}+${isUpdated && name?.startsWith('node_') ? 60 : 0}x20`,
    ]);
    return { ...Object.fromEntries(series), 'bzzz_info{job="node",instance="b"}': '1x20' };
  }

  const expectAlerts = (scraped: string, isUpdated: boolean, alerts: readonly string[]): void =>
    expect(
      wrongAlerts({ name: 'scrape', series: seriesOf(scraped, isUpdated), firing: { 20: alerts } }),
    ).toBe('');

  beforeAll(async () => {
    dir = mkdtempSync(join(tmpdir(), 'bzzz-textfile-'));
    address = `127.0.0.1:${await freePort()}`;
    exporter = spawn(EXPORTER, [
      `--web.listen-address=${address}`,
      '--collector.disable-defaults',
      '--collector.textfile',
      `--collector.textfile.directory=${dir}`,
    ]);
    exporter.stderr?.on('data', (chunk) => {
      log += chunk;
    });
    await until(() => `node_exporter answers: ${log}`, scrape);
  });
  afterAll(() => {
    exporter?.kill();
    rmSync(dir, { recursive: true, force: true });
  });

  it('passes on the metrics of the daemon without a name collision or an alert', async () => {
    const scraped = await collect(healthy);
    const lost = allMetrics().filter(
      ({ name }) => !new RegExp(`^(?:bzzz_)?${name}[ {]`, 'm').test(scraped),
    );
    expect(lost).toEqual([]);
    expect(scraped).toMatch(/^bzzz_process_resident_memory_bytes 1$/m);
    expect(scraped).toMatch(/^node_textfile_scrape_error 0$/m);
    expect(await scrape()).toMatch(
      /^promhttp_metric_handler_errors_total\{cause="gathering"\} 0$/m,
    );
    // node_exporter runs as its own user.
    expect(statSync(join(dir, 'bzzz.prom')).mode & 0o777).toBe(0o644);
    expectAlerts(scraped, true, []);
  });

  const failing: RequestListener = (_request, response) => response.writeHead(500).end();
  const interrupted: RequestListener = (_request, response) => {
    response.writeHead(200, { 'content-length': 1_000 });
    response.write('bzzz_info 1\nbzzz_ready 1\n', () => response.destroy());
  };

  it.each([
    ['is not running', undefined],
    ['answers with an error', failing],
    ['dies during its answer', interrupted],
  ])('fires BzzzDown if the daemon %s', async (_, daemon) => {
    await collect(healthy);
    const scraped = await collect(daemon);
    expect(scraped).not.toMatch(/^bzzz_(?:info|ready)/m);
    expectAlerts(scraped, true, ['BzzzDown a']);
  });

  it('fires BzzzMetricsStale if the script no longer runs', async () => {
    expectAlerts(await collect(healthy), false, ['BzzzMetricsStale a']);
  });
});
