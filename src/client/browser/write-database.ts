/**
 * The outbox's storage in browsers. It keeps queued writes in IndexedDB, which all tabs of the
 * origin share. A Web Lock ensures that only one tab delivers them.
 * @module
 */
import { BzzzError, type ErrorShape } from '../../base/errors.ts';
import type { QueuedWrite } from '../outbox.ts';
import type { WriteStore } from '../write-store.ts';
import type { BrowserWorld, Database, DatabaseStore } from './world.ts';

const NAME = 'bzzz-outbox';
/** Two object stores with the same keys, so that listing the writes does not read their content. */
const WRITES = 'writes';
const CONTENTS = 'contents';

/** @param browser the browser's globals, which tests replace. */
export class WriteDatabase implements WriteStore {
  readonly #world: Pick<BrowserWorld, 'indexedDB' | 'navigator'>;
  #database: Promise<Database> | undefined;

  constructor(world: Pick<BrowserWorld, 'indexedDB' | 'navigator'>) {
    this.#world = world;
  }

  async list(): Promise<readonly QueuedWrite[]> {
    return this.#do('readonly', (writes) => writes.getAll());
  }

  content(id: string): Promise<Uint8Array | undefined> {
    return this.#do('readonly', (_, contents) => contents.get(id));
  }

  async add(write: QueuedWrite, content: Uint8Array): Promise<void> {
    await this.#do('readwrite', (writes, contents) => {
      contents.put(content, write.id);
      return writes.put(write, write.id);
    });
  }

  async mark(id: string, refused: ErrorShape | null): Promise<void> {
    const write = await this.#do<QueuedWrite | undefined>('readonly', (writes) => writes.get(id));
    if (write !== undefined) {
      await this.#do('readwrite', (writes) => writes.put({ ...write, refused }, id));
    }
  }

  async remove(id: string): Promise<void> {
    await this.#do('readwrite', (writes, contents) => {
      contents.delete(id);
      return writes.delete(id);
    });
  }

  async exclusively(work: () => Promise<void>): Promise<boolean> {
    return this.#world.navigator.locks.request(NAME, { ifAvailable: true }, async (lock) => {
      if (lock !== null) await work();
      return lock !== null;
    });
  }

  #open(): Promise<Database> {
    this.#database ??= new Promise((done, fail) => {
      const asked = this.#world.indexedDB.open(NAME, 1);
      asked.onupgradeneeded = () => {
        for (const store of [WRITES, CONTENTS]) asked.result.createObjectStore(store);
      };
      const forget = (): void => {
        this.#database = undefined;
      };
      asked.onsuccess = () => {
        asked.result.onclose = forget;
        done(asked.result);
      };
      asked.onerror = () => {
        forget();
        fail(failed(asked.error));
      };
    });
    return this.#database;
  }

  /** Runs a transaction, and resolves when it is durable. */
  async #do<T>(
    mode: 'readonly' | 'readwrite',
    work: (writes: DatabaseStore, contents: DatabaseStore) => { readonly result: unknown },
  ): Promise<T> {
    const database = await this.#open();
    return new Promise((done, fail) => {
      const change = database.transaction([WRITES, CONTENTS], mode, { durability: 'strict' });
      const asked = work(change.objectStore(WRITES), change.objectStore(CONTENTS));
      change.oncomplete = () => done(asked.result as T);
      change.onabort = () => fail(failed(change.error));
    });
  }
}

const failed = (cause: unknown): BzzzError =>
  new BzzzError('DISK_FAILED', 'the browser did not keep the write', {
    why: cause instanceof Error ? cause.message : 'it gave no reason',
    hint: 'make room, or allow this page to store data',
  });
