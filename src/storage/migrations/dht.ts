/**
 * Format 6: the rows of the DHT and the block store that releases 0.1 to 0.3 left behind.
 * @module
 */
import { CID } from 'multiformats/cid';
import { toBase32, utf8Bytes } from '../../base/bytes.ts';
import type { KeyValue } from '../../base/ports.ts';

/** Bounds the memory of the migration, because such a journal had no size limit. */
const MAX_ORDERED = 16_384;

export async function migrateDht(root: KeyValue): Promise<void> {
  // Release 0.1 queued pending writes here. The journal has the same records.
  for await (const [key] of root.entries('hybrid!')) await root.del(key);
  await orderResults(root.sub('records'), root.sub('records-order'));
  await dropProviderRecords(root);
}

/**
 * Gives a journal without an eviction order one, in which its results and traces are the oldest.
 * Those beyond {@link MAX_ORDERED} leave the journal only when the record store evicts them.
 */
async function orderResults(journal: KeyValue, order: KeyValue): Promise<void> {
  if ((await order.get('next')) !== undefined) return;
  let next = 0;
  for (const prefix of ['c/', 't/']) {
    for await (const [name] of journal.entries(prefix)) {
      if (next === MAX_ORDERED) break;
      await order.put(String(next++).padStart(12, '0'), utf8Bytes(name));
    }
  }
  if (next > 0) await order.put('next', utf8Bytes(String(next)));
}

/**
 * Up to release 0.3, every holder of large content published a provider record. These records can
 * fill the table, and kad-dht would renew them forever. The few that are needed are published again
 * by the first repair pass.
 */
async function dropProviderRecords(root: KeyValue): Promise<void> {
  const blocks = root.sub('blocks');
  // Releases 0.4 to 0.7 wrote this row after they had done the same.
  if ((await blocks.get('m/withdrawn')) !== undefined) return;
  for await (const [pin] of blocks.entries('p/')) {
    const hash = multihashOf(pin.slice('p/'.length));
    if (hash === undefined) continue;
    for await (const [key] of root.entries(`/dht/provider/${hash}/`)) await root.del(key);
  }
}

/** The part of a CID by which kad-dht stores its providers. Undefined for a damaged CID. */
const multihashOf = (cid: string): string | undefined =>
  /^bafkrei[a-h][a-z2-7]{50}[aeimquy4]$/.test(cid)
    ? toBase32(CID.parse(cid).multihash.bytes)
    : undefined;
