/** Records that a full node has evicted do not come back from its neighbour. */
import { afterAll, expect, it } from 'vitest';
import { utf8Bytes } from '../../src/base/bytes.ts';
import { cluster, type Node, onDisk, plant, RULES, stopAll } from './support.ts';

afterAll(stopAll);

const HOUR_MS = 3_600_000;
const value = utf8Bytes('value');
const keyOf = (name: string): Uint8Array => RULES.key('a', name);

it('a replica inherits the age of its source', async () => {
  const [full, other] = (await cluster(2, { datastore: { maxRecords: 20 } })) as [Node, Node];
  const store = (name: string, hours: number) =>
    full.datastore.sentBy(
      other.id,
      () => full.datastore.store(keyOf(name), value),
      hours * HOUR_MS,
    );
  await store('oldest', 3);
  for (let i = 0; i < 17; i++) await store(`${i}`, 2);
  const deliver = async (name: string, hours: number): Promise<Uint8Array | undefined> => {
    await plant(other, keyOf(name), value, new Date(Date.now() - hours * HOUR_MS));
    await other.store.put('a', name, value, { shared: true });
    return onDisk(full, keyOf(name));
  };
  expect(await deliver('older', 5)).toBeUndefined();
  expect(await deliver('younger', 1)).toEqual(value);
});
