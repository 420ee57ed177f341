#!/usr/bin/env node
/**
 * The `bzzz` executable of the client package. It runs on the system's Node, which may be as old as
 * version 20.11, so it adds the newer functions that the program uses. The library has no such
 * polyfills, because it must not change the globals of the program that imports it.
 */
import { createRequire } from 'node:module';

process.getBuiltinModule ??= createRequire(import.meta.url);
URL.parse ??= (text, base) => (URL.canParse(text, base) ? new URL(text, base) : null);
Promise.withResolvers ??= () => {
  const parts = {};
  parts.promise = new Promise((resolve, reject) => Object.assign(parts, { resolve, reject }));
  return parts;
};
Map.groupBy ??= (items, keyOf) => {
  const groups = new Map();
  for (const [index, item] of [...items].entries()) {
    const key = keyOf(item, index);
    if (!groups.has(key)) groups.set(key, []);
    groups.get(key).push(item);
  }
  return groups;
};
Object.groupBy ??= (items, keyOf) =>
  Object.setPrototypeOf(Object.fromEntries(Map.groupBy(items, keyOf)), null);
if (!('transfer' in ArrayBuffer.prototype)) {
  Object.defineProperty(ArrayBuffer.prototype, 'transfer', {
    configurable: true,
    writable: true,
    value(length = this.byteLength) {
      const moved = structuredClone(this, { transfer: [this] });
      if (length <= moved.byteLength)
        return length === moved.byteLength ? moved : moved.slice(0, length);
      const longer = new Uint8Array(length);
      longer.set(new Uint8Array(moved));
      return longer.buffer;
    },
  });
}
// Only the methods that the program calls.
globalThis.DisposableStack ??= class {
  #values = [];

  use(value) {
    this.#values.push(value);
    return value;
  }

  [Symbol.dispose]() {
    if (this.#values.length === 0) return;
    try {
      this.#values.pop()?.[Symbol.dispose]();
    } finally {
      this[Symbol.dispose]();
    }
  }
};

// The equivalents of the options `--disable-proto=delete` and `--disable-sigusr1` in bin/bzzz.
Reflect.deleteProperty(Object.prototype, '__proto__');
process.on('SIGUSR1', () => undefined);

await import(process.argv[2] === 'age-plugin' ? '../dist/age-plugin/main.js' : '../dist/main.js');
