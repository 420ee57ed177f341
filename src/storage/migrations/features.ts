/**
 * In formats 3 to 5, the row `node!format` listed the features in use, and they determined the
 * format. Two of them became marker files (list-markers.ts).
 * @module
 */
import { z } from 'zod';
import { field } from '../../base/codec.ts';
import type { KeyValue } from '../../base/ports.ts';
import { readRow } from './rows.ts';

const MARKED_LISTS = ['recovery', 'access'] as const;

const rowSchema = z.object({ v: field.uint, features: z.array(z.string()).default([]) });

/**
 * Returns the lists that an unmigrated store has stored.
 * @param fileFormat the format in the file of a damaged directory. If the row does not explain it,
 * the row is lost or outdated, and the host may have had either list.
 */
export async function listsAmongFeatures(
  root: KeyValue,
  fileFormat = 1,
): Promise<readonly (typeof MARKED_LISTS)[number][]> {
  const row = readRow(rowSchema, await root.get('node!format'));
  if (fileFormat >= 3 && fileFormat <= 5 && (row?.v ?? 1) < fileFormat) return MARKED_LISTS;
  return MARKED_LISTS.filter((list) => row?.features.includes(list));
}
