/**
 * The managed CAs in a restored host. They come back waiting, because certificates may have been revoked
 * after the file was saved.
 * @module
 */
import { encode } from '../base/codec.ts';
import type { KeyValue } from '../base/ports.ts';
import { managedKeyOf } from '../ca/managed-key.ts';
import { CA_TABLE, ROWS } from '../ca/state/rows.ts';
import type { KeyEntry } from '../mpc/keys/key-entry.ts';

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
