/**
 * Format 6: a host keeps no record of its last backup, and the record of its last automatic snapshot
 * has the file's size and disk.
 * @module
 */
import { z } from 'zod';
import { encode } from '../../base/codec.ts';
import type { KeyValue } from '../../base/ports.ts';
import { readRow } from './rows.ts';

const scheduleSchema = z.looseObject({ last: z.looseObject({}) });

export async function migrateSnapshots(root: KeyValue): Promise<void> {
  const node = root.sub('node');
  for (const key of ['backup', 'backup-keys']) if (await node.get(key)) await node.del(key);
  // Releases 0.4 and 0.5 did not record them. Without a last snapshot, the host saves a new one.
  const row = readRow(scheduleSchema, await node.get('snapshot-schedule'));
  if (row && !('bytes' in row.last && 'location' in row.last))
    await node.put('snapshot-schedule', encode({ ...row, last: null }));
}
