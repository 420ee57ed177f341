/** Makes the commits of a real LevelDB fail, below all of the store's own layers. */
import type { KeyValueOp } from '../../src/base/ports.ts';
import type { Store } from '../../src/storage/store.ts';

/** The methods through which abstract-level calls LevelDB. */
interface Native {
  _batch(ops: readonly KeyValueOp[], options: object): Promise<void>;
  _close(): Promise<void>;
}

/** `logged` is a failed fsync: the write is invisible until the database is reopened. */
export type Failure = 'lost' | 'logged';

/** @param decide returns how a commit fails, or undefined if it succeeds. */
export function failCommits(
  { db }: Store,
  decide: (ops: readonly KeyValueOp[]) => Failure | undefined,
): void {
  const native = db as unknown as Native;
  const [batch, close] = [native._batch.bind(db), native._close.bind(db)];
  const logged: KeyValueOp[] = [];
  native._batch = async (ops, options) => {
    const failure = decide(ops);
    if (failure === undefined) return batch(ops, options);
    if (failure === 'logged') logged.push(...ops);
    throw Object.assign(new Error('IO error: No space left on device'), { code: 'LEVEL_IO_ERROR' });
  };
  native._close = async () => {
    if (logged.length > 0) await batch(logged.splice(0), {});
    await close();
  };
}
