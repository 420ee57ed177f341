import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir, userInfo } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { BzzzError } from '../../src/base/errors.ts';
import { foreignFileAdvice } from '../../src/cli/terminal/file-owner.ts';

it("names the owner of another user's private file", async () => {
  const dir = mkdtempSync(join(tmpdir(), 'bzzz-'));
  onTestFinished(() => rmSync(dir, { recursive: true }));
  writeFileSync(join(dir, 'lab.snap'), '', { mode: 0o600 });
  const denied = (name: string) =>
    new BzzzError('DISK_FAILED', `cannot read ${name}`, {
      cause: Object.assign(new Error('denied'), { code: 'EACCES', path: join(dir, name) }),
    });
  const { uid, username } = userInfo();
  expect((await foreignFileAdvice(denied('lab.snap'), uid + 1))?.why).toMatch(
    new RegExp(`belongs to (${username}|user ${uid}), and has mode 600`),
  );
  expect(await foreignFileAdvice(denied('lab.snap'), uid)).toBeUndefined();
  expect(await foreignFileAdvice(denied('missing'), uid + 1)).toBeUndefined();
});
