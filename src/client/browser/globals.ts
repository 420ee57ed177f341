/**
 * Minimal types for the browser APIs that the client uses. They are declared here because the rest
 * of the project runs in Node and must not see the DOM's global types.
 * @module
 */

interface DatabaseRequest<T> {
  readonly result: T;
  readonly error: unknown;
  onsuccess: (() => void) | null;
  onerror: (() => void) | null;
}

export interface DatabaseStore {
  get(key: string): DatabaseRequest<unknown>;
  getAll(): DatabaseRequest<unknown>;
  put(value: unknown, key: string): DatabaseRequest<unknown>;
  delete(key: string): DatabaseRequest<unknown>;
}

interface Transaction {
  readonly error: unknown;
  oncomplete: (() => void) | null;
  onabort: (() => void) | null;
  objectStore(name: string): DatabaseStore;
  abort(): void;
}

export interface Database {
  close(): void;
  createObjectStore(name: string): unknown;
  transaction(
    names: readonly string[],
    mode: 'readonly' | 'readwrite',
    options: { readonly durability: 'strict' },
  ): Transaction;
}

export interface BrowserGlobals {
  readonly isSecureContext: boolean;
  readonly location: { readonly origin: string };
  readonly navigator: {
    readonly onLine: boolean;
    readonly locks: {
      request<T>(
        name: string,
        options: { readonly ifAvailable: true },
        work: (lock: unknown) => Promise<T>,
      ): Promise<T>;
    };
  };
  readonly indexedDB: {
    open(
      name: string,
      version: number,
    ): DatabaseRequest<Database> & { onupgradeneeded: (() => void) | null };
  };
}

export const browser = globalThis as unknown as BrowserGlobals;
