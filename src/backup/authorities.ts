/**
 * The managed CAs in backups. They come back waiting, because certificates may have been revoked
 * after the file was saved.
 * @module
 */
import { encode } from '../base/codec.ts';
import type { KeyValue } from '../base/ports.ts';
import { managedKeyOf } from '../ca/managed-key.ts';
import type { CaState } from '../ca/state/ca-state.ts';
import { CA_TABLE, ROWS } from '../ca/state/rows.ts';
import type { KeyEntry } from '../mpc/keys/key-entry.ts';
import type { BackupItem } from './contents.ts';

export async function* caItems(
  root: KeyValue,
  { key, lists }: CaState,
): AsyncGenerator<BackupItem> {
  for await (const [row, value] of root.sub(CA_TABLE).entries(`${key.keyId}/`)) {
    if (!row.startsWith(ROWS.list(key.keyId, '')))
      yield { table: CA_TABLE, row: [row, new Uint8Array(value)] };
  }
  // The scan could miss both a list and the one that replaces it.
  for (const { id, encoded } of lists.state.lists)
    yield { table: CA_TABLE, row: [ROWS.list(key.keyId, id), new Uint8Array(encoded)] };
}

/** Keeps a restored host from signing revocation lists until it has caught up or is resumed. */
export const markAuthoritiesRestored = (
  root: KeyValue,
  keys: readonly KeyEntry[],
  savedAtMs: number,
): Promise<void> =>
  root.sub(CA_TABLE).batch(
    keys
      .filter((entry) => managedKeyOf(entry) !== undefined)
      .map(({ key }) => ({
        type: 'put',
        key: ROWS.waiting(key.keyId),
        value: encode(savedAtMs),
      })),
  );
