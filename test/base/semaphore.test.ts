/** Tests the order, limits and cleanup of the semaphores. */
import { describe, expect, it } from 'vitest';
import { KeyedSemaphore } from '../../src/base/semaphore.ts';

const never = new AbortController().signal;

describe('KeyedSemaphore', () => {
  it('applies both limits to each key separately', async () => {
    const slots = new KeyedSemaphore(2, 1);
    const taken = ['a', 'a', 'a', 'b', 'b', 'b'].map((key) => slots.tryAcquire(key));
    expect(taken).toEqual([true, true, false, true, true, false]);
    void slots.acquire('a', never);
    void slots.acquire('b', never);
    expect(await slots.acquire('a', never)).toBe('full');
    expect(slots.waiting).toBe(2);
  });

  it('passes a permit to the oldest waiting task, which a new one cannot overtake', async () => {
    const slots = new KeyedSemaphore(1, 3);
    slots.tryAcquire('a');
    const order: number[] = [];
    const tasks = [1, 2, 3].map(async (n) => {
      await slots.acquire('a', never);
      order.push(n);
      slots.release('a');
    });
    slots.release('a');
    expect(slots.tryAcquire('a')).toBe(false);
    await Promise.all(tasks);
    expect(order).toEqual([1, 2, 3]);
  });

  it('removes an aborted task from the queue, and gives the permit to the next', async () => {
    const slots = new KeyedSemaphore(1, 2);
    slots.tryAcquire('a');
    const canceled = new AbortController();
    const [first, second] = [slots.acquire('a', canceled.signal), slots.acquire('a', never)];
    canceled.abort();
    expect(slots.waiting).toBe(1);
    slots.release('a');
    expect([await first, await second]).toEqual(['aborted', 'acquired']);
  });

  it('leaves the permit with a task whose signal aborts just after the handover', async () => {
    const slots = new KeyedSemaphore(1, 1);
    slots.tryAcquire('a');
    const canceled = new AbortController();
    const result = slots.acquire('a', canceled.signal);
    slots.release('a');
    canceled.abort();
    expect(await result).toBe('acquired');
    expect(slots.tryAcquire('a')).toBe(false);
  });

  it('keeps a key only until its last permit is released', async () => {
    const slots = new KeyedSemaphore(2, 0);
    expect(await slots.acquire('a', AbortSignal.abort())).toBe('aborted');
    expect(slots.has('a')).toBe(false);
    await slots.acquire('a', never);
    await slots.acquire('a', never);
    slots.release('a');
    expect(slots.has('a')).toBe(true);
    slots.release('a');
    expect(slots.has('a')).toBe(false);
  });
});
