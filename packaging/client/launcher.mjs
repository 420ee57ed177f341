#!/usr/bin/env node
/**
 * The `bzzz` executable of the client package. It runs on the system's Node, which may be as old as
 * version 20, so it adds the newer functions that the program uses.
 */
import crypto from 'node:crypto';

crypto.hash ??= (name, data, encoding) => crypto.createHash(name).update(data).digest(encoding);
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

// The equivalents of the options `--disable-proto=delete` and `--disable-sigusr1` in bin/bzzz.
Reflect.deleteProperty(Object.prototype, '__proto__');
process.on('SIGUSR1', () => undefined);

await import(process.argv[2] === 'age-plugin' ? '../dist/age-plugin/main.js' : '../dist/main.js');
