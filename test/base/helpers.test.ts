/** Tests backoff, the serial queue, listener sets and typed RPC. */
import { setImmediate } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { backoff } from '../../src/base/backoff.ts';
import type { PeerId } from '../../src/base/brands.ts';
import { encode, field, wireObject } from '../../src/base/codec.ts';
import { Listeners } from '../../src/base/listeners.ts';
import type { Direct, DirectHandler } from '../../src/base/ports.ts';
import { messageCodec, rpc } from '../../src/base/rpc.ts';
import { SerialQueue } from '../../src/base/serial-queue.ts';

it('backoff doubles the delay up to the maximum', () => {
  expect([0, 1, 2, 3, 5_000].map((n) => backoff(n, 100, 500))).toEqual([100, 200, 400, 500, 500]);
  expect(backoff(5_000, 0, 500)).toBe(0);
});

it('SerialQueue runs tasks in order, and continues after a failure', async () => {
  const queue = new SerialQueue();
  const order: string[] = [];
  const failed = queue.run(async () => {
    order.push(await setImmediate('slow'));
    throw new Error('failed');
  });
  void queue.run(() => order.push('fast'));
  await queue.idle();
  expect(order).toEqual(['slow', 'fast']);
  await expect(failed).rejects.toThrow('failed');
});

it('Listeners without a logger throws the error of a listener until that is removed', () => {
  const listeners = new Listeners<string, [number]>();
  const calls: unknown[] = [];
  const remove = listeners.add(() => {
    throw new Error('failed');
  });
  listeners.add((...args) => calls.push(args));
  expect(() => listeners.emit('a', 1)).toThrow('failed');
  remove();
  listeners.emit('b', 2);
  expect(calls).toEqual([['b', 2]]);
});

it('rpc validates both the request and the response', async () => {
  const number = (name: string) => messageCodec(name, wireObject({ n: field.uint }), 16);
  const decrement = rpc('clock', number('request'), number('response'));
  const handlers = new Map<string, DirectHandler>();
  const direct: Pick<Direct, 'request' | 'handle'> = {
    handle: (topic, handler) => void handlers.set(topic, handler),
    request: async (peer, topic, body) => (await handlers.get(topic)!(peer, body))!,
  };
  const peer = 'peer' as PeerId;
  decrement.handle(direct, (_from, { n }) => ({ n: n - 1 }));
  expect(await decrement.call(direct, peer, { n: 2 })).toEqual({ n: 1 });
  await expect(direct.request(peer, 'clock', encode({ n: 'x' }))).rejects.toThrow(/^request: n/);
  await expect(decrement.call(direct, peer, { n: 0 })).rejects.toThrow(/^response: n/);
});
