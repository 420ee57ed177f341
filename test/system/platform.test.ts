/** The client's system layer on macOS, as far as Linux can imitate it. */
import { execFile } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, describe, expect, it } from 'vitest';
import { browserOpener, hasDesktop, maxSocketPathBytes } from '../../src/system/platform.ts';
import { lacks } from '../support/programs.ts';
import { canHideProc, WITHOUT_PROC } from '../support/without-proc.ts';

const dir = mkdtempSync(join(tmpdir(), 'bzzz-platform-'));
afterAll(() => rmSync(dir, { recursive: true, force: true }));

/** Runs a module after the shell commands in `setup`, and returns its output once all writers have exited. */
async function evaluate(code: string, setup = '', env = {}): Promise<string> {
  const system = new URL('../../src/system', import.meta.url);
  const module = `import { captureProgram, Program } from '${system}/program.ts';
    import { jobState } from '${system}/foreground.ts';
    import { replaceFile } from '${system}/user-file.ts';
    const sh = (script, options) => captureProgram('sh', ['-c', script], { maxBytes: 4e6, ...options });
    ${code}`;
  const node = [process.execPath, '--input-type=module', '-e', module];
  const args = [...WITHOUT_PROC, 'setsid', 'sh', '-ec', `${setup}\n"$@"`, 'sh', ...node];
  const options = { cwd: dir, env: { PATH: process.env.PATH, ...env } };
  return (await promisify(execFile)('unshare', args, options)).stdout.trim();
}

it.each([
  ['linux', 'xdg-open', false, 107],
  ['darwin', 'open', true, 103],
] as const)('knows the browser and the socket path limit of %s', (os, ...expected) => {
  expect([browserOpener(os), hasDesktop({}, os), maxSocketPathBytes(os)]).toEqual(expected);
});

describe.skipIf(!canHideProc).concurrent('without /proc', () => {
  it('a program gets its input, and reports its output and status', async ({ expect }) => {
    const code = `const input = Buffer.alloc(3e6);
      const { exit, stdout, stderr } = await sh('cat; printf e >&2; exit 3', { input });
      const late = await sh('exec sleep 20', { input, timeoutMs: 50 });
      console.log(exit.code, stdout.length, String(stderr), late.exit.signal, jobState());`;
    expect(await evaluate(code)).toBe('3 3000000 e SIGKILL detached');
  });

  it('an orphan that keeps the output open is not awaited', async ({ expect }) => {
    const code = `const { stdout } = await sh('(sleep 20; echo late) & echo $!');
      console.log(String(stdout));
      process.kill(Number(stdout));`;
    expect(await evaluate(code)).toMatch(/^\d+$/);
  });

  it('a program that needs all guarantees does not start', async ({ expect }) => {
    const code = `await sh('true', { requiresProc: true }).catch(({ code }) => console.log(code));`;
    expect(await evaluate(code)).toBe('NOT_SUPPORTED');
  });

  it('no program starts if /proc shows only another PID namespace', async ({ expect }) => {
    const code = `await sh('true').catch(({ code }) => console.log(code));`;
    expect(await evaluate(code, 'ln -s missing /proc/self')).toBe('NOT_SUPPORTED');
  });

  it.skipIf(lacks('ps'))('descendants end with this process', async ({ expect }) => {
    // The ps of Linux needs /proc, so it gets a namespace of its own.
    const proc = join(dir, 'proc');
    mkdirSync(proc);
    const ps = `exec unshare -m sh -c 'mount --rbind ${proc} /proc && umount -l "$0" && exec "$0" "$@"' "$0" "$@"`;
    writeFileSync(join(dir, 'ps'), `#!/bin/sh\n${ps}\n`, { mode: 0o755 });
    const code = `const script = '(echo started; echo >&2; sleep 20; echo survived) & wait';
      await Program.run('sh', ['-c', script], { leftovers: 'keep', stderr: () => process.exit() });`;
    const setup = 'mount --bind ps "$(command -v ps)"';
    expect(await evaluate(code, setup, { REAL_PROC: proc })).toBe('started');
  });

  it('/dev/stdout is a descriptor, even if it looks like a file', async ({ expect }) => {
    const setup =
      'mkdir -p dev/fd; touch dev/fd/1 dev/null; ln -s fd/1 dev/stdout; mount --bind dev /dev';
    expect(await evaluate(`await replaceFile('/dev/stdout', Buffer.from('text'));`, setup)).toBe(
      'text',
    );
  });
});
