/**
 * An undo log for failed writes. If only the fsync of a write fails, LevelDB does not apply the write,
 * but may replay it from its log when the database is reopened. The caller has by then continued from
 * the old state, and its later writes would be mixed with the replayed one.
 *
 * Only rows that no reader has seen are undone, so a failed write still takes effect in two cases:
 *
 * - The process ends before the database is reopened. The failed write is then the last.
 * - A file is removed during the write, which LevelDB has then applied (removed-files.ts).
 * @module
 */
import { equalBytes } from '../base/bytes.ts';
import type { KeyValueOp } from '../base/ports.ts';

type Value = Uint8Array | undefined;

const isSame = (a: Value, b: Value): boolean => (a && b ? equalBytes(a, b) : a === b);

export class UndoLog {
  readonly #read: (key: string) => Value;
  readonly #before = new Map<string, Value>();

  constructor(read: (key: string) => Value) {
    this.#read = read;
  }

  /** Call it after a write to these keys has failed, and before the database is reopened. */
  record(keys: readonly string[]): void {
    try {
      const rows = keys.map((key) => [key, this.#read(key)] as const);
      for (const [key, value] of rows) this.#before.set(key, value);
    } catch {
      // Reads fail too. Undo none of the write, so that it stays atomic. Its caller gets its error.
    }
  }

  /** Restores the rows that reopening has changed. If it throws, it can be repeated. */
  async rollBack(write: (ops: readonly KeyValueOp[]) => Promise<void>): Promise<void> {
    const ops = [...this.#before]
      .filter(([key, value]) => !isSame(value, this.#read(key)))
      .map(
        ([key, value]): KeyValueOp => (value ? { type: 'put', key, value } : { type: 'del', key }),
      );
    if (ops.length > 0) await write(ops);
    this.#before.clear();
  }
}
