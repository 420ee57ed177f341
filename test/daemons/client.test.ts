/** The client library against real daemons, some of which are killed while it runs. */
import { mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { beforeAll, expect, it, onTestFinished } from 'vitest';
import { type ConnectOptions, connect } from '../../src/client/node/connect.ts';
import { WriteFiles } from '../../src/client/node/write-files.ts';
import { keySuite } from '../client/key-suite.ts';
import { clientSuite, type Subject } from '../client/suite.ts';
import { type Cluster, projectRoot, run, type TestNode, until } from '../support/cluster.ts';
import { LossyProxy } from '../support/lossy-proxy.ts';
import { steps } from '../support/pages.ts';
import { sharedCluster } from '../support/shared-cluster.ts';

const KEY = 'connector';
let cluster: Cluster;
let first: TestNode;
let second: TestNode;

beforeAll(async () => {
  cluster = await sharedCluster();
  [first, second] = [cluster.node(1), cluster.node(2)];
  const holders = [first, second, cluster.node(3)].map(({ peerId }) => peerId);
  const terms = { name: KEY, suite: 'ed25519', threshold: 2, participants: holders };
  await first.post('/v1/keys', { ...terms, parties: 3 });
  await until('the other endpoint has the key', () => second.get(`/v1/keys/${KEY}`));
});

async function subject(
  task: string,
  options: ConnectOptions,
  end: () => Promise<void> = async () => undefined,
): Promise<Subject> {
  const outbox = mkdtempSync(join(tmpdir(), 'bzzz-outbox-'));
  return {
    // The machine may be busy with other tests.
    key: KEY,
    task,
    bzzz: connect({ outbox, timeoutMs: 60_000, ...options }),
    async end() {
      await end();
      rmSync(outbox, { recursive: true, force: true });
    },
  };
}

clientSuite('on the backend real', () => {
  return subject('real', { backend: 'real', endpoints: [first.socketPath] });
});

keySuite('on the backend real', () =>
  connect({ backend: 'real', endpoints: [first.socketPath], timeoutMs: 60_000 }),
);

clientSuite('on the backend hybrid, with two daemons', () => {
  return subject('hybrid', { backend: 'hybrid', endpoints: [first.socketPath, second.socketPath] });
});

clientSuite('on a network that loses connections', async () => {
  const dir = mkdtempSync(join(tmpdir(), 'bzzz-lossy-'));
  const endpoints = [first, second].map(({ name }) => join(dir, `${name}.sock`));
  const ways = [first, second].map(
    ({ socketPath }, i) => new LossyProxy(endpoints[i] ?? '', socketPath, i + 7),
  );
  for (const way of ways) await way.start();
  const options = { endpoints, retryAttempts: 20 };
  return subject('lossy', { backend: 'real', ...options }, async () => {
    expect(ways.reduce((sum, { cut }) => sum + cut, 0)).toBeGreaterThan(2);
    for (const way of ways) await way.stop();
    rmSync(dir, { recursive: true, force: true });
  });
});

it('writes that release 0.7 queued replace only versions from before that time', async () => {
  const outbox = mkdtempSync(join(tmpdir(), 'bzzz-outbox-'));
  onTestFinished(() => rmSync(outbox, { recursive: true, force: true }));
  const bzzz = connect({ outbox, endpoints: [first.socketPath], timeoutMs: 60_000 });
  onTestFinished(() => bzzz.close());
  const at = (name: string): string => `ucxl://shared:test@lab:old/${name}`;
  for (const name of ['same', 'changed', 'deleted', 'removed']) await bzzz.put(at(name), 'before');
  await bzzz.rm(at('deleted'));
  const time = new Date().toISOString();
  for (const name of ['changed', 'created']) await bzzz.put(at(name), 'after');

  const names = ['same', 'same', 'changed', 'created', 'deleted', 'new', 'removed'];
  const store = new WriteFiles(outbox);
  for (const [i, name] of names.entries()) {
    const action = name === 'removed' ? 'rm' : 'put';
    const header = { id: `${i}-0-0`, request: String(i).repeat(32), address: at(name), time };
    const hosts = [first.socketPath];
    await store.add({ ...header, action, hosts, size: 1, refused: null }, Buffer.from(String(i)));
  }
  const read = (name: string) =>
    bzzz.get(at(name)).then(
      (found) => found.text(),
      ({ code }) => code,
    );
  await bzzz.settled();
  const found = await Promise.all(names.slice(1).map(read));
  expect(found).toEqual(['1', 'after', 'after', '4', '5', 'GONE']);
  const dead = await bzzz.pending();
  expect(dead.map(({ refused }) => refused?.code)).toEqual(['CONFLICT', 'CONFLICT']);
  await bzzz.retry(dead[0]?.id ?? '');
  await bzzz.settled();
  expect(await read('changed')).toBe('2');
});

/** Restarts either daemon if an earlier test stopped it. */
async function startBoth(): Promise<void> {
  for (const node of [first, second]) {
    if (!node.running) node.spawn();
    await node.ready();
  }
}

it('all of 1,000 signatures succeed when one of two endpoints is killed', async () => {
  await startBoth();
  const { bzzz, end } = await subject('kill', {
    backend: 'real',
    endpoints: [first.socketPath, second.socketPath],
  });
  let done = 0;
  let killed: Promise<unknown> | undefined;
  const sign = async (worker: number): Promise<void> => {
    for (let i = 0; i < 100; i++) {
      await bzzz.sign(KEY, `killed ${worker} ${i}`);
      if (++done === 400) killed = first.kill('SIGKILL');
    }
  };
  await Promise.all(Array.from({ length: 10 }, (_, worker) => sign(worker)));
  await killed;
  expect(done).toBe(1_000);
  await bzzz.close();
  await end();
});

it('writes are queued while no daemon runs, and delivered in order when one returns', async () => {
  await startBoth();
  const endpoints = [first.socketPath, second.socketPath];
  const { bzzz, end } = await subject('gone', { backend: 'hybrid', endpoints });
  const page = 'ucxl://shared:test@lab:gone/page';
  await bzzz.put(page, 'text 0');
  await bzzz.get(page);
  await Promise.all([first.kill('SIGKILL'), second.kill('SIGKILL')]);
  const since = performance.now();
  expect(await bzzz.get(page)).toMatchObject({ stale: true });
  const fallbackMs = Math.round(performance.now() - since);
  for (let i = 1; i <= 50; i++) await bzzz.put(page, `text ${i}`);
  expect(await bzzz.pending()).toHaveLength(50);
  await startBoth();
  const back = performance.now();
  await until('it has noticed', () => bzzz.metrics().recovery_events === 1);
  const recoveryMs = Math.round(performance.now() - back);
  await bzzz.settled();
  const deliveredMs = Math.round(performance.now() - back);
  console.log(JSON.stringify({ test: 'without daemons', fallbackMs, recoveryMs, deliveredMs }));
  expect(await bzzz.get(page)).toMatchObject({ version: 51, stale: false });
  // The restarted endpoint may still lack some versions.
  const history = await until('a host has them all', async () => {
    const all = await bzzz.call('GET /v1/records/history', { query: { address: page } });
    return all.length === 51 && all;
  });
  expect(history.map(({ version, siblings }) => [version, siblings.length])).toEqual(
    Array.from({ length: 51 }, (_, i) => [i + 1, 0]),
  );
  expect(bzzz.metrics()).toMatchObject({ fallback_events: 1, recovery_events: 1 });
  await bzzz.close();
  await end();
});

it('the example programs in docs/reference/client-library.md work', async () => {
  await startBoth();
  const home = mkdtempSync(join(tmpdir(), 'bzzz-program-'));
  try {
    writeFileSync(join(home, 'package.json'), '{ "type": "module" }');
    const modules = join(home, 'node_modules');
    await run('mkdir', [modules]);
    symlinkSync(projectRoot, join(modules, 'bzzz'));
    writeFileSync(join(home, 'program.js'), steps('client:program', { release: KEY }));
    const env = { ...first.env, XDG_STATE_HOME: home, HOME: home };
    const ran = await run(process.execPath, [join(home, 'program.js')], { env, cwd: home });
    expect(ran.stderr.replaceAll(/.*ExperimentalWarning.*\n.*\n/g, '')).toBe('');
    expect(ran.stdout).toMatch(/^[0-9a-f]{128}\n# Notes\nput .*notes@lab:page\/a\.md\n/);
    expect(ran.code).toBe(0);
    const counter = `import { connect } from 'bzzz/client';
      const bzzz = connect();
      ${steps('coordinate:count-library', { builds: 'counter' })}
      await bzzz.close();`;
    writeFileSync(join(home, 'counter.js'), counter);
    const counts = [first, second, first].map((node) =>
      run(process.execPath, ['counter.js'], { env: { ...env, ...node.env }, cwd: home }),
    );
    for (const { code, stderr } of await Promise.all(counts)) expect(code, stderr).toBe(0);
    expect((await first.cli(['get', 'counter', '--consistent'])).stdout).toBe('3');
  } finally {
    rmSync(home, { recursive: true, force: true });
  }
});
