/**
 * The latency of expiring values, locks, counters and listings on three hosts, through the HTTP API,
 * the library and the command. etcd does the same through its HTTP gateway, and the contestants take
 * turns. Each row has the median in ms, and its ratio to etcd's.
 *
 *   --turns N    Measurements of each operation (default: 60). The command and listings get fewer.
 *   --files A,B  The sizes of the listed directories (default: 10,10000)
 */
import { randomBytes, randomUUID } from 'node:crypto';
import { parseArgs } from 'node:util';
import { assert } from '../src/base/errors.ts';
import { connect } from '../src/client/node/connect.ts';
import { addressOfPath } from '../src/ucxl/file-paths.ts';
import { bzzzPath } from '../test/support/cluster.ts';
import { ETCD_DEFAULTS, EtcdCluster } from './etcd.ts';
import { bodyOf } from './http.ts';
import { HttpCluster } from './http-cluster.ts';
import { interleave } from './interleave.ts';
import { wholeNumberReader } from './options.ts';
import { quantiles, report, round, timed } from './stats.ts';

const { values } = parseArgs({
  options: {
    turns: { type: 'string', default: '60' },
    files: { type: 'string', default: '10,10000' },
  },
});
const turns = wholeNumberReader(values)('turns', 6);
const sizes = values.files.split(',').map((files) => wholeNumberReader({ files })('files', 1));

const WAYS = ['etcd', 'http', 'library', 'command'] as const;
type Ways = Partial<Record<(typeof WAYS)[number], () => Promise<unknown>>>;
/** A command runs in one of this many turns. */
const COMMAND_EVERY = 6;
const TTL_MS = 60_000;

// Exiting kills the daemons.
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => process.exit(130));
await using bzzz = await HttpCluster.start('bzzz', bzzzPath, []);
await bzzz.restart();
const { api } = bzzz;
assert('port' in api && api.token !== undefined, 'the host has an HTTP listener');
await using cleanup = new AsyncDisposableStack();
const library = connect({ tokens: [api.token], endpoints: [`http://${api.host}:${api.port}`] });
cleanup.defer(() => library.close());
const etcdCluster = new EtcdCluster(ETCD_DEFAULTS);
cleanup.defer(() => etcdCluster.stop());
await etcdCluster.start();
const etcd = etcdCluster.node(0);
const { ID: lease } = await etcd.post<{ ID: string }>('/v3/lease/grant', { TTL: 3_600 });

const base64 = (text: string): string => Buffer.from(text).toString('base64');
const text = (bytes: number): string => randomBytes(bytes / 2).toString('hex');

async function command(args: readonly string[], input?: string): Promise<void> {
  const { code, stderr } = await bzzz.cluster.founder.cli(args, input);
  assert(code === 0, `bzzz ${args[0]} succeeds: ${stderr}`);
}

async function measure(operation: string, count: number, ways: Ways): Promise<void> {
  const names = WAYS.filter((name) => name in ways);
  const samples = await interleave(names, count, async (name, turn) =>
    name === 'command' && turn % COMMAND_EVERY !== 0
      ? []
      : [await timed(async () => void (await ways[name]?.()))],
  );
  const median = (name: (typeof WAYS)[number]): number => quantiles(samples.get(name) ?? []).p50;
  const row = names.map((name) => [
    name,
    { ms: median(name), ratio: round(median(name) / median('etcd'), 1) },
  ]);
  report('coordination', { operation, ...Object.fromEntries(row) });
}

const PUTS = {
  put: { json: {}, options: {}, flags: [] },
  keep: { json: { keep: 10 }, options: { keep: 10 }, flags: ['--keep', '10'] },
  ttl: { json: { ttlMs: TTL_MS }, options: { ttl: TTL_MS }, flags: ['--ttl', `${TTL_MS}ms`] },
} as const;
for (const bytes of [100, 30_000]) {
  for (const [kind, { json, options, flags }] of Object.entries(PUTS)) {
    const path = `${kind}/${bytes}`;
    const fields = { address: addressOfPath(path), encoding: 'utf8', ...json };
    const key = { key: base64(path), ...(kind === 'ttl' && { lease }) };
    await measure(`${kind}, ${bytes} bytes`, turns, {
      etcd: () => etcd.post('/v3/kv/put', { ...key, value: base64(text(bytes)) }),
      http: () => bodyOf(api, '/v1/records/put', { ...fields, bytes: text(bytes) }),
      library: () => library.put(path, text(bytes), options),
      command: () => command(['put', path, '-', ...flags], text(bytes)),
    });
  }
}

await measure('lock and release', turns, {
  async etcd() {
    const { key } = await etcd.post<{ key: string }>('/v3/lock/lock', { name: base64('l'), lease });
    await etcd.post('/v3/lock/unlock', { key });
  },
  async http() {
    const lock = { address: addressOfPath('lock'), owner: randomUUID() };
    const request = { ...lock, ttlMs: TTL_MS };
    const { token } = await bodyOf<{ token: number }>(api, '/v1/locks/acquire', request);
    await bodyOf(api, '/v1/locks/release', { ...lock, token });
  },
  library: async () => (await library.lock('lock')).release(),
  command: () => command(['lock', 'lock', '--', 'true']),
});

await measure('increment', turns, {
  async etcd() {
    const key = base64('counter');
    const { kvs } = await etcd.post<{ kvs?: { version: string }[] }>('/v3/kv/range', { key });
    const version = kvs?.[0]?.version ?? '0';
    await etcd.post('/v3/kv/txn', {
      compare: [{ key, target: 'VERSION', version }],
      success: [{ requestPut: { key, value: base64(version) } }],
    });
  },
  library: () => library.update('counter', (old) => `${Number(old?.text() ?? 0) + 1}`),
});

for (const files of sizes) {
  const directory = `list/${files}`;
  let next = 0;
  async function fill(): Promise<void> {
    while (next < files) {
      const [path, value] = [`${directory}/${next++}`, text(100)];
      await library.put(path, value, { timeoutMs: 60_000 });
      await etcd.post('/v3/kv/put', { key: base64(path), value: base64(value) });
    }
  }
  await Promise.all(Array.from({ length: 32 }, fill));
  await measure(`list ${files} values`, files > 1_000 ? turns / 6 : turns, {
    etcd: () =>
      etcd.post('/v3/kv/range', {
        key: base64(`${directory}/`),
        range_end: base64(`${directory}0`),
      }),
    async http() {
      type Page = { response: { data: { next: string | null } } };
      const address = `${addressOfPath(directory)}/**`;
      const query = new URLSearchParams({ address, values: 'true' });
      for (;;) {
        const { next } = (await bodyOf<Page>(api, `/v1/records/discover?${query}`)).response.data;
        if (next === null) return;
        query.set('after', next);
      }
    },
    library: async () =>
      assert((await library.list(directory)).files.length === files, 'all files are listed'),
    command: () => command(['ls', directory, '--values']),
  });
}
