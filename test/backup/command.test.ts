/** Tests `bzzz restore`, and what remains of `bzzz backup`. */
import { mkdtemp, readdir, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import type { BackupItem } from '../../src/backup/contents.ts';
import { inProcess } from '../cli/harness.ts';
import { fileOf, head, items, passphrase } from './contents.ts';

let home: string;
const at = (name: string): string => join(home, name);
beforeEach(async () => {
  home = await mkdtemp(join(tmpdir(), 'bzzz-backup-'));
  await writeFile(at('pass'), passphrase, { mode: 0o600 });
});
afterEach(() => rm(home, { recursive: true }));

const run = (...args: string[]) =>
  inProcess([...args, '--json'], { home, env: { BZZZ_DATA_DIR: at('restored') } });
const restore = () => run('restore', at('b'), '--passphrase-file', at('pass'));

it('restores a large backup', async () => {
  const big = Array.from({ length: 140 }, (_, i): BackupItem => {
    return { table: 'keys', row: [`c/${i}`, new Uint8Array(130_000).fill(i)] };
  });
  await writeFile(at('b'), await fileOf([...big, ...items()], { version: 2 }));
  const { code, stdout, stderr } = await restore();
  expect(code, stderr).toBe(0);
  expect(JSON.parse(stdout)).toMatchObject({ peerId: head().self, cluster: 'lab', shares: 2 });
});

it('refuses to restore a file that is not a backup', async () => {
  for (const content of ['#!/bin/sh', '\0\u0002ab', '\0', '']) {
    await writeFile(at('b'), content);
    const ran = await restore();
    expect(ran.code).toBe(2);
    expect(ran.stderr).toContain('error: the file is not a valid bzzz backup\n');
  }
});

it('answers a request for a new backup with the steps to a snapshot', async () => {
  const option = ['--passphrase-file', at('pass')];
  for (const args of [[at('b')], [at('b'), ...option], [...option, at('b')]]) {
    const { code, stderr } = await run('backup', ...args);
    expect(code).toBe(2);
    expect(stderr).toMatch(/no longer creates.*recovery keygen.*recovery set.*snapshot save/s);
  }
  expect(await readdir(home)).toEqual(['pass']);
});
