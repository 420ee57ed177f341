#!/usr/bin/env node
/** The `bzzz` executable of the client package. It runs on the system's Node, from version 20.11. */
import '../dist/polyfills.js';

// The equivalents of the options `--disable-proto=delete` and `--disable-sigusr1` in bin/bzzz.
Reflect.deleteProperty(Object.prototype, '__proto__');
process.on('SIGUSR1', () => undefined);

await import(process.argv[2] === 'age-plugin' ? '../dist/age-plugin/main.js' : '../dist/main.js');
