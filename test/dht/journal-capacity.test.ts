/** The journal's eviction of old results, and its behaviour when the record store is full. */
import { expect, it, vi } from 'vitest';
import { utf8Bytes } from '../../src/base/bytes.ts';
import type { KeyValue } from '../../src/base/ports.ts';
import { Counters } from '../../src/dht/counters.ts';
import { Journal } from '../../src/dht/storage/journal.ts';
import { memoryKeyValue, quietLogger, testRandom } from '../support/world.ts';
import { content, EVICTABLE, RULES } from './support.ts';

const value = utf8Bytes('value');
const keyOf = (name: string): Uint8Array => RULES.key(EVICTABLE.name, name);
const shared = { rules: RULES, random: testRandom('x'), log: quietLogger };
const open = (disk: KeyValue, more: object = {}): Journal =>
  new Journal({ ...shared, disk, counters: new Counters(), ...more });

const held = async (journal: Journal): Promise<readonly string[]> => {
  const names: string[] = [];
  for await (const key of journal.keys()) names.push(RULES.of(key).suffix);
  return names.sort();
};

const settled = (journal: Journal): Promise<void> =>
  vi.waitFor(async () => expect(await held(journal)).toHaveLength(3));

it('keeps the newest results, also across a restart', async () => {
  const [disk, order] = [memoryKeyValue(), memoryKeyValue()];
  const journal = open(disk, { results: { order, limit: 3 } });
  for (const name of ['a', 'b', 'c', 'd']) await journal.write(keyOf(name), value);
  await settled(journal);
  await journal.write(keyOf('e'), value);
  await journal.write(keyOf('f'), value);
  await settled(journal);
  const again = open(disk, { results: { order, limit: 3 } });
  await again.write(keyOf('g'), value);
  await settled(again);
  expect(await held(again)).toEqual(['e', 'f', 'g']);
});

it('accepts results but no new content when the record store is full', async () => {
  let hasCapacity = true;
  const journal = open(memoryKeyValue(), { hasCapacity: () => hasCapacity });
  const put = (text: string): Promise<Uint8Array> => {
    const { suffix, value: bytes } = content(text);
    return journal.write(RULES.key('c', suffix), bytes);
  };
  await put('old');
  hasCapacity = false;
  await put('old');
  await journal.write(keyOf('result'), value);
  await expect(put('next')).rejects.toMatchObject({ code: 'TOO_LARGE' });
});
