/** Tests the version store's recovery from a failed write. */
import { expect, it } from 'vitest';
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
