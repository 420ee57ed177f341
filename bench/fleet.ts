/**
 * Checks that costs follow the live data, not the number of writes. Five heartbeats with a TTL and a
 * counter that keeps 10 versions are written 20,000 and then 200,000 times in total
 * (`--writes 20000,200000`), while one of three hosts is down. At each size, it measures disk, memory,
 * a listing, a snapshot, the catch-up of that host, and a join. It then does the same with etcd, which
 * compacts every 10 seconds (`--only bzzz,etcd`).
 * Exits with 1 if a cost of bzzz is over 1.5 times as high at the last size as at the first.
 *
 *   --heartbeat-percent N  The heartbeats' share of the writes, which cost more (default: 10)
 *   --rest-seconds N       Wait before measuring, until dropped versions are deleted (default: 80)
 */
import { randomUUID } from 'node:crypto';
import { globSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { loadavg } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { assert, errorText } from '../src/base/errors.ts';
import { addressOfPath } from '../src/ucxl/file-paths.ts';
import { Cluster, type TestNode, until } from '../test/support/cluster.ts';
import { protect } from '../test/support/recovery.ts';
import { cpuOf, type Processes, residentMb } from './cpu.ts';
import { ETCD_DEFAULTS, EtcdCluster, etcdVersion } from './etcd.ts';
import { bodyOf } from './http.ts';
import { someOf, wholeNumberReader } from './options.ts';
import { mean, report, round, timed } from './stats.ts';
import { versionsOn } from './version-count.ts';

const { values } = parseArgs({
  options: {
    writes: { type: 'string', default: '20000,200000' },
    only: { type: 'string' },
    'heartbeat-percent': { type: 'string', default: '10' },
    'rest-seconds': { type: 'string', default: '80' },
  },
});
const whole = wholeNumberReader(values);
const sizes = values.writes
  .split(',')
  .map((writes) => wholeNumberReader({ writes })('writes', 100));
const systems = someOf('only', values.only, ['bzzz', 'etcd']);
const heartbeatShare = Math.min(whole('heartbeat-percent', 1), 90) / 100;
const restMs = whole('rest-seconds', 0) * 1_000;

const TARGET_RATIO = 1.5;
const HEARTBEATS = 5;
const COUNTER_CLIENTS = 32;
/** The counter changes its host after this many writes. */
const TURN = 5_000;
const KEEP = 10;
/** Long enough for the heartbeats to outlive the measurements, during which nothing is written. */
const TTL_MS = 3_600_000;
const LISTINGS = 500;
const SNAPSHOTS = 3;
const MAX_ATTEMPTS = 300;
const ETCD_COMPACTION_S = 10;

/** Three members, of which the last is down during the writes. */
interface Store extends AsyncDisposable {
  /** The members that are running. */
  processes(): Processes;
  readonly dataDir: string;
  /** The time that the store needs to delete old versions. */
  readonly restMs: number;
  leave(): Promise<unknown>;
  /** Write through one of the first two members. */
  beat(worker: number, value: string): Promise<unknown>;
  count(member: number, value: string): Promise<unknown>;
  /** A consistent listing with values. @returns the number of entries. */
  list(): Promise<number>;
  snapshot(file: string): Promise<unknown>;
  /** Starts the last member, and waits until it has the live data. */
  catchUp(): Promise<unknown>;
  /** Starts a new member, and waits for the same. @returns a function that removes it. */
  join(): Promise<() => Promise<unknown>>;
  /** Further figures, which have no target. */
  details(): Promise<object>;
}

async function startBzzz(): Promise<Store> {
  const cluster = await Cluster.start(3);
  const { founder } = cluster;
  const last = cluster.node(2);
  await protect(cluster);

  async function put(member: number, path: string, bytes: string, options: object) {
    const json = { address: addressOfPath(`fleet/${path}`), bytes, encoding: 'utf8', ...options };
    await bodyOf(cluster.node(member), '/v1/records/put', json);
  }
  async function entriesOn(node: TestNode, stale: boolean): Promise<string[]> {
    type Page = { response: { data: { found: { pin: string }[] } } };
    const query = new URLSearchParams({
      address: `${addressOfPath('fleet')}/**`,
      values: 'true',
      stale: `${stale}`,
    });
    const { response } = await bodyOf<Page>(node, `/v1/records/discover?${query}`);
    return response.data.found.map(({ pin }) => pin);
  }
  async function untilCurrent(node: TestNode): Promise<void> {
    const expected = `${await entriesOn(founder, true)}`;
    await until(`${node.name} has the live data`, async () => {
      const { learner } = await node.get<{ learner?: object }>('/v1/status');
      if (learner !== undefined || `${await entriesOn(node, true)}` !== expected) return false;
      return (await versionsOn(node)) === (await versionsOn(founder));
    });
  }
  return {
    processes: () => cluster.nodes.filter(({ running }) => running),
    dataDir: join(founder.dataDir, 'db'),
    restMs,
    leave: () => last.kill('SIGTERM'),
    beat: (worker, value) => put(worker % 2, `workers/${worker}`, value, { ttlMs: TTL_MS }),
    count: (member, value) => put(member, 'counter', value, { keep: KEEP }),
    list: async () => (await entriesOn(founder, false)).length,
    snapshot: (file) => founder.json(['snapshot', 'save', file]),
    async catchUp() {
      await last.start();
      await untilCurrent(last);
    },
    async join() {
      const node = await cluster.add();
      await untilCurrent(node);
      return async () => {
        await node.post('/v1/leave');
        await node.kill();
      };
    },
    details: async () => ({ stored_versions: await versionsOn(founder) }),
    [Symbol.asyncDispose]: () => cluster.stop(),
  };
}

async function startEtcd(): Promise<Store> {
  const cluster = new EtcdCluster(ETCD_DEFAULTS, {
    'auto-compaction-mode': 'periodic',
    'auto-compaction-retention': `${ETCD_COMPACTION_S}s`,
  });
  await cluster.start();
  const [first, last] = [cluster.node(0), cluster.node(2)];
  const base64 = (text: string): string => Buffer.from(text).toString('base64');
  const { ID: lease } = await first.post<{ ID: string }>('/v3/lease/grant', {
    TTL: TTL_MS / 1_000,
  });
  async function put(member: number, path: string, value: string, options = {}) {
    const json = { key: base64(`fleet/${path}`), value: base64(value), ...options };
    await cluster.node(member).post('/v3/kv/put', json);
  }
  async function listOn(node = first): Promise<number> {
    const range = { key: base64('fleet/'), range_end: base64('fleet0') };
    return (await node.post<{ kvs?: object[] }>('/v3/kv/range', range)).kvs?.length ?? 0;
  }
  // A member answers a linearizable read only once it has applied the whole log.
  const untilCurrent = (node: typeof first) => until('etcd serves', () => listOn(node));
  return {
    processes: () => cluster.nodes.filter(({ running }) => running),
    dataDir: first.dataDir,
    restMs: Math.min(restMs, 2.2 * ETCD_COMPACTION_S * 1_000),
    async leave() {
      await last.signal('SIGTERM');
      await untilCurrent(first);
    },
    beat: (worker, value) => put(worker % 2, `workers/${worker}`, value, { lease }),
    count: (member, value) => put(member, 'counter', value),
    list: listOn,
    async snapshot(file) {
      const url = `http://127.0.0.1:${first.clientPort}/v3/maintenance/snapshot`;
      const lines = (await (await fetch(url, { method: 'POST', body: '{}' })).text()).trim();
      const parts = lines.split('\n').map((line) => JSON.parse(line).result.blob);
      writeFileSync(file, Buffer.concat(parts.map((part) => Buffer.from(part, 'base64'))));
    },
    catchUp() {
      cluster.restart(last);
      return untilCurrent(last);
    },
    async join() {
      const { node, remove } = await cluster.add();
      await untilCurrent(node);
      return remove;
    },
    async details() {
      const { dbSize } = await first.post<{ dbSize: string }>('/v3/maintenance/status', {});
      return { database_mb: round(Number(dbSize) / 1e6) };
    },
    [Symbol.asyncDispose]: () => cluster.stop(),
  };
}

/** Writes as fast as the store allows. Each heartbeat has one client. */
async function write(store: Store, count: number): Promise<object> {
  const beats = Math.ceil((count * heartbeatShare) / HEARTBEATS);
  const heartbeats = beats * HEARTBEATS;
  const retries: Record<string, number> = {};
  let written = 0;
  async function put(request: (value: string) => Promise<unknown>): Promise<void> {
    const value = JSON.stringify({ nonce: randomUUID(), state: 'alive' });
    for (let attempt = 1; ; attempt++, await sleep(100)) {
      try {
        await request(value);
        written++;
        return;
      } catch (thrown) {
        if (attempt === MAX_ATTEMPTS) throw thrown;
        const code = /"code":"?([^",]+)/.exec(errorText(thrown))?.[1] ?? 'no response';
        if (retries[code] === undefined) console.error(`retrying after ${errorText(thrown)}`);
        retries[code] = (retries[code] ?? 0) + 1;
      }
    }
  }
  async function heartbeat(worker: number): Promise<void> {
    for (let i = 0; i < beats; i++) await put((value) => store.beat(worker, value));
  }
  let counter = 0;
  async function increment(): Promise<void> {
    while (counter < count - heartbeats) {
      const member = Math.floor(counter++ / TURN) % 2;
      await put((value) => store.count(member, value));
    }
  }
  const progress = setInterval(() => console.error(`${written} of ${count} writes`), 60_000);
  const cpu = cpuOf(store.processes());
  const ms = await timed(async () => {
    await Promise.all([
      ...Array.from({ length: HEARTBEATS }, (_, worker) => heartbeat(worker)),
      ...Array.from({ length: COUNTER_CLIENTS }, increment),
    ]);
  }).finally(() => clearInterval(progress));
  const cpu_ms_each = round((cpuOf(store.processes()) - cpu) / count);
  return { heartbeats, counter, per_second: round((1_000 * count) / ms, 0), cpu_ms_each, retries };
}

/** The ballast of bzzz is a file that only reserves space. */
const megabytesIn = (dir: string): number =>
  globSync('**', { cwd: dir, exclude: ['ballast*'] })
    .map((name) => statSync(join(dir, name), { throwIfNoEntry: false }))
    .reduce((sum, stats) => sum + (stats?.isFile() ? stats.size : 0), 0) / 1e6;

type Costs = Record<string, number>;

async function measure(store: Store, file: string): Promise<Costs> {
  const costs: Costs = {
    disk_mb: megabytesIn(store.dataDir),
    resident_mb: mean(store.processes().map(residentMb)),
  };
  async function cost<T>(name: string, times: number, work: () => Promise<T>): Promise<T> {
    const [begin, cpu] = [performance.now(), cpuOf(store.processes())];
    let result = await work();
    for (let i = 1; i < times; i++) result = await work();
    costs[`${name}_ms`] = (performance.now() - begin) / times;
    costs[`${name}_cpu_ms`] = (cpuOf(store.processes()) - cpu) / times;
    return result;
  }
  const entries = await cost('listing', LISTINGS, () => store.list());
  assert(entries === HEARTBEATS + 1, `the listing has the live entries, not ${entries}`);
  await cost('catch_up', 1, () => store.catchUp());
  // The new process must not still be starting up during the next measurement.
  await sleep(6_000);
  await cost('snapshot', SNAPSHOTS, () => {
    rmSync(file, { force: true });
    return store.snapshot(file);
  });
  costs.snapshot_kb = statSync(file).size / 1_000;
  const remove = await cost('join', 1, () => store.join());
  await remove();
  return Object.fromEntries(Object.entries(costs).map(([name, value]) => [name, round(value)]));
}

// Exiting kills the daemons.
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => process.exit(130));
let met = true;
for (const system of systems) {
  if (system === 'etcd' && etcdVersion() === undefined) {
    console.error('etcd is not installed, so it is left out');
    continue;
  }
  await using store = await (system === 'bzzz' ? startBzzz() : startEtcd());
  const rows: Costs[] = [];
  for (const [i, writes] of sizes.entries()) {
    await store.leave();
    report('fleet-writes', {
      system,
      writes,
      ...(await write(store, writes - (sizes[i - 1] ?? 0))),
    });
    await sleep(store.restMs);
    const details = await store.details();
    rows.push(await measure(store, join(store.dataDir, `../${writes}.snapshot`)));
    report('fleet', {
      system,
      writes,
      ...rows.at(-1),
      ...details,
      load: round(loadavg()[0] ?? 0, 1),
    });
  }
  const ratios = Object.entries(rows.at(-1) ?? {}).map(
    ([name, value]) => [name, round(value / (rows[0]?.[name] ?? Number.NaN))] as const,
  );
  const over = ratios.filter(([, ratio]) => ratio > TARGET_RATIO).map(([name]) => name);
  report('fleet-growth', { system, ratio: Object.fromEntries(ratios), target: TARGET_RATIO, over });
  if (system === 'bzzz') met = over.length === 0;
}
process.exit(met ? 0 : 1);
