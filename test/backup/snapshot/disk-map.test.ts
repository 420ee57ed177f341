import { expect, it } from 'vitest';
import { DiskMap } from '../../../src/backup/snapshot/disk-map.ts';

it('keeps more entries than its cache holds, each with its first value', () => {
  using map = new DiskMap(64);
  const keys = Array.from({ length: 20_000 }, (_, n) => `key ${n}`);
  for (const key of keys) map.add(key, key);
  map.add('key 0', 'another');
  map.add('empty');
  expect(keys.filter((key) => map.get(key) !== key)).toEqual([]);
  expect([map.get('empty'), map.get('absent')]).toEqual(['', undefined]);
});
