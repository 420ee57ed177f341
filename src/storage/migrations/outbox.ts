/**
 * Format 6: a row of the outbox lists several signing results, under a sequence number. Earlier
 * releases stored one result under its address.
 * @module
 */
import { z } from 'zod';
import { encode } from '../../base/codec.ts';
import type { KeyValue } from '../../base/ports.ts';
import { readRow } from './rows.ts';

const oldRow = z.object({ v: z.literal(1), record: z.instanceof(Uint8Array) });

export async function migrateOutbox(root: KeyValue): Promise<void> {
  const outbox = root.sub('results');
  for await (const [address, value] of outbox.entries()) {
    const record = readRow(oldRow, value)?.record;
    if (record === undefined) continue;
    await outbox.del(address);
    // This key sorts before all sequence numbers.
    await outbox.put(`-${address}`, encode({ v: 2, results: [{ address, record }] }));
  }
}
