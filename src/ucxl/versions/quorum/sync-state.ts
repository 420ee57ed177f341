/**
 * The stored roster epochs up to which this host is synced (roster/quorums.ts). Backups and
 * snapshots leave the row out, because a restored host has lost what it describes.
 * @module
 */
import { z } from 'zod';
import { decode, encode, field } from '../../../base/codec.ts';
import type { KeyValue, KeyValueOp } from '../../../base/ports.ts';
import { SerialQueue } from '../../../base/serial-queue.ts';
import type { Synced } from '../../../roster/quorums.ts';

const KEY = 'synced';
const schema = z.object({
  members: field.uint.exactOptional(),
  voters: field.uint.exactOptional(),
  restored: z.literal(true).exactOptional(),
});

/** The write that marks a data directory as restored. */
export const MARK_UNSYNCED: KeyValueOp = {
  type: 'put',
  key: KEY,
  value: encode({ restored: true }),
};

export class SyncState {
  readonly #kv: KeyValue;
  readonly #writes = new SerialQueue();
  #current: Synced;
  #invalidations = 0;

  private constructor(kv: KeyValue, current: Synced) {
    this.#kv = kv;
    this.#current = current;
  }

  /**
   * Call this before the network starts, so that a new host has the row before its admission.
   * @param epoch applies if none is stored: 0 for a host that is not a member yet, and otherwise
   * the roster's epoch, because the data is from a release that did not track this.
   * @throws DISK_FAILED; BAD_MESSAGE.
   */
  static async open(kv: KeyValue, epoch: number): Promise<SyncState> {
    const bytes = await kv.get(KEY);
    const stored = bytes && decode('synced epochs', schema, bytes, 128);
    const current = { members: epoch, voters: epoch, ...stored };
    if (stored?.members === undefined) await kv.put(KEY, encode(current), { sync: true });
    return new SyncState(kv, current);
  }

  get current(): Synced {
    return this.#current;
  }

  /**
   * Begins a sync. The returned function stores its result, unless `invalidate` was called since.
   * It throws DISK_FAILED.
   */
  begin(): (synced: Synced) => Promise<void> {
    const invalidations = this.#invalidations;
    const isValid = (): boolean => invalidations === this.#invalidations;
    return (synced) =>
      this.#writes.run(async () => {
        if (isValid()) await this.#kv.put(KEY, encode(synced), { sync: true });
        if (isValid()) this.#current = synced;
      });
  }

  /**
   * Takes back a claim. This applies at once, even if the write fails.
   * @throws DISK_FAILED.
   */
  invalidate(synced: Synced): Promise<void> {
    this.#invalidations++;
    this.#current = synced;
    return this.#writes.run(() => this.#kv.put(KEY, encode(synced), { sync: true, retry: true }));
  }
}
