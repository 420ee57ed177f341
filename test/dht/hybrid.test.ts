/** The hybrid store on a fake network with injectable faults. All times are on the test clock. */
import { describe, expect, it } from 'vitest';
import { encode } from '../../src/base/codec.ts';
import { REFUSED_AFTER } from '../../src/dht/anti-entropy/replicate.ts';
import { UNCERTAIN } from '../../src/dht/store.ts';
import { type Mode, OTHERS, SELF } from './fake-kad.ts';
import { type HybridFixture, hybridFixture, settle } from './hybrid-support.ts';
import { content, seqOf, sequence } from './support.ts';

const LOCAL = { ack: 'local', holders: [SELF], pending: 4 };

const put = (at: HybridFixture, text: string, options = {}) => {
  const { suffix, value } = content(text);
  return at.store.put('c', suffix, value, options);
};
const nameOf = (text: string): string => `c/${content(text).suffix}`;
const replicasOf = (at: HybridFixture, text: string): number =>
  at.network.valuesOf(nameOf(text)).length;
/** Opens the breaker with three consecutive failures. */
async function openBreaker(at: HybridFixture, mode: Mode = 'down'): Promise<void> {
  at.network.mode = 'down';
  for (let i = 0; i < 3; i++) await put(at, `break ${at.clock.now()} ${i}`);
  await settle();
  at.network.mode = mode;
}
const names = (at: HybridFixture) => at.events.map(({ type }) => type);

describe('while the network works, the hybrid store', () => {
  it('replicates every write, and serves reads from the disk first', async () => {
    const at = await hybridFixture();
    const outcome = await put(at, 'a', { require: 'quorum' });
    expect(outcome).toMatchObject({ ack: 'quorum', pending: 0 });
    expect(new Set(outcome.holders)).toEqual(new Set([SELF, ...OTHERS]));
    expect(replicasOf(at, 'a')).toBe(4);
    const found = await at.store.get('c', content('a').suffix);
    expect(found).toMatchObject({ source: 'local', holders: [SELF] });
    const [holder] = OTHERS;
    at.network.held.get(holder!)?.set(nameOf('b'), content('b').value);
    const far = await at.store.get('c', content('b').suffix);
    expect(far).toEqual({ value: content('b').value, source: 'dht', holders: [holder] });
    const { byBackend: arms } = at.store.counts();
    expect(arms?.count('real').requests).toBe(2);
    expect(arms?.count('mock').requests).toBe(1);
    await at.stop();
  });

  it("applies a call's own timeout independently of the breaker", async () => {
    const at = await hybridFixture();
    at.network.mode = 'silent';
    const waiting = put(at, 'a', { timeoutMs: 500 });
    await at.advance(500);
    expect(await waiting).toEqual(LOCAL);
    expect(at.store.hasFallenBack).toBe(false);
    expect(at.dht.belowQuorum).toBe(1);
    at.network.mode = 'up';
    await at.advance(6_000);
    expect(at.dht.belowQuorum).toBe(0);
    expect(replicasOf(at, 'a')).toBe(4);
    await at.stop();
  });
});

describe('when the network fails, the hybrid store', () => {
  it('falls back at the configured threshold, and emits one event', async () => {
    const at = await hybridFixture({ fallbackThresholdErrors: 5 });
    at.network.mode = 'down';
    for (let i = 0; i < 4; i++) await put(at, `${i}`);
    expect(at.store.hasFallenBack).toBe(false);
    await put(at, '4');
    await settle();
    expect(at.store.hasFallenBack).toBe(true);
    expect(names(at)).toEqual(['fallback']);
    const reason =
      'the network is unavailable (no host responded to a write); records waiting for replication: 5';
    expect(at.store.health).toMatchObject({ backend: 'hybrid', status: 'degraded', reason });
    await at.stop();
  });

  it('returns immediately, and claims no replica that was not read back (A7)', async () => {
    const at = await hybridFixture();
    await openBreaker(at, 'silent');
    const before = at.network.stores.length;
    const started = at.clock.now();
    expect(await put(at, 'a')).toEqual(LOCAL);
    expect(await put(at, 'behind', { background: true })).toEqual(LOCAL);
    const strict = put(at, 'b', { require: 'one' });
    await expect(strict).rejects.toMatchObject({ code: 'NO_QUORUM', exit: 5 });
    expect(await at.store.get('c', content('b').suffix)).toMatchObject({ source: 'local' });
    const merged = await at.store.get('c', content('a').suffix, { merge: true });
    expect(merged).toMatchObject({ source: 'local', majority: false });
    expect(at.clock.now()).toBe(started);
    expect(at.network.stores.length).toBe(before);
    await at.stop();
  });

  it('briefly tries the network for records that are not on the disk', async () => {
    const at = await hybridFixture();
    await openBreaker(at, 'silent');
    const missing = at.store.get('c', content('nowhere').suffix, { timeoutMs: 60_000 });
    await at.advance(1_000, 100);
    expect(await missing).toEqual(UNCERTAIN);
    // The breaker is still open, but a response is used if one arrives.
    at.network.mode = 'up';
    at.network.held.get(OTHERS[1]!)?.set(nameOf('there'), content('there').value);
    expect(at.store.hasFallenBack).toBe(true);
    const found = await at.store.get('c', content('there').suffix);
    expect(found?.value).toEqual(content('there').value);
    await at.stop();
  });

  it('aborts waiting calls long before their timeout', async () => {
    const at = await hybridFixture();
    at.network.mode = 'silent';
    const puts = [1, 2, 3, 4].map((i) => put(at, `waiting ${i}`, { timeoutMs: 60_000 }));
    await settle();
    const started = at.clock.now();
    await openBreaker(at);
    expect(await Promise.all(puts)).toEqual([LOCAL, LOCAL, LOCAL, LOCAL]);
    expect(at.clock.now()).toBe(started);
    const reason = 'no host responded to a write';
    expect(at.events).toContainEqual({ type: 'fallback', ms: 0, reason });
    expect(at.dht.belowQuorum).toBe(7);
    await at.stop();
  });

  it('detects the failure by probing when there are no calls', async () => {
    const at = await hybridFixture();
    at.network.mode = 'down';
    await at.advance(301_000, 1_000);
    expect(at.store.hasFallenBack).toBe(false);
    await at.advance(3_500);
    expect(at.store.hasFallenBack).toBe(true);
    await at.stop();
  });

  it('probes again after being stopped in the middle of a probe', async () => {
    const at = await hybridFixture();
    await openBreaker(at, 'silent');
    // The back-off has expired and a probe is running when the backend is switched.
    await at.advance(1_500);
    await at.store.stop();
    at.network.mode = 'up';
    await at.advance(5_000);
    expect(at.store.hasFallenBack).toBe(true);
    // The other backend has no breaker, so the backlog is replicated.
    expect(at.dht.backlog).toBe(0);
    await at.store.start();
    await at.advance(1_500);
    expect(at.store.hasFallenBack).toBe(false);
    expect((await put(at, 'after')).ack).toBe('quorum');
    await at.stop();
  });

  it('does not fall back because of a full local disk while the others respond', async () => {
    const at = await hybridFixture();
    const probe = at.dht.probe.bind(at.dht);
    at.dht.probe = async () => ({ ...(await probe()), status: 'degraded' });
    await at.advance(120_000, 1_000);
    expect(at.store.hasFallenBack).toBe(false);
    await at.stop();
  });
});

describe('when the network recovers, the hybrid store replicates', () => {
  it('everything written in the meantime, with the newest values', async () => {
    const at = await hybridFixture();
    await openBreaker(at);
    for (const seq of [1, 2, 3]) await at.store.put('n', 'x', sequence('x', seq));
    await at.store.put('u', 's', Uint8Array.of(1));
    await at.store.put('u', 's', Uint8Array.of(2));
    await at.advance(700);
    expect(at.network.valuesOf('n/x')).toEqual([]);
    at.network.mode = 'up';
    await at.advance(1_000);
    expect(at.store.hasFallenBack).toBe(false);
    expect(at.dht.backlog).toBe(0);
    expect(at.network.valuesOf('n/x').map(seqOf)).toEqual([3, 3, 3, 3]);
    expect(at.network.valuesOf('u/s')).toEqual(OTHERS.map(() => Uint8Array.of(1, 2)));
    expect(names(at)).toEqual(['fallback', 'recovery', 'replayed']);
    expect(at.store.counts()).toMatchObject({ fallbacks: 1, recoveries: 1 });
    await at.stop();
  });

  it('a write that arrived while an older value of the record was being replicated', async () => {
    const at = await hybridFixture();
    await openBreaker(at);
    await at.store.put('u', 's', Uint8Array.of(1));
    at.network.mode = 'up';
    at.network.latencyMs = 300;
    while (!at.network.stores.includes('u/s')) await at.advance(50, 50);
    // This put times out before any peer responds.
    const hasty = at.store.put('u', 's', Uint8Array.of(2), { timeoutMs: 50 });
    await at.advance(50, 50);
    expect(await hasty).toMatchObject({ ack: 'local', holders: [SELF] });
    await at.advance(10_000);
    expect(at.network.valuesOf('u/s')).toEqual(OTHERS.map(() => Uint8Array.of(1, 2)));
    expect(at.dht.backlog).toBe(0);
    await at.stop();
  });

  it('the writes of a killed run, however late the others return (A7, P2)', async () => {
    const first = await hybridFixture();
    await openBreaker(first, 'silent');
    for (const text of ['a', 'b']) await put(first, text);
    for (const awayMs of [0, 90_000]) {
      const next = await hybridFixture({}, first);
      next.network.mode = awayMs === 0 ? 'up' : 'gone';
      await next.advance(awayMs, 1_000);
      expect(next.store.hasFallenBack).toBe(awayMs > 0);
      next.network.mode = 'up';
      await next.advance(12_000);
      expect([replicasOf(next, 'a'), replicasOf(next, 'b')]).toEqual([4, 4]);
      await next.stop();
    }
    await first.stop();
  });

  it('the records in the queue of version 0.1, without touching that queue (A7)', async () => {
    const first = await hybridFixture();
    await openBreaker(first, 'silent');
    await put(first, 'queued');
    const row = encode({ v: 1, kind: 'put', name: nameOf('queued'), attempts: 2 });
    first.map.set('hybrid!queue!q000000000007', row);
    // Version 0.1 did not put offline writes into the datastore.
    first.held.clear();
    const next = await hybridFixture({}, first);
    await next.advance(12_000);
    expect(replicasOf(next, 'queued')).toBe(4);
    expect(next.map.get('hybrid!queue!q000000000007')).toEqual(row);
    await Promise.all([first, next].map((one) => one.stop()));
  });

  it('records that overflowed the backlog, and reports the overflow once (P3)', async () => {
    const at = await hybridFixture();
    await openBreaker(at);
    const texts = Array.from({ length: 1_100 }, (_, i) => `${i}`);
    for (const text of texts) await put(at, text);
    expect(at.dht.backlog).toBe(1_024);
    expect(at.events.filter(({ type }) => type === 'queue_full')).toHaveLength(1);
    at.network.mode = 'up';
    await at.advance(2_000);
    expect(names(at)).toEqual(['fallback', 'queue_full', 'recovery']);
    await at.advance(40_000);
    expect(texts.filter((text) => replicasOf(at, text) < 4)).toEqual([]);
    expect(names(at).slice(3)).toEqual(['replayed']);
    await at.stop();
  });
});

describe('after the backlog overflows while the network works', () => {
  /** Queues more background writes than the backlog holds, and lets it drain. */
  async function burst(at: HybridFixture, prefix: string): Promise<readonly string[]> {
    const texts = Array.from({ length: 1_030 }, (_, i) => `${prefix} ${i}`);
    for (const text of texts) await put(at, text, { background: true });
    await at.advance(1_000);
    // The replicator runs one batch per step of the clock.
    await at.advance(600, 1);
    return texts;
  }
  const unreplicated = (at: HybridFixture, texts: readonly string[]): number =>
    texts.filter((text) => replicasOf(at, text) === 0).length;

  it('a pass replicates the dropped records, and the next one waits for a cooldown', async () => {
    const at = await hybridFixture();
    await at.advance(80_000, 1_000);
    const first = await burst(at, 'first');
    await at.advance(15_000);
    expect(unreplicated(at, first)).toBe(0);
    const second = await burst(at, 'second');
    await at.advance(40_000, 500);
    expect([at.dht.backlog, unreplicated(at, second)]).toEqual([0, 6]);
    await at.advance(50_000);
    expect(unreplicated(at, second)).toBe(0);
    await at.stop();
  });

  it('an outage that interrupted the previous pass does not extend the cooldown', async () => {
    const at = await hybridFixture();
    // The first pass starts during the outage, and waits for its end.
    await openBreaker(at);
    await at.advance(200_000, 5_000);
    at.network.mode = 'up';
    await at.advance(120_000, 1_000);
    const texts = await burst(at, 'burst');
    await at.advance(15_000);
    expect(unreplicated(at, texts)).toBe(0);
    await at.stop();
  });

  it('one pass runs even if a failing member keeps the backlog full', async () => {
    const at = await hybridFixture();
    await at.advance(80_000, 1_000);
    at.network.failing.add(OTHERS[0]!);
    const texts = await burst(at, 'burst');
    await at.advance(30_000, 500);
    expect([at.dht.backlog, unreplicated(at, texts)]).toEqual([1_024, 0]);
    // That pass overflowed the backlog again, but only with records that have a quorum.
    const dropped = at.counters.get('replicateDropped');
    await at.advance(120_000, 5_000);
    expect(at.counters.get('replicateDropped')).toBe(dropped);
    await at.stop();
  });
});

describe('a record that the other members do not store', () => {
  it.each(['refused', 'forgotten'] as const)(
    'is reported once as a dead letter when it is %s',
    async (how) => {
      const at = await hybridFixture();
      at.network[how].add(nameOf('lost'));
      expect(await put(at, 'lost')).toMatchObject(LOCAL);
      expect((await put(at, 'good')).ack).toBe('quorum');
      await at.advance(400_000, 1_000);
      expect(at.events).toEqual([
        {
          type: 'dead_letter',
          letter: {
            id: `put ${nameOf('lost')}`,
            kind: 'put',
            name: nameOf('lost'),
            code: 'NO_QUORUM',
            attempts: REFUSED_AFTER,
            reason: 'the other hosts are reachable but rejected the record',
            wallMs: expect.any(Number),
          },
        },
      ]);
      // The record is not lost: it stays in the journal and is replicated once the others accept it.
      expect(await at.store.get('c', content('lost').suffix)).toBeDefined();
      at.network[how].clear();
      await at.advance(61_000, 1_000);
      expect(replicasOf(at, 'lost')).toBe(4);
      await at.stop();
    },
  );

  it('is not reported as a dead letter while the network is failing', async () => {
    const at = await hybridFixture();
    await openBreaker(at);
    await put(at, 'patient');
    for (let i = 0; i < 20; i++) {
      at.network.mode = 'up';
      at.network.latencyMs = 400;
      await at.advance(2_600, 200);
      await openBreaker(at);
    }
    expect(names(at)).not.toContain('dead_letter');
    at.network.mode = 'up';
    await at.advance(30_000);
    expect(replicasOf(at, 'patient')).toBe(4);
    await at.stop();
  });
});

it('over 100 failures, falls back within 100 ms of detection and recovers within 5 s', async () => {
  const at = await hybridFixture();
  at.network.latencyMs = 20;
  const recoveries: number[] = [];
  for (let round = 0; round < 100; round++) {
    const mode = (['down', 'silent', 'gone'] as const)[round % 3]!;
    await openBreaker(at, mode);
    expect(at.store.hasFallenBack).toBe(true);
    expect(await put(at, `round ${round}`)).toEqual(LOCAL);
    // The network recovers at varying points in the back-off, including during a hanging probe.
    await at.advance(137 + ((round * 617) % 7_000), 137);
    expect(at.store.hasFallenBack).toBe(true);
    at.network.mode = 'up';
    const healthy = at.clock.now();
    while (at.store.hasFallenBack) await at.advance(50, 50);
    recoveries.push(at.clock.now() - healthy);
    await at.advance(1_000);
    expect(at.dht.belowQuorum).toBe(0);
    expect(replicasOf(at, `round ${round}`)).toBe(4);
  }
  const fallbacks = at.events.flatMap((event) => (event.type === 'fallback' ? [event.ms] : []));
  expect(fallbacks).toHaveLength(100);
  expect(Math.max(...fallbacks)).toBeLessThanOrEqual(100);
  expect(Math.max(...recoveries)).toBeLessThanOrEqual(5_000);
  expect(at.store.counts()).toMatchObject({ fallbacks: 100, recoveries: 100 });
  await at.stop();
});
