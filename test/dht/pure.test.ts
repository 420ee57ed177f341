/**
 * Unit tests of the record store's small components: quorum arithmetic, the backlog, the request
 * limiter, deadlines and fan-out.
 */
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { PeerId } from '../../src/base/brands.ts';
import { deadline } from '../../src/base/deadline.ts';
import { Backlog } from '../../src/dht/anti-entropy/backlog.ts';
import { type FanOutOptions, fanOut } from '../../src/dht/kad/fan-out.ts';
import { RequestLimiter } from '../../src/dht/kad/request-limiter.ts';
import { meets, outcomeOf, quorumSizes } from '../../src/dht/quorum.ts';
import { testClock } from '../support/world.ts';

const peer = (name: string): PeerId => name as PeerId;
const settle = async (): Promise<void> => {
  for (let i = 0; i < 20; i++) await Promise.resolve();
};

describe('a quorum', () => {
  it.each([
    [0, 1, 1, 1],
    [1, 1, 1, 1],
    [2, 2, 2, 1],
    [3, 3, 2, 2],
    [4, 4, 3, 2],
    [5, 5, 3, 3],
    [9, 5, 3, 3],
  ])(
    'of %i members has %i replicas, a write quorum of %i and a read quorum of %i',
    (members, r, q, readQuorum) => {
      expect(quorumSizes(5, members)).toEqual({ replicas: r, quorum: q, readQuorum });
    },
  );

  it('for writes intersects every read quorum', async () => {
    await fc.assert(
      fc.property(fc.integer({ min: 1, max: 9 }), fc.integer({ min: 1, max: 9 }), (r, members) => {
        const sizes = quorumSizes(r, members);
        expect(sizes.quorum + sizes.readQuorum).toBe(sizes.replicas + 1);
        expect(2 * sizes.quorum).toBeGreaterThan(sizes.replicas);
      }),
    );
  });

  it("counts this node's replica: enough on its own in a cluster of one, but not of five", () => {
    const me = peer('me');
    const grade = (members: number, ...holders: string[]) =>
      outcomeOf(quorumSizes(5, members), me, holders.map(peer));
    expect(grade(1, 'me')).toMatchObject({ ack: 'quorum', pending: 0 });
    expect(grade(5, 'me')).toMatchObject({ ack: 'local', pending: 4 });
    expect(grade(5, 'me', 'a')).toMatchObject({ ack: 'one', pending: 3 });
    expect(grade(5, 'me', 'a', 'b')).toMatchObject({ ack: 'quorum', pending: 2 });
    expect(grade(5)).toMatchObject({ ack: 'local', pending: 5 });
    expect(grade(5, 'a')).toMatchObject({ ack: 'one', pending: 4 });
    expect(grade(2, 'me')).toMatchObject({ ack: 'local', pending: 1 });
  });

  it('orders the acknowledgement levels', () => {
    expect(meets('quorum', 'one')).toBe(true);
    expect(meets('one', 'quorum')).toBe(false);
    expect(meets('local', 'local')).toBe(true);
  });
});

describe('the backlog', () => {
  const key = new Uint8Array(1);
  const options = { limit: 3, firstMs: 100, maxMs: 1_000 };

  it('is bounded and drops the oldest entry (P3)', () => {
    const backlog = new Backlog(options);
    for (const name of ['a', 'b', 'c']) expect(backlog.add(name, key, 0, true)).toBeUndefined();
    expect(backlog.add('a', key, 50, false)).toBeUndefined();
    expect(backlog.add('d', key, 50, true)).toMatchObject({ name: 'a', isBelowQuorum: false });
    expect(backlog.due(1_000, 9).map(({ name }) => name)).toEqual(['b', 'c', 'd']);
    expect(backlog.belowQuorum).toBe(3);
  });

  it('retries the records below quorum before older ones', () => {
    const backlog = new Backlog(options);
    backlog.add('a', key, 0, false);
    backlog.add('b', key, 50, true);
    expect(backlog.due(100, 9).map(({ name }) => name)).toEqual(['a']);
    expect(backlog.due(150, 9).map(({ name }) => name)).toEqual(['b']);
  });

  it('doubles the delay after each failure, up to the limit, with jitter', () => {
    const backlog = new Backlog(options);
    const note = () => backlog.due(Number.MAX_VALUE, 1)[0]!;
    backlog.add('a', key, 0, true);
    const waits: number[] = [];
    let now = 100;
    for (let i = 0; i < 5; i++) {
      expect(backlog.due(now - 1, 9)).toEqual([]);
      expect(backlog.due(now, 9)).toHaveLength(1);
      backlog.postpone(note(), now, 1, true);
      waits.push(backlog.nextAt()! - now);
      now = backlog.nextAt()!;
    }
    expect(waits).toEqual([200, 400, 800, 1_000, 1_000]);
    backlog.postpone(note(), 0, 0, false);
    expect(backlog.nextAt()).toBe(500);
    expect([note().attempts, backlog.belowQuorum]).toEqual([6, 0]);
    backlog.retryBelowQuorumNow(40);
    expect([note().attempts, backlog.nextAt()]).toEqual([6, 500]);
    backlog.add('a', key, 0, true);
    backlog.retryBelowQuorumNow(40);
    expect([note().attempts, backlog.nextAt()]).toEqual([0, 40]);
    backlog.remove(note());
    expect([backlog.nextAt(), backlog.size]).toEqual([undefined, 0]);
  });

  it('keeps a record that was written again during an attempt', () => {
    const backlog = new Backlog(options);
    backlog.add('a', key, 0, false);
    const [before] = backlog.due(100, 1);
    backlog.add('a', key, 100, true);
    backlog.remove(before!);
    expect(backlog.due(100, 1)).toMatchObject([{ name: 'a', isBelowQuorum: true }]);
    backlog.postpone(before!, 100, 1, false);
    expect(backlog.due(300, 1)).toMatchObject([{ name: 'a', attempts: 1, isBelowQuorum: true }]);
  });

  it('returns due entries in limited batches', () => {
    const backlog = new Backlog(options);
    for (const name of ['a', 'b', 'c']) backlog.add(name, key, 0, true);
    expect(backlog.due(100, 2).map(({ name }) => name)).toEqual(['a', 'b']);
  });
});

describe('the request limiter', () => {
  it('limits concurrency, runs requests in order, and rejects them when the queue is full (P3)', async () => {
    let busy = 0;
    const slots = new RequestLimiter(2, 2, () => busy++);
    const { signal } = new AbortController();
    const log: string[] = [];
    const gates: (() => void)[] = [];
    const work = (name: string) =>
      slots.run(signal, async () => {
        log.push(name);
        await new Promise<void>((resolve) => gates.push(resolve));
      });
    const all = ['a', 'b', 'c', 'd', 'e'].map((name) => work(name).catch(() => log.push('full')));
    await settle();
    expect(log).toEqual(['a', 'b', 'full']);
    expect(busy).toBe(1);
    while (gates.length > 0) {
      gates.shift()?.();
      await settle();
    }
    await Promise.all(all);
    expect(log).toEqual(['a', 'b', 'full', 'c', 'd']);
    await expect(slots.run(signal, async () => 7)).resolves.toBe(7);
  });

  it('removes aborted waiters, and frees the slot of a failed request', async () => {
    const slots = new RequestLimiter(1, 5, () => {});
    const stop = new AbortController();
    let release = (): void => {};
    const first = slots.run(new AbortController().signal, async () => {
      await new Promise<void>((resolve) => {
        release = resolve;
      });
      throw new Error('broken');
    });
    const second = slots.run(stop.signal, async () => 2);
    const third = slots.run(new AbortController().signal, async () => 3);
    stop.abort();
    await expect(second).rejects.toMatchObject({ code: 'TIMEOUT' });
    release();
    await expect(first).rejects.toThrow('broken');
    await expect(third).resolves.toBe(3);
  });
});

describe('a deadline', () => {
  it('aborts at its timeout or with the outer signal, but not after it has ended', () => {
    const clock = testClock();
    const outer = new AbortController();
    const [timed, ended, bound] = [1, 2, 3].map(() => deadline(clock, 100, outer.signal));
    ended!.end();
    clock.advance(99);
    expect(timed!.signal.aborted).toBe(false);
    clock.advance(1);
    expect([timed, ended].map((d) => d!.signal.aborted)).toEqual([true, false]);
    expect(bound!.signal.reason).toMatchObject({ code: 'TIMEOUT' });
    outer.abort();
    expect(ended!.signal.aborted).toBe(false);
    expect(deadline(clock, 100, outer.signal).signal.aborted).toBe(true);
  });
});

describe('fanOut', () => {
  const ask = (
    given: Partial<FanOutOptions<string>> & { replies: Record<string, string | number> },
  ) => {
    const clock = testClock();
    const asked: string[] = [];
    const failed: string[] = [];
    const cut: string[] = [];
    const result = fanOut<string>({
      peers: Object.keys(given.replies).map(peer),
      width: 2,
      timeoutMs: 1_000,
      graceMs: 50,
      clock,
      signal: new AbortController().signal,
      stragglers: 'abort',
      request: (to, signal) => {
        asked.push(to);
        signal.addEventListener('abort', () => cut.push(to));
        const reply = given.replies[to]!;
        // A string is an immediate response, a number is the delay in ms before the response
        // `late`, and 'x' fails.
        return new Promise((resolve, reject) => {
          if (reply === 'x') reject(new Error('x'));
          else if (typeof reply === 'string') resolve(reply);
          else clock.after(reply, () => resolve('late'));
        });
      },
      counts: (response) => response === 'yes',
      decide: () => 'more',
      onError: (who) => failed.push(who),
      ...given,
    });
    return { clock, asked, failed, cut, result };
  };

  it('queries `width` peers at once, and another for each response that fails or does not count', async () => {
    const { asked, failed, result } = ask({
      replies: { a: 'x', b: 'no', c: 'yes', d: 'yes', e: 'yes' },
    });
    expect([...(await result)]).toEqual([
      ['b', 'no'],
      ['c', 'yes'],
      ['d', 'yes'],
    ]);
    expect(asked).toEqual(['a', 'b', 'c', 'd']);
    expect(failed).toEqual(['a']);
  });

  it('returns immediately if there are no peers', async () => {
    expect((await ask({ replies: {} }).result).size).toBe(0);
  });

  it('returns on `done` and aborts the other requests', async () => {
    const { result, cut, failed } = ask({ replies: { a: 500, b: 'yes' }, decide: () => 'done' });
    expect([...(await result).keys()]).toEqual(['b']);
    expect(cut).toContain('a');
    expect(failed).toEqual([]);
  });

  it('gives slow peers a grace period after `enough`', async () => {
    const { clock, result } = ask({ replies: { a: 500, b: 'yes' }, decide: () => 'enough' });
    let over = false;
    void result.then(() => {
      over = true;
    });
    await settle();
    clock.advance(49);
    await settle();
    expect(over).toBe(false);
    clock.advance(1);
    expect([...(await result).keys()]).toEqual(['b']);
  });

  it('ends the grace period when only peers that are known to be slow are left', async () => {
    const { clock, result } = ask({
      replies: { a: 40, b: 'yes', c: 10 },
      width: 3,
      decide: () => 'enough',
      isSlow: (who) => who === 'a',
    });
    await settle();
    clock.advance(10);
    expect([...(await result).keys()]).toEqual(['b', 'c']);
  });

  it('waits for a slow peer as long as it has too few responses', async () => {
    const { clock, result } = ask({ replies: { a: 500, b: 'yes' }, isSlow: () => true });
    await settle();
    clock.advance(500);
    expect([...(await result).keys()]).toEqual(['b', 'a']);
  });

  it('returns the responses so far at the timeout', async () => {
    const { clock, result } = ask({ replies: { a: 5_000, b: 'yes' } });
    await settle();
    clock.advance(1_000);
    expect([...(await result).keys()]).toEqual(['b']);
  });

  it('can let the other requests run until the timeout', async () => {
    const { clock, result, cut } = ask({
      replies: { a: 5_000, b: 'yes' },
      decide: () => 'done',
      stragglers: 'finish',
    });
    await result;
    expect(cut).toEqual([]);
    clock.advance(1_000);
    expect(cut).toContain('a');
  });

  it('sends no request if the caller has already aborted', async () => {
    const { asked, result } = ask({ replies: { a: 'yes' }, signal: AbortSignal.abort() });
    expect((await result).size).toBe(0);
    expect(asked).toEqual([]);
  });
});
