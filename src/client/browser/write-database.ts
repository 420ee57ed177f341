/**
 * The browser's storage for the outbox, the client's queue of writes that no daemon has accepted
 * yet. It keeps the writes in IndexedDB, which all tabs of the origin share. A Web Lock ensures
 * that only one tab delivers them.
 * @module
 */
import { BzzzError, type ErrorShape } from '../../base/errors.ts';
import type { Base, QueuedWrite } from '../outbox-policy.ts';
import type { WriteStore } from '../write-store.ts';
import type { BrowserGlobals, Database, DatabaseStore } from './globals.ts';

const NAME = 'bzzz-outbox';
/** Two object stores with the same keys, so that listing the writes does not read their content. */
const WRITES = 'writes';
const CONTENTS = 'contents';
const STORES = [WRITES, CONTENTS];
/** A transaction that takes longer is started again. */
const STALLED_MS = 3_000;

type Work = (writes: DatabaseStore, contents: DatabaseStore) => { readonly result: unknown };

/** @param browser the browser's globals, which tests replace. */
export class WriteDatabase implements WriteStore {
  readonly #browser: Pick<BrowserGlobals, 'indexedDB' | 'navigator'>;

  constructor(browser: Pick<BrowserGlobals, 'indexedDB' | 'navigator'>) {
    this.#browser = browser;
  }

  async list(): Promise<readonly QueuedWrite[]> {
    return this.#transact('readonly', (writes) => writes.getAll());
  }

  content(id: string): Promise<Uint8Array | undefined> {
    return this.#transact('readonly', (_, contents) => contents.get(id));
  }

  async add(write: QueuedWrite, content: Uint8Array): Promise<void> {
    await this.#transact('readwrite', (writes, contents) => {
      contents.put(content, write.id);
      return writes.put(write, write.id);
    });
  }

  mark(id: string, refused: ErrorShape | null): Promise<void> {
    return this.#update(id, { refused });
  }

  rebase(id: string, base: Base): Promise<void> {
    return this.#update(id, base);
  }

  async #update(id: string, fields: Partial<QueuedWrite>): Promise<void> {
    await this.#transact('readwrite', (writes) => {
      const request = writes.get(id);
      request.onsuccess = () => {
        if (request.result) writes.put({ ...request.result, ...fields }, id);
      };
      return request;
    });
  }

  async remove(id: string): Promise<void> {
    await this.#transact('readwrite', (writes, contents) => {
      contents.delete(id);
      return writes.delete(id);
    });
  }

  async exclusively(work: () => Promise<void>): Promise<boolean> {
    return this.#browser.navigator.locks.request(NAME, { ifAvailable: true }, async (lock) => {
      if (lock !== null) await work();
      return lock !== null;
    });
  }

  /**
   * Runs a transaction, and resolves when it is durable. Clearing the site's data closes all
   * connections and aborts their transactions, so each transaction has its own connection and is
   * retried once. Chromium can also leave such a transaction pending forever.
   * @param work must be idempotent.
   */
  #transact<T>(mode: 'readonly' | 'readwrite', work: Work): Promise<T> {
    const attempt = async (): Promise<T> => {
      const database = await this.#open();
      return new Promise<T>((done, fail) => {
        const transaction = database.transaction(STORES, mode, { durability: 'strict' });
        transaction.onabort = () => fail(transaction.error);
        try {
          const request = work(transaction.objectStore(WRITES), transaction.objectStore(CONTENTS));
          transaction.oncomplete = () => done(request.result as T);
        } catch (thrown) {
          fail(thrown);
          transaction.abort();
        }
      }).finally(() => database.close());
    };
    const retried = (): Promise<T> => attempt().catch(attempt).catch(throwDiskFailed);
    const stalled = Promise.withResolvers<T>();
    const timer = setInterval(() => retried().then(stalled.resolve, stalled.reject), STALLED_MS);
    return Promise.race([retried(), stalled.promise]).finally(() => clearInterval(timer));
  }

  #open(): Promise<Database> {
    return new Promise((done, fail) => {
      const request = this.#browser.indexedDB.open(NAME, 1);
      request.onupgradeneeded = () => {
        for (const store of STORES) request.result.createObjectStore(store);
      };
      request.onsuccess = () => done(request.result);
      request.onerror = () => fail(request.error);
    });
  }
}

function throwDiskFailed(cause: unknown): never {
  throw new BzzzError('DISK_FAILED', 'the browser failed to store the queued write', {
    why: cause instanceof Error ? cause.message : 'unknown error',
    hint: 'free up disk space, or allow this site to store data',
  });
}
