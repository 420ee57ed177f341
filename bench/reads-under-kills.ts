/**
 * Measures read latency from a remote client while daemons are being killed. Five hosts and the
 * client run in network namespaces and use TLS with tokens. Every 10 s the next daemon gets
 * SIGKILL, and it is restarted 3 s later.
 *
 * `npm run bench -- reads-under-kills [--seconds 60] [--rate 10]`
 *
 * Reads start at a fixed rate per second (open loop). `here` measures small pages, which every host
 * stores, read from all five. `fetched` measures 64 KiB pages, each read once from the hosts that
 * have no replica. Exits non-zero unless each p95 is below 500 ms.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { Cluster, run, type TestNode } from '../test/support/cluster.ts';
import { Lan, lanMissing } from '../test/support/netns.ts';
import type { Outcome, Page, Task } from './reads-client.ts';
import { quantiles, report, round } from './stats.ts';

const { values } = parseArgs({
  options: {
    seconds: { type: 'string', default: '60' },
    rate: { type: 'string', default: '10' },
  },
});
const seconds = Number(values.seconds);
const rate = Number(values.rate);
if (!(seconds >= 1 && rate > 0 && rate <= 1_000)) {
  throw new Error('--seconds and --rate take positive numbers: --seconds 60 --rate 10');
}

const HOSTS = 5;
const GOAL_MS = 500;
const KILL_EVERY_MS = 10_000;
const AWAY_MS = 3_000;
const SMALL = { count: 20, size: 256 };
/** Too large to be inlined in a version, so only some hosts store it. */
const LARGE_BYTES = 64 * 1_024;
const REPLICAS = 3;
const KINDS = ['here', 'fetched'] as const;

/**
 * Writes a page that starts with its address.
 * @returns the hosts that store its content.
 */
async function write(node: TestNode, address: string, size: number): Promise<readonly string[]> {
  const json = { address, bytes: `${address} `.padEnd(size, '.'), encoding: 'utf8', ack: 'quorum' };
  const { holders } = await node.post<{ holders: readonly string[] }>('/v1/records/put', json);
  return holders;
}

/**
 * Writes pages, with one write in flight per host.
 * @param asked maps the hosts that store a page to the tokens of the hosts to read it from.
 */
async function writeAll(
  { nodes }: Cluster,
  folder: string,
  { count, size }: typeof SMALL,
  asked: (holders: readonly string[]) => readonly string[],
): Promise<readonly Page[]> {
  const pages: Page[] = [];
  const work = async (node: TestNode, first: number): Promise<void> => {
    for (let n = first; n < count; n += nodes.length) {
      const address = `ucxl://shared:reads@lab:${folder}/${n}`;
      const tokens = asked(await write(node, address, size));
      // If every host had a replica, there would be nothing to fetch.
      if (tokens.length === 0) throw new Error(`every host has a copy of ${address}`);
      pages.push({ address, size, tokens });
    }
  };
  await Promise.all(nodes.map(work));
  return pages;
}

/**
 * Kills and restarts the daemons one at a time.
 * @returns the number of kills.
 */
async function killInTurn({ nodes }: Cluster, over: AbortSignal): Promise<number> {
  const pause = (ms: number): Promise<void> =>
    sleep(ms, undefined, { signal: over }).catch(() => {
      // Aborted because the reads have finished.
    });
  await pause(KILL_EVERY_MS / 2);
  let kills = 0;
  while (!over.aborted) {
    const next = performance.now() + KILL_EVERY_MS;
    const victim = nodes[kills++ % nodes.length];
    await victim?.kill('SIGKILL');
    await pause(AWAY_MS);
    await victim?.start();
    await pause(Math.max(0, next - performance.now()));
  }
  return kills;
}

async function readElsewhere(lan: Lan, task: Task): Promise<readonly Outcome[]> {
  const program = [process.execPath, resolve(import.meta.dirname, 'reads-client.ts')];
  const namespaceArgs = ['netns', 'exec', lan.namespace(HOSTS)];
  const ran = await run('ip', [...namespaceArgs, ...program], { input: JSON.stringify(task) });
  if (ran.code !== 0) throw new Error(`the program ended with ${ran.code}: ${ran.stderr}`);
  return JSON.parse(ran.stdout);
}

/**
 * Prints the measurements for one kind of page.
 * @returns whether they meet the goal.
 */
function print(kind: string, outcomes: readonly Outcome[], kills: number): boolean {
  const times = outcomes.flatMap((one) => ('ms' in one ? [one.ms] : []));
  const errors = new Set(outcomes.flatMap((one) => ('error' in one ? [one.error] : [])));
  const ms = quantiles(times);
  report('reads-under-kills', {
    kind,
    kills,
    asked: outcomes.length,
    answered: round(times.length / outcomes.length, 4),
    ms,
    goal_p95_ms: GOAL_MS,
    errors: [...errors].slice(0, 5),
  });
  return ms.p95 < GOAL_MS;
}

async function measure(lan: Lan, cluster: Cluster, folder: string): Promise<void> {
  const tokens = new Map<string, string>();
  for (const node of cluster.nodes) {
    const { token } = await node.json<{ token: string }>(['token', 'create', '--may', 'read']);
    tokens.set(node.peerId, token);
  }
  const all = [...tokens.values()];
  const without = (holders: readonly string[]): readonly string[] =>
    [...tokens].flatMap(([peerId, token]) => (holders.includes(peerId) ? [] : [token]));
  const count = Math.ceil((seconds * rate) / KINDS.length);
  const here = await writeAll(cluster, 'small', SMALL, () => all);
  const fetched = await writeAll(cluster, 'large', { count, size: LARGE_BYTES }, without);
  const reads = fetched.flatMap((page, n) => [here[n % here.length] ?? page, page]);
  const over = new AbortController();
  const killing = killInTurn(cluster, over.signal);
  const reading = readElsewhere(lan, { reads, everyMs: 1_000 / rate, folder });
  const outcomes = await reading.finally(() => over.abort());
  const kills = await killing;
  const good = KINDS.map((kind, at) =>
    print(
      kind,
      outcomes.filter((_, n) => n % KINDS.length === at),
      kills,
    ),
  );
  if (good.includes(false)) process.exitCode = 1;
}

const missing = lanMissing();
if (missing === undefined) {
  const lan = new Lan(HOSTS + 1);
  const folder = mkdtempSync(join(tmpdir(), 'bzzz-reads-'));
  const env = { BZZZ_REPLICATION: `${REPLICAS}`, BZZZ_HTTP_LISTEN: ':4750' };
  let cluster: Cluster | undefined;
  try {
    cluster = await Cluster.start(HOSTS, env, (i) => lan.place(i));
    await measure(lan, cluster, folder);
  } finally {
    await cluster?.stop();
    lan.remove();
    rmSync(folder, { recursive: true, force: true });
  }
} else report('reads-under-kills', { skipped: missing });
process.exit();
