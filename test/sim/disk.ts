/**
 * A simulated disk with LevelDB's durability. A synced write also makes all earlier writes durable.
 * A power failure loses a suffix of the unsynced writes, and a process crash loses none. A batch is
 * kept or lost as a whole. Writes take time and complete in order, as in
 * src/storage/group-commit.ts.
 */
import { BzzzError } from '../../src/base/errors.ts';
import type { KeyValue, KeyValueOp } from '../../src/base/ports.ts';

/**
 * The process that uses the disk. It may crash at any stage of a write, which then never returns.
 */
export interface DiskUser {
  passes(moment: 'write' | 'written' | 'sync' | 'synced'): Promise<void>;
  /** Never resolves if the process has crashed. */
  lives(): Promise<void>;
}

/** A user that never crashes, such as a command that runs while the daemon is down. */
export const STEADY_USER: DiskUser = { passes: async () => {}, lives: async () => {} };

/** Returns a store, and a function that cuts its power, which loses all unsynced writes. */
export function storeWithPowerCut(): { readonly kv: KeyValue; readonly losePower: () => void } {
  const disk = new Disk();
  return { kv: disk.port(STEADY_USER), losePower: () => disk.losePower(1) };
}

interface Undo {
  readonly key: string;
  readonly before: Uint8Array | undefined;
  /** The same object for all changes of one batch. */
  readonly batch: object;
}

export class Disk {
  readonly #now: Map<string, Uint8Array>;
  /** Undo records for the unsynced writes, oldest first. */
  #tail: Undo[] = [];
  /** The latest write of each process. */
  readonly #last = new WeakMap<DiskUser, Promise<void>>();
  /** If true, every write fails. */
  full = false;

  constructor(contents: ReadonlyMap<string, Uint8Array> = new Map()) {
    this.#now = new Map(contents);
  }

  /** The current contents, including unsynced writes. */
  get contents(): ReadonlyMap<string, Uint8Array> {
    return this.#now;
  }

  /** Whether a key exists and would survive a power failure. */
  isSynced(key: string): boolean {
    return this.#now.has(key) && !this.#tail.some((undo) => undo.key === key);
  }

  keys(prefix: string): readonly string[] {
    return [...this.#now.keys()].filter((key) => key.startsWith(prefix)).sort();
  }

  /** Deletes a key permanently and without a write, as if a file were lost. */
  lose(key: string): void {
    this.#tail = this.#tail.filter((undo) => undo.key !== key);
    this.#now.delete(key);
  }

  /** Changes one byte in the middle of a value, without a write. */
  damage(key: string): void {
    const value = this.#now.get(key);
    if (value === undefined) return;
    this.lose(key);
    this.#now.set(
      key,
      value.map((byte, i) => (i === value.length >> 1 ? byte + 1 : byte)),
    );
  }

  /**
   * Rolls back the newest unsynced writes.
   * @param share the fraction of the changes to roll back, rounded up to whole batches.
   */
  losePower(share: number): void {
    const oldest = this.#tail[this.#tail.length - Math.ceil(this.#tail.length * share)];
    const from = this.#tail.findIndex(({ batch }) => batch === oldest?.batch);
    for (const { key, before } of from < 0 ? [] : this.#tail.slice(from).reverse()) {
      if (before === undefined) this.#now.delete(key);
      else this.#now.set(key, before);
    }
    this.#tail = [];
  }

  /** Returns the store for one process. After that process crashes, no call completes. */
  port(process: DiskUser, prefix = ''): KeyValue {
    const write = async (ops: readonly KeyValueOp[], sync = false): Promise<void> => {
      const before = this.#last.get(process);
      const ready = process.passes(sync ? 'sync' : 'write').then(() => before);
      this.#last.set(process, ready);
      await ready;
      if (this.full) throw new BzzzError('DISK_FAILED', 'no space left');
      const batch = {};
      for (const op of ops) this.#apply(prefix, op, batch);
      if (sync) this.#tail = [];
      await process.passes(sync ? 'synced' : 'written');
    };
    return {
      get: async (key) => {
        await process.lives();
        return this.#now.get(prefix + key)?.slice();
      },
      put: (key, value, options) => write([{ type: 'put', key, value }], options?.sync),
      del: (key, options) => write([{ type: 'del', key }], options?.sync),
      batch: (ops, options) => write(ops, options?.sync),
      entries: (begin = '', from = begin) => this.#entries(process, prefix, begin, from),
      sub: (name) => this.port(process, `${prefix}${name}!`),
    };
  }

  async *#entries(process: DiskUser, prefix: string, begin: string, from: string) {
    await process.lives();
    for (const key of this.keys(prefix + begin)) {
      if (key < prefix + from) continue;
      const value = this.#now.get(key);
      if (value !== undefined) yield [key.slice(prefix.length), value.slice()] as const;
    }
  }

  #apply(prefix: string, op: KeyValueOp, batch: object): void {
    const key = prefix + op.key;
    this.#tail.push({ key, before: this.#now.get(key), batch });
    if (op.type === 'put') this.#now.set(key, op.value.slice());
    else this.#now.delete(key);
  }
}
