/**
 * Format 6: all session records share the prefix `s/` and contain their note. The stored approvals
 * and denials of the policy `approve` are deleted, because such a key no longer signs or decrypts.
 * @module
 */
import { z } from 'zod';
import { encode } from '../../base/codec.ts';
import type { KeyValue } from '../../base/ports.ts';
import { readRow } from './rows.ts';

const recordSchema = z.looseObject({ v: z.literal(1) });

export async function migrateSessions(root: KeyValue): Promise<void> {
  const sessions = root.sub('sessions');
  for (const prefix of ['a/', 'n/']) {
    for await (const [key] of sessions.entries(prefix)) await sessions.del(key);
  }
  for await (const [key, bytes] of sessions.entries('s2/')) {
    const moved = key.replace('s2/', 's/');
    if ((await sessions.get(moved)) === undefined) await sessions.put(moved, bytes);
    await sessions.del(key);
  }
  for await (const [key, bytes] of sessions.entries('m/')) {
    const recordKey = key.replace('m/', 's/');
    const stored = await sessions.get(recordKey);
    // A note whose session was evicted is only deleted.
    if (stored !== undefined) {
      const [record, meta] = [readRow(recordSchema, stored), readRow(z.string(), bytes)];
      if (record === undefined || meta === undefined) continue;
      await sessions.put(recordKey, encode({ meta, ...record }));
    }
    await sessions.del(key);
  }
}
