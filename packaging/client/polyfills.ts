/**
 * The APIs after Node 20.11 that the client package's commands may use. The type check knows only
 * that version and these declarations, so declare exactly what is implemented here.
 *
 * The library has no polyfills, because it must not change the globals of its caller.
 * @module
 */
import { createRequire } from 'node:module';

declare global {
  interface PromiseWithResolvers<T> {
    promise: Promise<T>;
    resolve(value: T | PromiseLike<T>): void;
    reject(reason?: unknown): void;
  }
  interface PromiseConstructor {
    withResolvers<T>(): PromiseWithResolvers<T>;
  }
  interface MapConstructor {
    groupBy<K, T>(items: Iterable<T>, keyOf: (item: T, index: number) => K): Map<K, T[]>;
  }
  interface ArrayBuffer {
    transfer(length?: number): ArrayBuffer;
  }
  interface DisposableStack extends Disposable {
    use<T extends Disposable | undefined>(value: T): T;
  }
  var DisposableStack: new () => DisposableStack;
  namespace NodeJS {
    interface Process {
      getBuiltinModule(id: 'node:crypto'): typeof import('node:crypto');
    }
  }
}

declare module 'url' {
  namespace URL {
    let parse: (text: string, base?: string) => URL | null;
  }
}

process.getBuiltinModule ??= createRequire(import.meta.url);

URL.parse ??= (text, base) => (URL.canParse(text, base) ? new URL(text, base) : null);

Promise.withResolvers ??= <T>() => {
  const parts = {} as PromiseWithResolvers<T>;
  parts.promise = new Promise((resolve, reject) => Object.assign(parts, { resolve, reject }));
  return parts;
};

Map.groupBy ??= <K, T>(items: Iterable<T>, keyOf: (item: T, index: number) => K) => {
  const groups = new Map<K, T[]>();
  for (const [index, item] of [...items].entries()) {
    const key = keyOf(item, index);
    if (!groups.has(key)) groups.set(key, []);
    groups.get(key)?.push(item);
  }
  return groups;
};

if (!('transfer' in ArrayBuffer.prototype)) {
  Object.defineProperty(ArrayBuffer.prototype, 'transfer', {
    configurable: true,
    writable: true,
    value(this: ArrayBuffer, length = this.byteLength): ArrayBuffer {
      const moved = structuredClone(this, { transfer: [this] });
      if (length === moved.byteLength) return moved;
      const resized = new Uint8Array(length);
      resized.set(new Uint8Array(moved).subarray(0, length));
      return resized.buffer;
    },
  });
}

globalThis.DisposableStack ??= class {
  readonly #values: (Disposable | undefined)[] = [];

  use<T extends Disposable | undefined>(value: T): T {
    this.#values.push(value);
    return value;
  }

  [Symbol.dispose](): void {
    if (this.#values.length === 0) return;
    try {
      this.#values.pop()?.[Symbol.dispose]();
    } finally {
      this[Symbol.dispose]();
    }
  }
};

// On Node 20, a timeout that only `AbortSignal.any` refers to is garbage-collected, and never fires.
// A listener keeps it alive.
const { timeout } = AbortSignal;
AbortSignal.timeout = (milliseconds) => {
  const signal = timeout(milliseconds);
  signal.addEventListener('abort', () => undefined);
  return signal;
};
