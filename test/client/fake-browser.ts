/**
 * Test support: a fake of the parts of IndexedDB and Web Locks that the outbox uses. A transaction
 * completes after its last request.
 */
import type { BrowserGlobals, DatabaseStore } from '../../src/client/browser/globals.ts';

type Globals = Pick<BrowserGlobals, 'indexedDB' | 'navigator'>;

const idbRequest = <T>(result: T) => ({ result, error: null, onsuccess: null, onerror: null });

function storeOf(rows: Map<string, unknown>): DatabaseStore {
  return {
    get: (key) => {
      const request = { ...idbRequest(rows.get(key)), onsuccess: null as (() => void) | null };
      queueMicrotask(() => request.onsuccess?.());
      return request;
    },
    getAll: () => idbRequest([...rows].sort(([a], [b]) => (a < b ? -1 : 1)).map(([, row]) => row)),
    put: (value, key) => {
      rows.set(key, structuredClone(value));
      return idbRequest(key);
    },
    delete: (key) => {
      rows.delete(key);
      return idbRequest(undefined);
    },
  };
}

/** @param aborts the errors with which the next transactions abort. */
export function fakeBrowser(aborts: Error[] = []): Globals {
  const stores = new Map<string, Map<string, unknown>>();
  const locks = new Set<string>();
  const database = {
    close: () => undefined,
    createObjectStore: (name: string) => stores.set(name, new Map()),
    transaction: () => {
      const error = aborts.shift();
      const before = structuredClone(stores);
      const transaction = {
        error,
        onabort: null as (() => void) | null,
        oncomplete: null as (() => void) | null,
        objectStore: (name: string) => storeOf((error ? undefined : stores.get(name)) ?? new Map()),
        abort: () => {
          for (const [name, rows] of before) stores.set(name, rows);
        },
      };
      setImmediate(() => (error ? transaction.onabort : transaction.oncomplete)?.());
      return transaction;
    },
  };
  return {
    indexedDB: {
      open: () => {
        const opening = {
          ...idbRequest(database),
          onsuccess: null as (() => void) | null,
          onupgradeneeded: null as (() => void) | null,
        };
        setImmediate(() => {
          if (stores.size === 0) opening.onupgradeneeded?.();
          opening.onsuccess?.();
        });
        return opening;
      },
    },
    navigator: {
      onLine: true,
      locks: {
        async request(name, _options, work) {
          const isFree = !locks.has(name);
          if (isFree) locks.add(name);
          try {
            return await work(isFree ? {} : null);
          } finally {
            if (isFree) locks.delete(name);
          }
        },
      },
    },
  };
}
