/**
 * The switched record store: routing of calls to backends, metrics, and notifications about network
 * use.
 */
import { describe, expect, it } from 'vitest';
import { BackendMeter, RequestCounts } from '../../src/base/backend-meter.ts';
import type { PeerId } from '../../src/base/brands.ts';
import { BzzzError } from '../../src/base/errors.ts';
import { type Backend, backendFor, Switch } from '../../src/base/switch.ts';
import { SwitchedStore } from '../../src/dht/backends/switched-store.ts';
import type { HealthStatus } from '../../src/dht/health.ts';
import type { Found, PutOutcome, RecordStore } from '../../src/dht/store.ts';
import { testClock } from '../support/world.ts';

const SELF = 'self' as PeerId;

/** A fake backend on a shared disk. After `hold`, calls block until they are released. */
class FakeBackend implements RecordStore {
  readonly asked: string[] = [];
  failWith: BzzzError | undefined;
  closed = false;
  gate: Promise<void> = Promise.resolve();
  readonly #disk: Map<string, Uint8Array>;
  readonly #word: Backend;

  constructor(statement: Backend, disk: Map<string, Uint8Array>) {
    this.#word = statement;
    this.#disk = disk;
  }

  hold(): () => void {
    const { promise, resolve } = Promise.withResolvers<void>();
    this.gate = promise;
    return resolve;
  }

  async #pass(what: string): Promise<void> {
    this.asked.push(what);
    if (this.closed) throw new BzzzError('DRAINING', 'closed');
    const { gate, failWith } = this;
    await gate;
    if (failWith !== undefined) throw failWith;
  }

  async put(namespace: string, suffix: string, value: Uint8Array): Promise<PutOutcome> {
    this.#disk.set(`${namespace}/${suffix}`, value);
    await this.#pass(`put ${suffix}`);
    return { ack: this.#word === 'mock' ? 'local' : 'quorum', holders: [SELF], pending: 0 };
  }

  async get(namespace: string, suffix: string): Promise<Found | undefined> {
    await this.#pass(`get ${suffix}`);
    const value = this.#disk.get(`${namespace}/${suffix}`);
    return value && { value, source: 'local', holders: [SELF] };
  }

  async provide(cid: string): Promise<void> {
    await this.#pass(`provide ${cid}`);
  }

  async *findProviders(cid: string): AsyncGenerator<PeerId> {
    await this.#pass(`find ${cid}`);
    yield SELF;
    yield 'other' as PeerId;
  }

  subscribe(): () => void {
    this.asked.push('subscribe');
    return () => void this.asked.push('unsubscribe');
  }

  async probe(): Promise<HealthStatus> {
    await this.#pass('probe');
    return {
      component: 'dht',
      backend: 'real',
      status: 'healthy',
      last_check: '2026-01-01T00:00:00.000Z',
      error_count: 0,
      latency_ms: 1,
    };
  }

  async close(): Promise<void> {
    this.closed = true;
  }
}

/** The hybrid backend's own counts. */
const HYBRID = { byBackend: new RequestCounts(), fallbacks: 2, recoveries: 1 };
HYBRID.byBackend.add('mock', 7, true);
HYBRID.byBackend.add('real', 15, true);
HYBRID.byBackend.add('real', 25, false);

function setup(backend: Backend = 'hybrid', percent = 100) {
  const disk = new Map<string, Uint8Array>();
  const backends = {
    mock: new FakeBackend('mock', disk),
    real: new FakeBackend('real', disk),
    hybrid: new FakeBackend('hybrid', disk),
  };
  const choice = new Switch('dht', { backend, percent });
  const meter = new BackendMeter('dht', () => HYBRID);
  const clock = testClock();
  const reported: boolean[] = [];
  const store = new SwitchedStore({
    backends,
    choice,
    meter,
    clock,
    network: (inUse) => void reported.push(inUse),
  });
  const set = (to: Backend, share = 100) =>
    choice.apply({ kind: 'set', choice: { backend: to, percent: share } });
  return { disk, backends, choice, meter, clock, told: reported, store, set };
}

const bytes = Uint8Array.of(1, 2, 3);
/** Runs all pending microtasks. */
const settled = () => new Promise((done) => setImmediate(done));

describe('the switched record store', () => {
  it('finishes a request of several steps on the network, despite a switch to mock', async () => {
    const w = setup('real');
    const { ack } = await w.store.request((selection) => {
      w.set('mock');
      expect([w.store.usesNetwork, w.told]).toEqual([true, []]);
      return w.store.put('i', 'a', bytes, { selection });
    });
    expect([ack, w.store.usesNetwork, w.told]).toEqual(['quorum', false, [false]]);
  });

  it('routes every call to the selected backend', async () => {
    for (const backend of ['mock', 'real', 'hybrid'] as const) {
      const w = setup('hybrid');
      w.set(backend);
      await w.store.put('i', 'a', bytes);
      expect((await w.store.get('i', 'a'))?.value).toEqual(bytes);
      await w.store.provide('cid');
      const found: PeerId[] = [];
      for await (const peer of w.store.findProviders('cid')) found.push(peer);
      expect(found).toEqual([SELF, 'other']);
      expect((await w.store.probe()).backend).toBe(backend);
      expect(w.backends[backend].asked).toEqual([
        'put a',
        'get a',
        'provide cid',
        'find cid',
        'probe',
      ]);
      const others = Object.values(w.backends).filter((b) => b !== w.backends[backend]);
      expect(others.flatMap(({ asked }) => asked)).toEqual([]);
    }
  });

  it('finishes a call on the backend on which it started', async () => {
    const w = setup('hybrid');
    const release = w.backends.hybrid.hold();
    const put = w.store.put('i', 'a', bytes);
    await settled();
    w.set('mock');
    // The network stays in use until the call has finished.
    expect([w.store.usesNetwork, w.told]).toEqual([true, []]);
    expect((await w.store.put('i', 'b', bytes)).ack).toBe('local');
    release();
    expect((await put).ack).toBe('quorum');
    expect([w.store.usesNetwork, w.told]).toEqual([false, [false]]);
    expect(w.backends.hybrid.asked).toEqual(['put a']);
    expect(w.backends.mock.asked).toEqual(['put b']);
  });

  it('fails no call and loses no write in 100 switches under load (A7)', async () => {
    const w = setup('hybrid');
    const words = ['mock', 'real', 'hybrid'] as const;
    const written = new Set<string>();
    let failed = 0;
    let stop = false;
    const worker = async (id: number): Promise<void> => {
      for (let n = 0; !stop; n++) {
        const suffix = `${id}-${n}`;
        try {
          await w.store.put('i', suffix, bytes);
          written.add(suffix);
          if ((await w.store.get('i', suffix)) === undefined) failed++;
        } catch {
          failed++;
        }
        await settled();
      }
    };
    const workers = Array.from({ length: 20 }, (_, id) => worker(id));
    for (let n = 0; w.choice.state.generation < 100; n++) {
      if (n % 10 === 9) w.choice.apply({ kind: n % 20 === 9 ? 'rollback' : 'isolate' });
      else w.set(words[n % 3] ?? 'mock', n % 4 === 0 ? 50 : 100);
      await settled();
    }
    stop = true;
    await Promise.all(workers);
    expect(failed).toBe(0);
    expect(written.size).toBeGreaterThan(1_000);
    for (const suffix of written) expect(await w.store.get('i', suffix)).toBeDefined();
    for (const { asked } of Object.values(w.backends)) expect(asked.length).toBeGreaterThan(100);
  });

  it('requests replication of local writes, including those that finish after the switch (A7)', async () => {
    const w = setup('mock');
    expect(w.store.usesNetwork).toBe(false);
    const release = w.backends.mock.hold();
    const late = w.store.put('i', 'late', bytes);
    const reading = w.store.get('i', 'x');
    await settled();
    w.set('real');
    expect([w.store.usesNetwork, w.told]).toEqual([true, [true]]);
    w.backends.mock.gate = Promise.resolve();
    release();
    await Promise.all([late, reading]);
    expect(w.told).toEqual([true, true]);
    // Switching between the two network backends leaves nothing to replicate.
    w.set('hybrid');
    await w.store.put('i', 'b', bytes);
    expect(w.told).toEqual([true, true]);
  });

  it('waits only for writes from before the switch, and not at all after switching back', async () => {
    const w = setup('mock');
    const release = w.backends.mock.hold();
    const before = w.store.put('i', 'before', bytes);
    await settled();
    w.set('hybrid', 1);
    const key = Array.from({ length: 99 }, (_, n) => `k${n}`).find(
      (k) => backendFor(w.choice.state, `i/${k}`) === 'mock',
    );
    const again = w.backends.mock.hold();
    const after = w.store.put('i', String(key), bytes);
    await settled();
    release();
    await before;
    expect(w.told).toEqual([true, true]);
    again();
    await after;
    expect(w.told).toEqual([true, true]);

    const third = w.backends.mock.hold();
    const lost = w.store.put('i', String(key), bytes);
    await settled();
    w.set('hybrid', 2);
    w.choice.apply({ kind: 'isolate' });
    third();
    await lost;
    expect(w.told).toEqual([true, true, true, false]);
  });

  it('requests replication when the percentage grows, but not when it shrinks', () => {
    const w = setup('hybrid', 30);
    w.set('hybrid', 60);
    expect(w.told).toEqual([true]);
    w.set('hybrid', 20);
    expect(w.told).toEqual([true]);
  });

  it('routes keys by percentage, and each key consistently', async () => {
    const w = setup('real', 30);
    for (let round = 0; round < 2; round++) {
      for (let n = 0; n < 1_000; n++) await w.store.put('i', `${n}`, bytes);
    }
    const [mock, real] = [w.backends.mock.asked, w.backends.real.asked];
    expect(mock.length + real.length).toBe(2_000);
    expect(new Set(mock).size + new Set(real).size).toBe(1_000);
    expect(real.length / 2_000).toBeGreaterThan(0.25);
    expect(real.length / 2_000).toBeLessThan(0.35);
    const { mock_requests, real_requests } = w.meter.metrics();
    expect([mock_requests, real_requests]).toEqual([
      mock.length + HYBRID.byBackend.count('mock').requests,
      real.length + HYBRID.byBackend.count('real').requests,
    ]);
  });

  it('reports the documented metrics for the backend that served each call', async () => {
    const w = setup('hybrid');
    const timed = async (work: Promise<unknown>, ms: number) => {
      w.clock.advance(ms);
      return work.catch((thrown: unknown) => thrown);
    };
    w.set('real');
    await timed(w.store.put('i', 'a', bytes), 30);
    w.backends.real.failWith = new BzzzError('NO_QUORUM', 'too few');
    await timed(w.store.put('i', 'b', bytes), 10);
    // The caller's mistake does not count against the backend.
    w.backends.real.failWith = new BzzzError('BAD_MESSAGE', 'not a record');
    await timed(w.store.put('i', 'c', bytes), 2);
    w.set('mock');
    await timed(w.store.get('i', 'a'), 5);
    // The hybrid backend counts its own calls.
    w.set('hybrid');
    await timed(w.store.get('i', 'a'), 1_000);
    expect(w.meter.metrics()).toEqual({
      component: 'dht',
      mock_requests: 2,
      real_requests: 5,
      fallback_events: 2,
      recovery_events: 1,
      avg_latency_mock: 6,
      avg_latency_real: 16.4,
      error_rate_mock: 0,
      error_rate_real: 0.4,
    });
  });

  it('reports zeros for backends without requests', () => {
    const meter = new BackendMeter('dht', () => ({ fallbacks: 0, recoveries: 0 }));
    expect(meter.metrics()).toEqual({
      component: 'dht',
      mock_requests: 0,
      real_requests: 0,
      fallback_events: 0,
      recovery_events: 0,
      avg_latency_mock: 0,
      avg_latency_real: 0,
      error_rate_mock: 0,
      error_rate_real: 0,
    });
  });

  it('releases the backend when a consumer stops iterating over providers', async () => {
    const w = setup('real');
    for await (const peer of w.store.findProviders('cid')) {
      expect(peer).toBe(SELF);
      break;
    }
    w.set('mock');
    expect(w.store.usesNetwork).toBe(false);
  });

  it('closes all backends, and subscribes to one', async () => {
    const w = setup();
    w.store.subscribe(() => {})();
    expect(w.backends.mock.asked).toEqual(['subscribe', 'unsubscribe']);
    await w.store.close();
    expect(Object.values(w.backends).every(({ closed }) => closed)).toBe(true);
    await expect(w.store.get('i', 'a')).rejects.toMatchObject({ code: 'DRAINING' });
    w.set('mock');
    expect(w.told).toEqual([]);
  });
});
