/** Tests the version store's recovery from a failed write, and a read that races with a write. */
import { expect, it, vi } from 'vitest';
import type { KeyValue } from '../../../src/base/ports.ts';
import { parseSeries } from '../../../src/ucxl/parse.ts';
import { memoryKeyValue } from '../../support/world.ts';
import { PAGE, putText, TestLan } from './support.ts';

it('reloads its counters after a failed write that still reached the disk', async () => {
  const disk = memoryKeyValue();
  let fails = false;
  const kv: KeyValue = {
    ...disk,
    // Simulate a write that succeeded but whose fsync failed.
    async batch(ops, options) {
      await disk.batch(ops, options);
      if (fails && options?.sync === true) throw new Error('no space left on device');
    },
  };
  const host = await new TestLan().add('a', { kv });
  await putText(host, 'one');
  fails = true;
  await expect(putText(host, 'two')).rejects.toThrow('no space');
  fails = false;
  const { version } = await putText(host, 'three');
  expect(version.seq).toBe(3);
  expect(host.store.end).toBe(3);
  const seen: number[] = [];
  for await (const { seq } of host.store.feed(0)) seen.push(seq);
  expect(seen).toEqual([1, 2, 3]);
  expect((await host.store.latest(parseSeries(PAGE)))?.seq).toBe(3);
});

it('yields the heads in order, although a higher one arrives during the read', async () => {
  const lan = new TestLan();
  const [a, b, c] = [await lan.add('a'), await lan.add('b'), await lan.add('c')];
  lan.cut = () => true;
  await putText(a, 'a');
  await a.store.add([(await putText(b, 'b')).version]);
  const later = [(await putText(c, 'one')).version, (await putText(c, 'two')).version];
  const latest = a.store.latest.bind(a.store);
  vi.spyOn(a.store, 'latest').mockImplementationOnce(async (address) => {
    const entry = await latest(address);
    await a.store.add(later);
    return entry;
  });
  expect((await a.store.topHeads(PAGE, 9)).map(({ seq }) => seq)).toEqual([2, 1, 1]);
});
