/**
 * Reads rows for the steps of a migration, which must not fail because of a damaged row.
 * @module
 */
import type { z } from 'zod';
import { decode } from '../../base/codec.ts';
import { BzzzError } from '../../base/errors.ts';

/**
 * Decodes a DAG-CBOR row. To rewrite the row, use `z.looseObject`, which keeps the other fields.
 * @returns undefined if the row is missing, is damaged or has another shape.
 */
export function readRow<T>(schema: z.ZodType<T>, bytes: Uint8Array | undefined): T | undefined {
  if (bytes === undefined) return undefined;
  try {
    return decode('row', schema, bytes, bytes.length);
  } catch (thrown) {
    if (thrown instanceof BzzzError && thrown.code === 'BAD_MESSAGE') return undefined;
    throw thrown;
  }
}
