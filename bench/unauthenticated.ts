/**
 * Measures how much unauthenticated clients slow down authenticated ones. Times reads over TLS,
 * alternately with and without `--strangers N` connections that use wrong tokens from eight other
 * local addresses.
 */
import { Agent, type RequestOptions, request } from 'node:https';
import { parseArgs } from 'node:util';
import { isMainThread, parentPort, Worker, workerData } from 'node:worker_threads';
import { bearerOf, parseToken } from '../src/base/token-text.ts';
import { Cluster } from '../test/support/cluster.ts';
import { freePort } from '../test/support/free-port.ts';
import { quantiles, report, round, timed } from './stats.ts';

const { values } = parseArgs({
  options: {
    strangers: { type: 'string', default: '10000' },
    rounds: { type: 'string', default: '5' },
  },
});
const ADDRESSES = 8;
/** Concurrent connections per source address. */
const AT_A_TIME = 8;
const READS = 500;
/** The daemon delays handshakes above its rate limit. A real flood would not wait for them. */
const GIVE_UP_MS = 50;

const read = (options: RequestOptions): Promise<number> =>
  new Promise((done) => {
    const outgoing = request({ rejectUnauthorized: false, path: '/v1/status', ...options });
    outgoing.on('response', (response) => {
      response.resume().once('close', () => done(response.statusCode ?? 0));
    });
    // The connection was closed without a response.
    outgoing.once('error', () => done(0));
    outgoing.end();
  });

async function floodFrom(localAddress: string, port: number, count: number): Promise<number[]> {
  const seen: number[] = [];
  const headers = { authorization: `Bearer ${'0'.repeat(16)}.${'A'.repeat(43)}` };
  const one = async (): Promise<void> => {
    while (seen.length < count) {
      seen.push(0);
      const at = seen.length - 1;
      const signal = AbortSignal.timeout(GIVE_UP_MS);
      seen[at] = await read({
        host: '127.0.0.1',
        port,
        localAddress,
        headers,
        signal,
        agent: false,
      });
    }
  };
  await Promise.all(Array.from({ length: AT_A_TIME }, one));
  return seen;
}

if (!isMainThread) {
  const { port, count } = workerData as { port: number; count: number };
  const froms = Array.from({ length: ADDRESSES }, (_, i) => `127.0.0.${i + 2}`);
  const all = await Promise.all(froms.map((from) => floodFrom(from, port, count / ADDRESSES)));
  parentPort?.postMessage(all.flat());
} else {
  const port = await freePort();
  const cluster = await Cluster.start(1, { BZZZ_HTTP_LISTEN: `127.0.0.1:${port}` });
  try {
    const made = await cluster.founder.json<{ token: string }>([
      'token',
      'create',
      '--may',
      'read',
    ]);
    const headers = { authorization: `Bearer ${bearerOf(parseToken(made.token))}` };
    const agent = new Agent({ keepAlive: true, maxSockets: 1 });
    const reads = async (isOver: () => boolean): Promise<number[]> => {
      const times: number[] = [];
      while (!isOver() || times.length < READS) {
        const status = { code: 0 };
        const ms = await timed(async () => {
          status.code = await read({ host: '127.0.0.1', port, headers, agent });
        });
        if (status.code !== 200) throw new Error(`a read with the right token got ${status.code}`);
        times.push(ms);
      }
      return times;
    };
    const alone: number[] = [];
    const beside: number[] = [];
    const statusCounts = new Map<number, number>();
    const count = Number(values.strangers) / Number(values.rounds);
    for (let i = 0; i < Number(values.rounds); i++) {
      alone.push(...(await reads(() => true)));
      let isOver = false;
      const flood = new Worker(new URL(import.meta.url), { workerData: { port, count } });
      flood.once('message', (codes: number[]) => {
        for (const code of codes) statusCounts.set(code, (statusCounts.get(code) ?? 0) + 1);
        isOver = true;
      });
      beside.push(...(await reads(() => isOver)));
    }
    const [a, b] = [quantiles(alone), quantiles(beside)];
    report('strangers', {
      alone_ms: a,
      beside_ms: b,
      p95_ratio: round(b.p95 / a.p95),
      answers: Object.fromEntries(statusCounts),
    });
  } finally {
    await cluster.stop();
  }
  process.exit(0);
}
