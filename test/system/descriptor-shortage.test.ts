/** Runs a process that uses up its file descriptors. */
import { execFileSync } from 'node:child_process';
import { globSync, readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { root } from '../../scripts/root.ts';

const PROGRAM = `
  import { closeSync, openSync } from 'node:fs';
  import os from 'node:os';
  const load = (path) => import(new URL(path, process.argv[1]));
  const { descriptorShortage } = await load('base/descriptors-shell.ts');
  const { ageSealer } = await load('mpc/protection/seal.ts');
  const { rememberInterfaces } = await load('system/open-files.ts');
  const look = async () => [
    descriptorShortage() ?? 'none',
    'lo' in os.networkInterfaces(),
    await ageSealer.load().then(() => 'loaded', () => 'failed'),
  ];
  rememberInterfaces();
  const files = [];
  while (descriptorShortage() === undefined) files.push(openSync('/dev/null'));
  // The shortage begins while three descriptors are left.
  for (let i = 0; i < 3; i++) files.push(openSync('/dev/null'));
  const during = await look();
  for (const file of files) closeSync(file);
  console.log(JSON.stringify([during, await look()]));
`;

it('names the shortage while it lasts, lists the network interfaces, and loads age afterwards', () => {
  const src = new URL('../../src/', import.meta.url).href;
  const node = [process.execPath, '--input-type=module', '-e', PROGRAM, src];
  const output = execFileSync('sh', ['-c', 'ulimit -n 256 && exec "$@"', 'sh', ...node]);
  expect(JSON.parse(`${output}`)).toEqual([
    ['too many open files', true, 'failed'],
    ['none', true, 'loaded'],
  ]);
});

it('is not bypassed by a named import of networkInterfaces', () => {
  const importers = globSync(`${root}/src/**/*.ts`).filter((file) =>
    /^import [^;]*\bnetworkInterfaces\b/m.test(readFileSync(file, 'utf8')),
  );
  expect(importers).toEqual([]);
});
