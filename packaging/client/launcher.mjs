#!/usr/bin/env node
/** The `bzzz` executable of the client package. It runs on the system's Node. */

// npm only warns about `engines`, and an older Node would fail with a syntax error.
if (Number.parseInt(process.versions.node, 10) < 26) {
  process.stderr.write(`error: bzzz requires Node 26 or later (found: ${process.version})\n`);
  process.exit(1);
}

// The equivalents of the options `--disable-proto=delete` and `--disable-sigusr1` in bin/bzzz.
Reflect.deleteProperty(Object.prototype, '__proto__');
process.on('SIGUSR1', () => undefined);

await import(process.argv[2] === 'age-plugin' ? '../dist/age-plugin/main.js' : '../dist/main.js');
