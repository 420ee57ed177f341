/**
 * The public keys of revoked, unexpired certificates. They count as stolen, unless the revocation
 * was marked as routine.
 *
 * The mark is not in the signed list, which has no reason codes. A holder stores it
 * when it agrees to sign the revocation, and never takes it from a peer. It holds only for
 * that list's date, so a faulty host cannot set it in advance. Without it, the key stays refused.
 * @module
 */
import { taggedHashHex } from '../../base/bytes.ts';
import { decode, encode } from '../../base/codec.ts';
import { errorText } from '../../base/errors.ts';
import { SerialQueue } from '../../base/serial-queue.ts';
import type { Entry, Serial } from '../types.ts';
import type { CertificateInventory } from './inventory.ts';
import { expiryCutoff, type RevocationState } from './revocations.ts';
import { ROWS, type StateDeps, timeField } from './rows.ts';

/** @param subjectKey the result of `X509Format.subjectKey`. */
export const keyHashOf = (subjectKey: Uint8Array): string =>
  taggedHashHex('bzzz/ca/subject-key', subjectKey);

export class RevokedKeys {
  readonly #deps: StateDeps;
  readonly #inventory: CertificateInventory;
  readonly #lists: () => RevocationState;
  readonly #queue = new SerialQueue();
  /** The dates of the routine revocations. */
  readonly #routine = new Map<Serial, number>();
  /** Read from the stored certificates on first use, so the inventory needs no index of keys. */
  readonly #hashes = new WeakMap<Entry, string>();

  constructor(deps: StateDeps, inventory: CertificateInventory, lists: () => RevocationState) {
    this.#deps = deps;
    this.#inventory = inventory;
    this.#lists = lists;
  }

  async load(): Promise<void> {
    const prefix = this.#rowOf('');
    for await (const [row, bytes] of this.#deps.kv.entries(prefix)) {
      try {
        this.#routine.set(row.slice(prefix.length), decode('date', timeField, bytes, 16));
      } catch (error) {
        this.#deps.log.warn({ row, error: errorText(error) }, 'ignored a corrupt CA row');
      }
    }
  }

  /** Maps the hash of each key to the serial of a revoked certificate. Empty for an SSH CA. */
  async all(): Promise<ReadonlyMap<string, Serial>> {
    const { x509 } = this.#deps.format();
    const now = this.#deps.clock.wallMs();
    const found = new Map<string, Serial>();
    if (x509 === undefined) return found;
    for (const serial of this.#lists().entries.keys()) {
      if (this.#isRoutine(serial)) continue;
      for (const entry of this.#inventory.bySerial(serial)) {
        if (entry.until <= now) continue;
        let hash = this.#hashes.get(entry);
        if (hash === undefined) {
          const bytes = await this.#inventory.bytesOf(entry.id);
          const key = bytes && x509.subjectKey(bytes);
          if (key === undefined) continue;
          hash = keyHashOf(key);
          this.#hashes.set(entry, hash);
        }
        found.set(hash, serial);
      }
    }
    return found;
  }

  /** Marks serials that a list of this date revokes. An earlier revocation without a mark gets none. */
  markRoutine(serials: readonly Serial[], date: number): Promise<void> {
    return this.#queue.run(async () => {
      const { entries } = this.#lists();
      const marked = serials.filter((serial) => !entries.has(serial) || this.#isRoutine(serial));
      if (marked.length === 0) return;
      await this.#deps.kv.batch(
        marked.map((serial) => ({ type: 'put', key: this.#rowOf(serial), value: encode(date) })),
        { sync: true },
      );
      for (const serial of marked) this.#routine.set(serial, date);
    });
  }

  /** Call it after the serials are in this host's list, so that they cannot be marked again. */
  unmark(serials: readonly Serial[]): Promise<void> {
    return this.#queue.run(async () => {
      const marked = serials.filter((serial) => this.#routine.has(serial));
      if (marked.length === 0) return;
      await this.#deps.kv.batch(
        marked.map((serial) => ({ type: 'del', key: this.#rowOf(serial) })),
        { sync: true },
      );
      for (const serial of marked) this.#routine.delete(serial);
    });
  }

  prune(): Promise<void> {
    const cutoff = expiryCutoff(this.#lists().newest, this.#deps.key());
    const old = [...this.#routine].filter(([, date]) => date <= cutoff);
    return this.unmark(old.map(([serial]) => serial));
  }

  #isRoutine(serial: Serial): boolean {
    const date = this.#routine.get(serial);
    return date !== undefined && date === this.#lists().entries.get(serial);
  }

  #rowOf(serial: Serial): string {
    return ROWS.routine(this.#deps.key().keyId, serial);
  }
}
