/**
 * Stores the confirmations of key changes (certificate/confirmation.ts), one row per key. The rows
 * are in the keyring's namespace, so backups include them. The reader verifies the signatures.
 * @module
 */
import type { KeyId } from '../../base/brands.ts';
import { decode, encode } from '../../base/codec.ts';
import { errorText } from '../../base/errors.ts';
import { CHECK_DISK } from '../../base/hints.ts';
import { LIMITS } from '../../base/limits.ts';
import type { KeyValue, Logger } from '../../base/ports.ts';
import { confirmationList } from '../certificate/confirmation.ts';

const PREFIX = 'k/';

export class ConfirmationRows {
  readonly #kv: KeyValue;
  readonly #rows = new Map<string, readonly Uint8Array[]>();

  constructor(kv: KeyValue) {
    this.#kv = kv;
  }

  async load(log: Logger): Promise<void> {
    for await (const [row, bytes] of this.#kv.entries(PREFIX)) {
      try {
        this.#rows.set(row, decode('confirmations', confirmationList, bytes, LIMITS.recordBytes));
      } catch (error) {
        // Not fatal: the holders send their confirmations again.
        log.warn(
          { row, error: errorText(error), hint: CHECK_DISK },
          'skipped corrupt confirmations of a key change on disk',
        );
      }
    }
  }

  get(keyId: KeyId): readonly Uint8Array[] {
    return this.#rows.get(PREFIX + keyId) ?? [];
  }

  /** @throws DISK_FAILED. */
  async put(keyId: KeyId, envelopes: readonly Uint8Array[]): Promise<void> {
    await this.#kv.put(PREFIX + keyId, encode(envelopes), { sync: true });
    this.#rows.set(PREFIX + keyId, envelopes);
  }

  /** @throws DISK_FAILED. */
  async delete(keyId: KeyId): Promise<void> {
    if (this.#rows.delete(PREFIX + keyId)) await this.#kv.del(PREFIX + keyId);
  }
}
