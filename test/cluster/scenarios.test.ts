/**
 * Every component on each of its backends, with and without a network, on three real daemons. The
 * tests observe the first daemon, and stop the other two to simulate a network failure.
 */
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { PutResponse } from '../../src/schemas/schemas.ts';
import {
  type BackendName,
  backendOf,
  COMPONENTS,
  type Component,
  FAST_FALLBACK,
  healthOf,
  metricsOf,
  put,
  reads,
  resolve,
  resolves,
  setBackend,
} from '../support/backends.ts';
import { Cluster, type TestNode, until } from '../support/cluster.ts';
import { steadyClock } from '../support/steady-clock.ts';

let cluster: Cluster;
let one: TestNode;
let others: readonly TestNode[];
let self: string;
beforeAll(async () => {
  cluster = await Cluster.start(3, FAST_FALLBACK);
  one = cluster.node(0);
  others = [cluster.node(1), cluster.node(2)];
  self = one.peerId;
});
afterAll(() => cluster?.stop());

const both = ['dht', 'discovery'] as const satisfies Component[];
const setBoth = (word: BackendName) => Promise.all(both.map((name) => setBackend(one, name, word)));
const partition = () => Promise.all(others.map((node) => node.kill('SIGSTOP')));
const heal = () => Promise.all(others.map((node) => node.kill('SIGCONT')));
/** Waits until the hybrid backend uses the network. Its first probe may run before peers are up. */
const onNetwork = (node: TestNode, name: Component) =>
  until(`${name} on the network`, async () => (await backendOf(node, name)).active === 'real');
const connected = async (node: TestNode): Promise<number> =>
  (await node.get<{ connected: boolean }[]>('/v1/peers')).filter((peer) => peer.connected).length;
const alone = () => until('nobody is connected', async () => (await connected(one)) === 0);
const backInMesh = async (): Promise<void> => {
  await heal();
  await cluster.meshed();
};

/** Restarts `one` with the given backend, which drops all its connections. */
async function restartOn(word: BackendName, setting = 'BZZZ_DISCOVERY_BACKEND'): Promise<void> {
  await one.kill('SIGKILL');
  await one.start({ [setting]: word });
  await cluster.meshed();
}

/** The guarantees that hold for every component on every backend. */
describe('a component serves requests, counts them and reports its health', () => {
  const NAMES = { local: 'mock', dht: 'real', hybrid: 'hybrid' } as const;
  /** Makes the component do work that `hybrid` routes to the network when it is available. */
  const use = async (component: Component, kept: PutResponse): Promise<void> => {
    if (component === 'resolver') expect(await resolves(one, kept.address)).toBe(true);
    // Discovery runs without being asked.
    else if (component !== 'discovery') await put(one);
  };
  const served = async (component: Component, arm: 'mock' | 'real'): Promise<number> =>
    (await metricsOf(one, component))[`${arm}_requests`];
  const works = async (component: Component, arm: 'mock' | 'real'): Promise<void> => {
    const before = await served(component, arm);
    await until(`${component} is served by ${arm}`, async () => {
      await use(component, kept);
      return (await served(component, arm)) > before;
    });
  };
  const hasHealth = (component: Component, backend: string, status: string) =>
    until(`${component} is ${status}`, async () => {
      const health = await healthOf(one, component);
      return health.backend === backend && health.status === status;
    });
  let kept: PutResponse;
  beforeAll(async () => {
    kept = await put(one);
  });

  describe.each(COMPONENTS)('%s', (component) => {
    it.each(['local', 'dht', 'hybrid'] as const)('on %s', async (word) => {
      const before = await backendOf(one, component);
      const set = await setBackend(one, component, word);
      expect(set).toMatchObject({ component, backend: NAMES[word], isolated: false });
      await hasHealth(component, NAMES[word], 'healthy');
      // The resolver does not use the network for a record that is on the local disk.
      const isHere = word === 'local' || (word === 'hybrid' && component === 'resolver');
      await works(component, isHere ? 'mock' : 'real');
      if (set.generation === before.generation) return;
      const back = await one.post('/v1/backends/rollback', { component });
      expect(back).toMatchObject({ backend: before.backend });
    });
  });

  describe('during a network failure', () => {
    beforeAll(async () => {
      for (const component of COMPONENTS) await onNetwork(one, component);
      await partition();
    });

    it.each(COMPONENTS)('%s on hybrid', async (component) => {
      await until('fallen back', async () => {
        await use(component, kept);
        return (await backendOf(one, component)).active === 'mock';
      });
      await works(component, 'mock');
      await hasHealth(component, 'hybrid', 'degraded');
      expect((await metricsOf(one, component)).fallback_events).toBeGreaterThan(0);
    });

    it('all components return to the network afterwards', async () => {
      await backInMesh();
      for (const component of COMPONENTS) {
        await hasHealth(component, 'hybrid', 'healthy');
        expect((await metricsOf(one, component)).recovery_events).toBeGreaterThan(0);
      }
    });
  });
});

describe('version sync and resolution', () => {
  const at = (name: string): string => `ucxl://shared:test@lab:backends/${name}`;
  const write = (node: TestNode, address: string, more = {}): Promise<PutResponse> =>
    node.post('/v1/records/put', { address, bytes: address, encoding: 'utf8', ...more });

  it('local: no versions are exchanged, and both sides catch up promptly after switching back', async () => {
    await setBackend(one, 'sync', 'local');
    expect(await write(one, at('here'))).toMatchObject({ ack: 'local', holders: [self] });
    await write(cluster.node(1), at('there'));
    // The only voter exchanges no versions, so the others have no quorum for a read.
    const query = new URLSearchParams({ address: at('here'), stale: 'true' });
    await expect(cluster.node(1).get(`/v1/records/resolve?${query}`)).rejects.toMatchObject({
      code: 'NOT_FOUND',
    });
    await expect(resolve(one, at('there'))).rejects.toMatchObject({
      code: 'NOT_FOUND',
      why: expect.stringContaining('BZZZ_SYNC_BACKEND'),
    });
    const started = steadyClock.now();
    await one.post('/v1/backends/rollback', { component: 'sync' });
    await until('all have all', async () => {
      const found = cluster.nodes.flatMap((node) =>
        ['here', 'there'].map((name) => resolves(node, at(name))),
      );
      return (await Promise.all(found)).every(Boolean);
    });
    // Must be faster than the periodic sync, which runs every minute.
    expect(steadyClock.now() - started).toBeLessThan(20_000);
  });

  it('resolver, local: a record that is not on this disk is not found, and the error says why', async () => {
    await setBackend(one, 'resolver', 'local');
    const { address } = await put(cluster.node(1));
    const other = address.replace(/(?<=bafkrei).{8}/, 'aaaaaaaa');
    await expect(resolve(one, other)).rejects.toMatchObject({
      code: 'NOT_FOUND',
      why: expect.stringContaining('BZZZ_RESOLVER_BACKEND'),
    });
    await setBackend(one, 'resolver', 'hybrid');
  });

  it('dht, partitioned: reads and writes fail, except with --ack local', async () => {
    await write(one, at('kept'));
    await setBackend(one, 'sync', 'dht');
    await setBackend(one, 'resolver', 'dht');
    expect(await resolve(one, at('kept'))).toMatchObject({ version: 1 });
    await partition();
    await alone();
    const { address } = await write(one, at('cut-off'), { ack: 'local' });
    expect(address).toContain('cut-off');
    await expect(write(one, at('refused'))).rejects.toMatchObject({ code: 'NO_QUORUM', exit: 5 });
    await expect(resolve(one, at('kept'))).rejects.toMatchObject({ code: 'NO_QUORUM' });
    expect(await healthOf(one, 'sync')).toMatchObject({ backend: 'real', status: 'failed' });
    for (const name of ['sync', 'resolver'] as const) await setBackend(one, name, 'hybrid');
    await expect(resolve(one, at('kept'))).rejects.toMatchObject({ code: 'NO_QUORUM' });
    await backInMesh();
    expect(await resolves(one, at('kept'))).toBe(true);
    expect(await resolves(one, at('refused'))).toBe(false);
  });
});

describe('record store, network up', () => {
  it('local: a write is stored only on this disk', async () => {
    // After a switch, the network would stay in use until the running calls have finished.
    await restartOn('local', 'BZZZ_DHT_BACKEND');
    const before = await metricsOf(one, 'dht');
    const done = await put(one);
    expect(done).toMatchObject({ ack: 'local', holders: [self], pending: 0 });
    expect(await resolve(one, done.address)).toMatchObject({ holders: [self] });
    expect(await resolves(cluster.node(1), done.address)).toBe(false);
    await expect(put(one, 'quorum')).rejects.toMatchObject({ code: 'NO_QUORUM' });
    const after = await metricsOf(one, 'dht');
    expect(after.mock_requests).toBeGreaterThan(before.mock_requests);
    expect(after.real_requests).toBe(0);
    expect(await healthOf(one, 'dht')).toMatchObject({ backend: 'mock' });
  });

  it('real: a write can be read from the other hosts', async () => {
    await setBackend(one, 'dht', 'dht');
    const before = await metricsOf(one, 'dht');
    const done = await put(one, 'quorum');
    expect(done.ack).toBe('quorum');
    expect(done.holders.length).toBeGreaterThan(1);
    expect(await resolves(cluster.node(2), done.address)).toBe(true);
    const after = await metricsOf(one, 'dht');
    expect(after.real_requests).toBeGreaterThan(before.real_requests);
    expect(await healthOf(one, 'dht')).toMatchObject({ backend: 'real' });
  });

  it('hybrid: behaves like real while the network responds', async () => {
    await setBackend(one, 'dht', 'hybrid');
    await onNetwork(one, 'dht');
    const done = await put(one, 'quorum');
    expect(done.ack).toBe('quorum');
    expect(await resolves(cluster.node(2), done.address)).toBe(true);
    await until('healthy', async () => {
      const { backend, status } = await healthOf(one, 'dht');
      return backend === 'hybrid' && status === 'healthy';
    });
    expect(await backendOf(one, 'dht')).toMatchObject({ backend: 'hybrid', active: 'real' });
  });

  it('mixed: hosts on different backends read all records that reached the network', async () => {
    const [two, three] = [cluster.node(1), cluster.node(2)];
    await onNetwork(one, 'dht');
    await setBackend(two, 'dht', 'local');
    await setBackend(three, 'dht', 'dht');
    const [fromHybrid, fromReal, fromLocal] = [await put(one), await put(three), await put(two)];
    // With three members, each has a replica, so a host on local can also serve and read it.
    expect([fromHybrid.ack, fromReal.ack, fromLocal.ack]).toEqual(['quorum', 'quorum', 'local']);
    for (const node of cluster.nodes) await reads(node, [fromHybrid, fromReal]);
    expect(await resolves(one, fromLocal.address)).toBe(false);
    await Promise.all([two, three].map((node) => setBackend(node, 'dht', 'hybrid')));
    await reads(one, [fromLocal]);
  });
});

describe('discovery, network up', () => {
  it('local: finds all members by their saved addresses', async () => {
    await restartOn('local');
    expect(await healthOf(one, 'discovery')).toMatchObject({ backend: 'mock' });
    await until('healthy', async () => (await healthOf(one, 'discovery')).status === 'healthy');
    await until('a sweep', async () => (await metricsOf(one, 'discovery')).mock_requests > 0);
    expect((await metricsOf(one, 'discovery')).real_requests).toBe(0);
  });

  it('real: finds all members through announcements, the DHT and inbound connections', async () => {
    await restartOn('dht');
    await until('a sweep', async () => (await metricsOf(one, 'discovery')).real_requests > 0);
    await expect
      .poll(() => healthOf(one, 'discovery'), { timeout: 60_000 })
      .toMatchObject({ backend: 'real', status: 'healthy' });
    expect((await metricsOf(one, 'discovery')).mock_requests).toBe(0);
  });

  it('hybrid: finds all members by either method, and can be selected at run time', async () => {
    expect(await setBackend(one, 'discovery', 'hybrid')).toMatchObject({ backend: 'hybrid' });
    await onNetwork(one, 'discovery');
    await cluster.meshed();
    await until('healthy', async () => {
      const { backend, status } = await healthOf(one, 'discovery');
      return backend === 'hybrid' && status === 'healthy';
    });
  });
});

describe('local backend, partitioned from all other hosts', () => {
  let errors: number;
  beforeAll(async () => {
    await setBoth('local');
    await setBackend(one, 'sync', 'local');
    errors = (await healthOf(one, 'discovery')).error_count;
    await partition();
  });

  it('record store: is unaffected', async () => {
    const took: number[] = [];
    for (let i = 0; i < 3; i++) {
      const started = steadyClock.now();
      const done = await put(one);
      expect(done.ack).toBe('local');
      expect(await resolves(one, done.address)).toBe(true);
      took.push(steadyClock.now() - started);
    }
    // Load may delay one write, but a wait for other hosts would delay them all.
    expect(Math.min(...took)).toBeLessThan(2_000);
    await until('healthy', async () => (await healthOf(one, 'dht')).status === 'healthy');
  });

  it('discovery: reports missing members, and reconnects as soon as they return', async () => {
    await alone();
    expect(await healthOf(one, 'discovery')).toMatchObject({
      backend: 'mock',
      status: 'degraded',
      error_count: errors,
      reason: 'not connected to 2 of 2 other hosts',
    });
    await setBackend(one, 'sync', 'hybrid');
    await backInMesh();
  });
});

describe('real backend, partitioned from all other hosts', () => {
  let atFirst: PutResponse;
  beforeAll(async () => {
    await setBoth('dht');
    await partition();
  });

  it('record store: keeps writes, and never reports more replicas than it reached', async () => {
    atFirst = await put(one);
    expect(atFirst).toMatchObject({ ack: 'local', holders: [self] });
    expect(atFirst.pending).toBeGreaterThan(0);
    await expect(put(one, 'quorum')).rejects.toMatchObject({ code: 'NO_QUORUM' });
    expect(await resolves(one, atFirst.address)).toBe(true);
    await until('degraded', async () => (await healthOf(one, 'dht')).status === 'degraded');
    // The quorum write failed either before or after the peers were marked as down.
    const { error_rate_mock, error_rate_real } = await metricsOf(one, 'sync');
    expect(error_rate_mock + error_rate_real).toBeGreaterThan(0);
  });

  it('discovery: reports failure, and recovers when the other hosts return', async () => {
    await alone();
    await until('failed', async () => (await healthOf(one, 'discovery')).status === 'failed');
    expect((await backendOf(one, 'discovery')).active).toBe('real');
    await backInMesh();
    await until('healthy', async () => (await healthOf(one, 'discovery')).status === 'healthy');
    for (const node of others) await reads(node, [atFirst]);
  });
});

describe('hybrid backend, partitioned from all other hosts', () => {
  const during: PutResponse[] = [];
  let falls: number;
  beforeAll(async () => {
    await setBoth('hybrid');
    await onNetwork(one, 'dht');
    falls = (await metricsOf(one, 'dht')).fallback_events;
    await partition();
  });

  it('fallback: the record store responds from disk without delay', async () => {
    await until('fallen back', async () => {
      during.push(await put(one));
      return (await backendOf(one, 'dht')).active === 'mock';
    });
    const took: number[] = [];
    for (let i = 0; i < 5; i++) {
      const started = steadyClock.now();
      const after = await put(one);
      took.push(steadyClock.now() - started);
      during.push(after);
      expect(after).toMatchObject({ ack: 'local', holders: [self] });
    }
    // Without fallback every write would wait a second. Load may delay one or two as much.
    expect(Math.min(...took)).toBeLessThan(1_000);
    await expect(put(one, 'quorum')).rejects.toMatchObject({ code: 'NO_QUORUM' });
    expect(await healthOf(one, 'dht')).toMatchObject({ backend: 'hybrid', status: 'degraded' });
    expect((await metricsOf(one, 'dht')).fallback_events).toBe(falls + 1);
  });

  it('partition: both sides keep their writes, and discovery also falls back', async () => {
    await alone();
    await until('fallen back', async () => (await backendOf(one, 'discovery')).active === 'mock');
    const { status, reason } = await healthOf(one, 'discovery');
    expect([status, reason]).toEqual(['degraded', expect.stringContaining('cannot find 2 hosts')]);
    for (const { address } of during) expect(await resolves(one, address)).toBe(true);
  });

  it('recovery: calls use the network again, and all writes are replicated', async () => {
    await heal();
    const healed = steadyClock.now();
    for (const name of both) await onNetwork(one, name);
    const backMs = Math.round(steadyClock.now() - healed);
    console.log(JSON.stringify({ test: 'recovery', back_ms: backMs }));
    expect(backMs).toBeLessThan(15_000);
    for (const name of both)
      expect((await metricsOf(one, name)).recovery_events).toBeGreaterThan(0);
    await cluster.meshed();
    for (const node of others) await reads(node, during);
    expect((await put(one, 'quorum')).ack).toBe('quorum');
    const kinds = (await one.cli(['events', '--json'])).stdout;
    for (const kind of ['backend.switched', 'backend.fallback', 'backend.recovery']) {
      expect(kinds).toContain(`"kind":"${kind}"`);
    }
  });
});

describe('A7: switching backends loses no acknowledged write', () => {
  it('writes made on local are replicated soon after the switch', async () => {
    await setBackend(one, 'dht', 'local');
    const kept = await Promise.all(Array.from({ length: 5 }, () => put(one)));
    expect(kept.map(({ ack }) => ack)).toEqual(Array(5).fill('local'));
    for (const { address } of kept) expect(await resolves(one, address)).toBe(true);
    await setBackend(one, 'dht', 'dht');
    // The repair pass at startup is long over, and the next periodic one is an hour away.
    for (const node of others) await reads(node, kept);
  });
});

describe('load', () => {
  it('100 switches of the record store while 8 clients write and read: no call fails', async () => {
    const words = ['local', 'dht', 'hybrid'] as const;
    const written: PutResponse[] = [];
    let done = false;
    const client = async (): Promise<void> => {
      while (!done) {
        const kept = await put(one);
        written.push(kept);
        expect(await resolves(one, kept.address)).toBe(true);
      }
    };
    const clients = Promise.all(Array.from({ length: 8 }, client));
    const started = steadyClock.now();
    for (let n = 0; n < 100; n++) {
      if (n % 10 === 9) await one.post('/v1/backends/rollback');
      else await setBackend(one, 'dht', words[n % 3] ?? 'hybrid');
    }
    const ms = Math.round(steadyClock.now() - started);
    done = true;
    await clients;
    await setBackend(one, 'dht', 'hybrid');
    const byAck = Object.groupBy(written, ({ ack }) => ack);
    const acks = Object.entries(byAck).map(([ack, all]) => [ack, all?.length ?? 0]);
    console.log(JSON.stringify({ test: 'switches', ms, calls: 2 * written.length, acks }));
    expect(written.length).toBeGreaterThan(20);
    await reads(cluster.node(1), written);
  });
});
