/** Tests the search for a user's SSH keys. */
import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { findSshKeys } from '../../src/auth/credentials/ssh-keys.ts';

it('finds the keys in a directory with hundreds of other files', async () => {
  const home = mkdtempSync(join(tmpdir(), 'bzzz-ssh-keys-'));
  onTestFinished(() => rmSync(home, { recursive: true }));
  const dir = join(home, '.ssh');
  mkdirSync(dir);
  for (let i = 0; i < 300; i++) writeFileSync(join(dir, `control-${i}`), '');
  const files = ['id_ed25519', 'work'].map((name) => join(dir, name));
  for (const file of files)
    execFileSync('ssh-keygen', ['-q', '-t', 'ed25519', '-N', '', '-f', file]);
  expect((await findSshKeys({ HOME: home })).map(({ file }) => file)).toEqual(files);
});
