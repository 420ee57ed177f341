/**
 * The storage interface of the client's outbox (its queue of undelivered writes), and an in-memory
 * implementation.
 * @module
 */
import type { ErrorShape } from '../base/errors.ts';
import type { Base, QueuedWrite } from './outbox-policy.ts';

/** Several programs may have the same store open at once. */
export interface WriteStore {
  /** Lists the writes, oldest first. */
  list(): Promise<readonly QueuedWrite[]>;
  /** Returns undefined if another program has removed the write. */
  content(id: string): Promise<Uint8Array | undefined>;
  /** Resolves when the write is durable. */
  add(write: QueuedWrite, content: Uint8Array): Promise<void>;
  /**
   * Marks a write as rejected by a daemon (a dead letter), or as pending again if `refused` is
   * null.
   */
  mark(id: string, refused: ErrorShape | null): Promise<void>;
  /** Durably changes the version that a write may replace. */
  rebase(id: string, base: Base): Promise<void>;
  /** Does nothing if the write does not exist. */
  remove(id: string): Promise<void>;
  /**
   * Runs `work` under a lock that is shared between programs. If the lock fails to exclude another
   * program, each write's idempotency key still prevents duplicates.
   * @returns false if another program holds the lock.
   */
  exclusively(work: () => Promise<void>): Promise<boolean>;
}

/** Creates a store that lasts only as long as the process. */
export function memoryWrites(): WriteStore {
  const writes = new Map<string, { readonly write: QueuedWrite; readonly content: Uint8Array }>();
  async function update(id: string, fields: Partial<QueuedWrite>): Promise<void> {
    const found = writes.get(id);
    if (found !== undefined) writes.set(id, { ...found, write: { ...found.write, ...fields } });
  }
  return {
    list: async () => [...writes.values()].map(({ write }) => write),
    content: async (id) => writes.get(id)?.content,
    add: async (write, content) => void writes.set(write.id, { write, content }),
    mark: (id, refused) => update(id, { refused }),
    rebase: update,
    remove: async (id) => void writes.delete(id),
    async exclusively(work) {
      await work();
      return true;
    },
  };
}
