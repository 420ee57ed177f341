/** Tests how the queue of signing requests forms groups, and that it is bounded and fair (P3). */
import { describe, expect, it } from 'vitest';
import { LIMITS } from '../../../src/base/limits.ts';
import { ATTEMPTS_PER_COORDINATOR } from '../../../src/mpc/protocols/sign/ot-setups.ts';
import type { CheckedRequest } from '../../../src/mpc/protocols/sign/plan-signature.ts';
import { QUEUE_LIMITS, RequestQueue } from '../../../src/mpc/protocols/sign/request-queue.ts';
import { DETAILS_BYTES } from '../../../src/mpc/runtime/wire.ts';
import { nextTurn } from '../../../src/system/system.ts';
import { testClock } from '../../support/world.ts';
import { forever } from './cluster.ts';

const KEY = { keyId: 'one', sid: 'first', suite: 'ed25519', threshold: 2 };
const PATIENCE_MS = 100;
const FULL = LIMITS.sharesPerSession / KEY.threshold;
const ALONE = { share: 'a returned share' };

const range = (from: number, count: number): number[] =>
  Array.from({ length: count }, (_, i) => from + i);
const codeOf = (work: Promise<unknown>): Promise<string> =>
  work.then(
    () => 'none',
    (error: { code: string }) => error.code,
  );

function setUp() {
  const clock = testClock();
  const groups: number[][] = [];
  const ends: { end: () => void; left: number }[] = [];
  const failures: Error[] = [];
  const queue = new RequestQueue<number>({
    clock,
    nextTurn,
    isAlone: ({ share }) => share !== undefined,
    mayJoin: () => true,
    patienceMs: () => PATIENCE_MS,
    async open(group, end) {
      const failure = failures.shift();
      if (failure) throw failure;
      const items = group.map(({ request }) => Number(request.requestId));
      groups.push(items);
      ends.push({ end, left: items.length });
      return items;
    },
  });
  /** Queues a stub with only the fields that the queue reads. */
  const enter = (n: number, change: object = {}, signal = forever()) => {
    const request = {
      key: KEY,
      requestId: `${n}`,
      message: new Uint8Array(8),
      parsed: () => ({ form: 'raw', fields: {} }),
      fresh: false,
      until: clock.now() + 30_000,
      ...change,
    } as unknown as CheckedRequest;
    return queue.enter({ request, tag: { bytes: undefined } }, signal);
  };
  /** Ends all but `spared` of a session's items. */
  const end = async (session: number, spared = 0): Promise<void> => {
    for (const one = ends[session]!; one.left > spared; one.left--) one.end();
    await nextTurn();
  };
  /** Starts as many sessions as may compute at once. */
  const occupy = async (): Promise<void> => {
    for (const n of range(-QUEUE_LIMITS.computing, QUEUE_LIMITS.computing)) await enter(n);
    groups.length = 0;
  };
  return { queue, clock, groups, failures, enter, end, occupy };
}

describe('P3: the request queue', () => {
  it('runs a limited number of sessions, queues the next in order and rejects the rest', async () => {
    const { queue, groups, enter, end } = setUp();
    const { computingFull: sessions, waiting } = QUEUE_LIMITS;
    await Promise.all(range(0, sessions).map((n) => enter(n, ALONE)));
    const queued = range(sessions, waiting).map((n) => enter(n, ALONE));
    expect(await codeOf(enter(-1))).toBe('BUSY');
    await nextTurn();
    expect([queue.waiting, queue.dropped]).toEqual([waiting, 1]);
    await end(0);
    await end(0);
    expect(groups.flat()).toEqual(range(0, sessions + 1));
    for (const session of range(1, waiting - 1)) await end(session);
    expect(await Promise.all(queued)).toEqual(range(sessions, waiting));
    expect([queue.waiting, groups.flat()]).toEqual([0, range(0, sessions + waiting)]);
  });

  it('lets requests pass slow sessions, up to a limit', async () => {
    const { clock, groups, enter, end } = setUp();
    for (const n of range(0, QUEUE_LIMITS.sessions + 1)) {
      void enter(n);
      await nextTurn();
      await clock.advance(PATIENCE_MS);
    }
    expect(groups).toHaveLength(QUEUE_LIMITS.sessions);
    await end(5);
    expect(groups).toHaveLength(QUEUE_LIMITS.sessions + 1);
  });

  it('gives the places of finished ECDSA items to others, while one item is slow', async () => {
    const { clock, groups, enter, end } = setUp();
    const key = { ...KEY, suite: 'ecdsa-p256' };
    for (const n of range(0, ATTEMPTS_PER_COORDINATOR + 3)) void enter(n, { key });
    await nextTurn();
    await clock.advance(PATIENCE_MS);
    expect(groups.flat()).toHaveLength(ATTEMPTS_PER_COORDINATOR);
    await end(0, 1);
    expect(groups.at(-1)).toEqual(range(ATTEMPTS_PER_COORDINATOR, 3));
  });

  it('is separate for each key', async () => {
    const { groups, enter, occupy } = setUp();
    await occupy();
    for (const n of range(0, QUEUE_LIMITS.waiting)) void enter(n, { fresh: n % 2 === 0 });
    await enter(-1, { key: { ...KEY, keyId: 'other', sid: 'another' } });
    expect(groups).toContainEqual([-1]);
  });

  it('drops a waiting client that disconnects and gives its place to the next', async () => {
    const { queue, groups, enter, end, occupy } = setUp();
    await occupy();
    const client = new AbortController();
    const gone = codeOf(enter(1, {}, client.signal));
    const next = enter(2);
    client.abort();
    expect([await gone, await codeOf(enter(3, {}, client.signal))]).toEqual([
      'INTERRUPTED',
      'INTERRUPTED',
    ]);
    await end(0);
    expect([await next, groups, queue.waiting, queue.timers]).toEqual([2, [[2]], 0, 0]);
  });

  it('fails a group whose session cannot be opened, and frees its place', async () => {
    const { failures, enter } = setUp();
    for (const _ of range(0, QUEUE_LIMITS.sessions + 1)) {
      failures.push(Object.assign(new Error('no'), { code: 'BUSY' }));
      expect(await Promise.all([enter(1), enter(2)].map(codeOf))).toEqual(['BUSY', 'BUSY']);
    }
    expect(await enter(3)).toBe(3);
  });

  it('fails the waiting requests when it is closed', async () => {
    const { queue, enter, occupy } = setUp();
    await occupy();
    const waiting = codeOf(enter(1));
    await nextTurn();
    expect(queue.timers).toBe(1);
    queue.close();
    expect([await waiting, queue.waiting, queue.timers]).toEqual(['DRAINING', 0, 0]);
  });
});

describe('a group', () => {
  it('starts without a timer if the key is idle, with the requests of the same turn', async () => {
    const { groups, enter } = setUp();
    expect(await enter(0)).toBe(0);
    expect(await Promise.all([1, 2, 3].map((n) => enter(n)))).toEqual([1, 2, 3]);
    expect(groups).toEqual([[0], [1, 2, 3]]);
  });

  it.each(['ends', 'is slow'])('grows until a running session %s', async (cause) => {
    const { queue, clock, groups, enter, end, occupy } = setUp();
    await occupy();
    for (const n of [1, 2, 3]) {
      void enter(n);
      clock.advance(PATIENCE_MS / 4);
      await nextTurn();
    }
    expect(groups).toEqual([]);
    if (cause === 'ends') await end(1);
    else clock.advance(PATIENCE_MS / 4);
    await nextTurn();
    expect([groups, queue.timers]).toEqual([[[1, 2, 3]], 0]);
  });

  it('starts beside a running session once it is as large', async () => {
    const { groups, enter } = setUp();
    await Promise.all([1, 2].map((n) => enter(n)));
    void enter(3);
    await nextTurn();
    expect(groups).toEqual([[1, 2]]);
    await enter(4);
    expect(groups.at(-1)).toEqual([3, 4]);
  });

  it('starts at once when it is full, which depends on the threshold', async () => {
    const { groups, enter, occupy } = setUp();
    await occupy();
    for (const n of range(0, FULL + 1)) void enter(n);
    const key = { ...KEY, keyId: 'other', threshold: 2 * KEY.threshold };
    await Promise.all(range(0, FULL).map((n) => enter(n, { key })));
    expect(groups).toEqual([range(0, FULL), range(0, FULL / 2), range(FULL / 2, FULL / 2)]);
  });

  it.each([
    ['is fresh', { fresh: true }],
    ['uses other shares', { key: { ...KEY, sid: 'second' } }],
    ['has a much earlier deadline', { until: 5_000 }],
    ['has a much later deadline', { until: 300_000 }],
    ['needs a session of its own', ALONE],
    ['is too large', { message: new Uint8Array(DETAILS_BYTES) }],
  ])('leaves out a request that %s', async (_, change) => {
    const { groups, enter, end } = setUp();
    const [first, , last] = [enter(1), enter(2), enter(3, change)];
    await first;
    await end(0);
    await last;
    expect(groups).toEqual([[1, 2], [3]]);
  });

  it('has each request only once', async () => {
    const { groups, enter } = setUp();
    await Promise.all([1, 2, 1, 2].map((n) => enter(n)));
    expect(groups).toEqual([
      [1, 2],
      [1, 2],
    ]);
  });

  it('counts evidence that its requests share only once', async () => {
    const evidence = () => ({
      encoded: { request: new Uint8Array(DETAILS_BYTES / 3), approvals: [] },
    });
    const [apart, together, shared] = [setUp(), setUp(), evidence()];
    await Promise.all(range(0, 4).map((n) => apart.enter(n, { evidence: evidence() })));
    await Promise.all(range(0, 4).map((n) => together.enter(n, { evidence: shared })));
    expect([apart, together].map(({ groups }) => groups.length)).toEqual([2, 1]);
  });

  it('for ECDSA stays within the attempts that cosigners run for one coordinator', async () => {
    const { clock, groups, enter, end } = setUp();
    const key = { ...KEY, suite: 'ecdsa-p256' };
    for (const n of range(0, 2 * ATTEMPTS_PER_COORDINATOR)) void enter(n, { key });
    await nextTurn();
    clock.advance(10 * PATIENCE_MS);
    await nextTurn();
    expect(groups.flat()).toEqual(range(0, ATTEMPTS_PER_COORDINATOR));
    await end(0);
    expect(groups.flat()).toEqual(range(0, ATTEMPTS_PER_COORDINATOR + groups[0]!.length));
  });
});
