/** Bursts of parallel requests from one address, with the production limits. */
import { once } from 'node:events';
import { connect } from 'node:net';
import { afterEach, describe, expect, it } from 'vitest';
import { CONNECTION_RATE_LIMITS } from '../../src/auth/listener/connection-rate.ts';
import { QUEUE_MS, RequestSlots } from '../../src/auth/listener/request-slots.ts';
import { connectionPoolSize } from '../../src/system/open-files.ts';
import { Harness } from '../api/harness.ts';
import { testClock } from '../support/world.ts';
import { NetworkHarness } from './harness.ts';

const READ = [{ scope: 'read' }] as const;
const STATUS = ['GET', '/v1/status'];
/** Allows three connections, and no more for the rest of the test. */
const STRICT = { ...CONNECTION_RATE_LIMITS, burst: 3, perSecond: 1e-6 };
const times = <T>(count: number, make: () => Promise<T>): Promise<T[]> =>
  Promise.all(Array.from({ length: count }, make));

let h: NetworkHarness;

describe('a burst with a valid token from an unknown address', () => {
  afterEach(() => h.stop());

  it.each([
    [300, true],
    [500, false],
  ])('of %i connections is served (TLS: %s)', async (count, tls) => {
    h = await NetworkHarness.start(CONNECTION_RATE_LIMITS);
    const bearer = await h.token('burst', READ);
    const replies = await times(count, () => h.call(STATUS, bearer, { tls }));
    // On a stalled machine, requests can time out in the queue.
    const others = replies.filter(({ status, code }) => status !== 200 && code !== 'BUSY');
    expect(others).toEqual([]);
    expect(replies.filter(({ status }) => status === 200).length).toBeGreaterThan(64);
  });

  it('gets 503 with Retry-After for streams above the limit', async () => {
    h = await NetworkHarness.start(CONNECTION_RATE_LIMITS);
    const headers = { authorization: `Bearer ${await h.token('streams', READ)}` };
    const responses = await times(88, () => fetch(`${h.url}/v1/events`, { headers }));
    const seen = responses.map((one) => `${one.status} ${one.headers.get('retry-after')}`).sort();
    expect(seen).toEqual([...Array(64).fill('200 null'), ...Array(24).fill('503 1')]);
    await Promise.all(responses.map(({ body }) => body?.cancel()));
  });
});

describe('above the rate limit for unauthenticated clients', () => {
  afterEach(() => h.stop());

  it('plain requests get BUSY, unless they have a valid token', async () => {
    h = await NetworkHarness.start(STRICT);
    const bearer = await h.token('late', READ);
    const replies = await times(20, () => h.call(['GET', '/livez'], undefined, { tls: false }));
    const statuses = replies.map(({ status }) => status).sort();
    expect(statuses).toEqual([...Array(3).fill(200), ...Array(17).fill(503)]);
    const wrong = await h.call(STATUS, `${'0'.repeat(16)}.${'A'.repeat(43)}`, { tls: false });
    expect([wrong.code, wrong.headers['retry-after']]).toEqual(['BUSY', '1']);
    expect((await h.call(STATUS, bearer, { tls: false })).status).toBe(200);
  });

  it('TLS handshakes wait until the address has sent a valid token', async () => {
    h = await NetworkHarness.start(STRICT);
    const bearer = await h.token('late', READ);
    let answered = 0;
    const all = times(20, () => h.call(['GET', '/livez'], undefined).then(() => answered++));
    await expect.poll(() => answered, { timeout: 9_000 }).toBe(3);
    await h.call(STATUS, bearer, { from: '127.0.0.2' });
    expect(answered).toBe(3);
    await h.call(STATUS, bearer, { tls: false });
    expect(await all).toHaveLength(20);
  });
});

it('a control socket at its connection limit responds BUSY, and recovers', async () => {
  const control = await Harness.withGroup({ maxConnections: 1, headerMs: 60_000 });
  for (const path of [control.path, control.groupPath]) {
    const holder = connect(path);
    await once(holder, 'connect');
    const upload = new Uint8Array(4_000_000);
    const { status, json, headers } = await control.call('POST', '/v1/sign', upload, {}, path);
    expect([status, json.error.code, headers['retry-after']]).toEqual([503, 'BUSY', '1']);
    holder.destroy();
    const probe = async () => (await control.call('GET', '/livez', undefined, {}, path)).status;
    await expect.poll(probe, { timeout: 10_000 }).toBe(200);
  }
  await control.stop();
});

it('requests above the limit of a token wait for a slot, and get BUSY if none is freed', async () => {
  const clock = testClock(0);
  const slots = new RequestSlots(clock);
  const [release] = await times(256, () => slots.take('ci', 'request'));
  const [first, second] = [slots.take('ci', 'request'), slots.take('ci', 'request')];
  await slots.take('other', 'request');
  release?.();
  await first;
  clock.advance(QUEUE_MS);
  await expect(second).rejects.toMatchObject({ code: 'BUSY' });
});

it.each([
  ['512', 128],
  ['4096', 512],
  ['524288', 1_024],
  ['unlimited', 1_024],
])('with a limit of %s open files, a pool has %i connections', (limit, size) => {
  expect(connectionPoolSize(`Max open files            ${limit}   ${limit}   files`)).toBe(size);
});
