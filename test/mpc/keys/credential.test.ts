/**
 * Tests reading a passphrase file that root owns and shares with another user through an ACL, as
 * systemd's `LoadCredential=` does.
 */
import { execFileSync } from 'node:child_process';
import { chmodSync, mkdtempSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { beforeEach, expect, it } from 'vitest';
import { writeFileWithAcl } from '../../support/acl-file.ts';

const UID = 12_345;
const KEYFILE = resolve(import.meta.dirname, '../../../src/mpc/keys/keyfile.ts');
/** Drops privileges only after the import, because the user may be unable to read the sources. */
const PROGRAM = `
const { readPassphrase } = await import(process.argv[1]);
process.setgroups([]);
process.setgid(${UID});
process.setuid(${UID});
await readPassphrase(process.argv[2]).then(() => console.log('opened'), (e) => console.log(e.code));
`;

let dir: string;
let path: string;

beforeEach(({ skip }) => {
  skip(process.getuid?.() !== 0, 'only root can lend a file');
  dir = mkdtempSync(join(tmpdir(), 'bzzz-lent-'));
  chmodSync(dir, 0o755);
  path = join(dir, 'passphrase');
  return () => rmSync(dir, { recursive: true });
});

const tryToOpen = (): string =>
  execFileSync(process.execPath, ['--input-type=module', '-e', PROGRAM, KEYFILE, path], {
    encoding: 'utf8',
  }).trim();

it('is accepted although the ACL makes its mode 0440', ({ skip }) => {
  try {
    writeFileWithAcl(path, 'correct horse', UID);
  } catch (thrown) {
    skip(`no access lists here: ${thrown}`);
  }
  expect(statSync(path).mode & 0o777).toBe(0o440);
  expect(tryToOpen()).toBe('opened');
});

it('is rejected if others can read or write it', () => {
  writeFileSync(path, 'correct horse');
  for (const mode of [0o444, 0o464]) {
    chmodSync(path, mode);
    expect(tryToOpen()).toBe('LOOSE_PERMISSIONS');
  }
});
