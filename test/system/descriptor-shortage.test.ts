/** Runs a process that uses up its file descriptors. */
import { execFileSync } from 'node:child_process';
import { globSync, readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { root } from '../../scripts/root.ts';

const PROGRAM = `
  import { closeSync, openSync } from 'node:fs';
  import os from 'node:os';
  const { descriptorShortage, rememberInterfaces } = await import(process.argv[1]);
  const look = () => [descriptorShortage() ?? 'none', 'lo' in os.networkInterfaces()];
  rememberInterfaces();
  const files = [];
  while (descriptorShortage() === undefined) files.push(openSync('/dev/null'));
  // The shortage begins while three descriptors are left.
  for (let i = 0; i < 3; i++) files.push(openSync('/dev/null'));
  const during = look();
  for (const file of files) closeSync(file);
  console.log(JSON.stringify([during, look()]));
`;

it('names the shortage while it lasts, and still lists the network interfaces', () => {
  const module = new URL('../../src/system/open-files.ts', import.meta.url).href;
  const node = [process.execPath, '--input-type=module', '-e', PROGRAM, module];
  const output = execFileSync('sh', ['-c', 'ulimit -n 64 && exec "$@"', 'sh', ...node]);
  expect(JSON.parse(`${output}`)).toEqual([
    ['too many open files', true],
    ['none', true],
  ]);
});

it('is not bypassed by a named import of networkInterfaces', () => {
  const importers = globSync(`${root}/src/**/*.ts`).filter((file) =>
    /^import [^;]*\bnetworkInterfaces\b/m.test(readFileSync(file, 'utf8')),
  );
  expect(importers).toEqual([]);
});
