/**
 * Format 6: active host tokens share one table, and `decrypt:*` has a null key, like `sign`. The scope
 * `approve` is dropped, because no operation accepts it.
 * @module
 */
import { z } from 'zod';
import { encode } from '../../base/codec.ts';
import type { KeyValue } from '../../base/ports.ts';
import { readRow } from './rows.ts';

/** The key ID that stood for every key. */
const EVERY_KEY = '0'.repeat(64);

const tokenSchema = z.looseObject({ may: z.array(z.looseObject({ scope: z.string() })) });
const rotatedSchema = z.looseObject({ token: z.instanceof(Uint8Array) });

export async function migrateTokens(root: KeyValue): Promise<void> {
  const [tokens, separate] = [root.sub('tokens'), root.sub('decrypt-tokens')];
  for await (const [id, bytes] of separate.entries()) {
    if ((await tokens.get(id)) === undefined) await tokens.put(id, bytes);
    await separate.del(id);
  }
  for (const table of [tokens, root.sub('suspended-tokens')]) {
    for await (const [id, bytes] of table.entries()) {
      const token = migrated(bytes);
      if (token) await table.put(id, token);
    }
  }
  const rotated = root.sub('rotated-tokens');
  for await (const [id, bytes] of rotated.entries()) {
    const row = readRow(rotatedSchema, bytes);
    const token = row && migrated(row.token);
    if (token) await rotated.put(id, encode({ ...row, token }));
  }
}

/** @returns undefined if the token needs no change. */
function migrated(bytes: Uint8Array): Uint8Array | undefined {
  const token = readRow(tokenSchema, bytes);
  if (token === undefined) return undefined;
  const every = token.may.filter(({ scope, key }) => scope === 'decrypt' && key === EVERY_KEY);
  const may = token.may.filter(({ scope }) => scope !== 'approve');
  if (every.length === 0 && may.length === token.may.length) return undefined;
  for (const permission of every) permission.key = null;
  return encode({ ...token, may });
}
