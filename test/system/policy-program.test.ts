/**
 * Tests running the operator's policy program, which approves or refuses signing requests, and the
 * startup checks on its path.
 */
import { chmod, chown, mkdir, mkdtemp, readFile, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { basename, dirname, join } from 'node:path';
import { afterAll, beforeAll, beforeEach, describe, expect, it, vi } from 'vitest';
import type { SessionId } from '../../src/base/brands.ts';
import { sentenceOf } from '../../src/base/warning.ts';
import type { PolicyInput } from '../../src/mpc/policy/policy-program.ts';
import { policyProgram } from '../../src/system/policy-program.ts';
import {
  checkPolicyProgram,
  policyProgramWarnings,
} from '../../src/system/policy-program-check.ts';
import { steadyClock } from '../support/steady-clock.ts';
import { quietLogger } from '../support/world.ts';

let dir: string;
beforeAll(async () => {
  dir = await mkdtemp(join(tmpdir(), 'bzzz-policy-'));
});
afterAll(() => rm(dir, { recursive: true }));

const question: PolicyInput = {
  v: 1,
  sessionId: 'ab'.repeat(32) as SessionId,
  key: { keyId: 'cd'.repeat(32), name: 'release', suite: 'ed25519' },
  purpose: 'releases "quoted" $HOME',
  requester: 'ann',
  policy: 'auto',
  messageHash: 'ef'.repeat(32),
  messageSize: 65_536,
  message: '5a'.repeat(65_536),
  what: { form: 'raw', text: 'zeros', fields: {} },
};

let serial = 0;
async function program(body: string): Promise<string> {
  const path = join(dir, `policy-${++serial}`);
  await writeFile(path, `#!/bin/sh\n${body}\n`, { mode: 0o700 });
  return path;
}
const deps = { clock: steadyClock, log: quietLogger };
const ask = async (body: string) => policyProgram(await program(body), deps)(question);

describe('an external policy program', () => {
  it('reads the request as JSON, and approves with exit code 0', async () => {
    const recordFile = join(dir, 'heard');
    expect(await ask(`cat > ${recordFile}`)).toEqual({ ok: true });
    expect(JSON.parse(await readFile(recordFile, 'utf8'))).toEqual(question);
  });

  it('can open /dev/stdin and /dev/stderr', async () => {
    expect(await ask('head -c 6 /dev/stdin > /dev/stderr; exit 1')).toEqual({
      ok: false,
      reason: '{"v":1',
    });
  });

  it('refuses with any other exit code, and the first line of stderr is the reason', async () => {
    expect(await ask('echo "over the limit" >&2; echo more >&2; exit 1')).toEqual({
      ok: false,
      reason: 'over the limit',
    });
    expect(await ask('exit 3')).toEqual({ ok: false, reason: 'exit code 3' });
    expect(await ask('kill -9 $$')).toEqual({ ok: false, reason: 'terminated by SIGKILL' });
    expect(await ask('kill -34 $$')).toEqual({ ok: false, reason: 'terminated by signal 34' });
  });

  it('has its reason truncated to 200 bytes and stripped of control characters', async () => {
    const decision = await ask(
      'printf "\\033[2Jna\\303\\257ve" >&2; yes é | head -c 100000 | tr -d "\\n" >&2; exit 1',
    );
    if (decision.ok) throw new Error('it said no');
    expect(decision.reason.startsWith('[2Jnaïveé')).toBe(true);
    expect(Buffer.byteLength(decision.reason)).toBeLessThanOrEqual(200);
  });

  it('runs with an empty environment', async () => {
    process.env.BZZZ_SECRET_CANARY = 'canary';
    const recordFile = join(dir, 'environment');
    expect(await ask(`env > ${recordFile}; pwd >> ${recordFile}`)).toEqual({ ok: true });
    const seen = await readFile(recordFile, 'utf8');
    delete process.env.BZZZ_SECRET_CANARY;
    expect(seen).not.toContain('canary');
    expect(seen.trim().split('\n').at(-1)).toBe('/');
  });

  it('may exit without reading its input', async () => {
    expect(await ask('exec 0<&-; exit 0')).toEqual({ ok: true });
  });

  it('counts as a refusal after 2 s, and leaves no process behind', async () => {
    const pidFile = join(dir, 'pid');
    const startedAt = steadyClock.now();
    expect(await ask(`sleep 60 & echo $! > ${pidFile}; wait`)).toEqual({
      ok: false,
      reason: 'timed out after 2000 ms',
    });
    // Far less than the minute that its child sleeps.
    expect(steadyClock.now() - startedAt).toBeLessThan(20_000);
    const pid = Number(await readFile(pidFile, 'utf8'));
    const state = () => readFile(`/proc/${pid}/stat`, 'utf8').catch(() => '(sleep) gone');
    // An unreaped zombie counts as dead.
    await expect.poll(state, { timeout: 10_000 }).toMatch(/\(sleep\) (gone|Z)/);
  });

  /** Kills a process group, which may already have exited after its last pipe closed. */
  const end = (group: number): void => {
    try {
      process.kill(group, 'SIGKILL');
    } catch (thrown) {
      expect(thrown).toMatchObject({ code: 'ESRCH' });
    }
  };

  it('that cannot be killed still gives its decision, and this is logged once', async () => {
    const lines: string[] = [];
    const log = { ...quietLogger, warn: (_: object, text: string) => void lines.push(text) };
    const left: number[] = [];
    const kill = vi.spyOn(process, 'kill').mockImplementation((pid) => {
      left.push(pid);
      throw Object.assign(new Error('kill EPERM'), { code: 'EPERM' });
    });
    try {
      const slow = policyProgram(await program('exec sleep 60'), { ...deps, log });
      const decisions = await Promise.all([slow(question), slow(question)]);
      const late = { ok: false, reason: 'timed out after 2000 ms' };
      expect(decisions).toEqual([late, late]);
      expect(lines).toHaveLength(1);
      expect(await ask('sleep 60 & exit 0')).toEqual({ ok: true });
      // Its child holds the pipe open.
      expect(await ask('sleep 60 & echo no >&2; exit 1')).toEqual({ ok: false, reason: 'no' });
    } finally {
      kill.mockRestore();
      for (const group of new Set(left)) end(group);
    }
  });

  it('that is missing or cannot be run counts as a refusal', async () => {
    const missing = await policyProgram(join(dir, 'none'), deps)(question);
    expect(missing).toMatchObject({
      ok: false,
      reason: expect.stringContaining('cannot run the program'),
    });
  });

  it('is rejected at startup if it is not executable or other users can modify it', async () => {
    const path = await program('exit 0');
    await expect(checkPolicyProgram(path)).resolves.toBeUndefined();
    await chmod(path, 0o722);
    await expect(checkPolicyProgram(path)).rejects.toMatchObject({ code: 'LOOSE_PERMISSIONS' });
    await chmod(path, 0o600);
    await expect(checkPolicyProgram(path)).rejects.toMatchObject({ code: 'BAD_CONFIG' });
    await expect(checkPolicyProgram(dir)).rejects.toMatchObject({ code: 'BAD_CONFIG' });
    await expect(checkPolicyProgram(join(dir, 'none'))).rejects.toMatchObject({
      code: 'BAD_CONFIG',
    });
  });

  it.each([
    ['#!/bin/sh\r\nexit 0\r\n', /Windows line endings \(CRLF\)/],
    ['#!/usr/bin/env sh\r\n', /CRLF/],
    ['#!/opt/none/python3 -u\n', /interpreter \/opt\/none\/python3 .* not found/],
    ['#! none\n', /interpreter none .* not found/],
    ['#!/usr/bin/env no-such-program\n', /interpreter no-such-program .* not found/],
  ])(
    'that begins with %j is rejected at startup, because it could never run',
    async (text, message) => {
      const path = await program('');
      await writeFile(path, text);
      await expect(checkPolicyProgram(path)).rejects.toMatchObject({
        code: 'BAD_CONFIG',
        message: expect.stringMatching(message),
      });
      expect(await policyProgram(path, deps)(question)).toMatchObject({ ok: false });
    },
  );

  it.each([
    ['#!/bin/sh\n'],
    ['#! /bin/sh -e\n'],
    ['#!/usr/bin/env sh\n'],
    ['#!/usr/bin/env -S sh -e\n'],
    ['#!/usr/bin/env A=1 sh\n'],
  ])('that begins with %j is accepted', async (text) => {
    const path = await program('');
    await writeFile(path, `${text}exit 0`);
    await expect(checkPolicyProgram(path)).resolves.toBeUndefined();
    expect(await policyProgramWarnings(path)).toEqual([]);
  });

  it.each([
    ['', 'is empty'],
    ['exit 1\n', 'has no #! line'],
    ['#!/bin/sh\n', 'has no commands'],
  ])('is refused if its interpreter has become %j', async (text, cause) => {
    const [interpreter, path] = [await program('exit 0'), await program('')];
    await writeFile(path, `#!${interpreter} --strict\n`);
    const hook = policyProgram(path, deps);
    expect(await hook(question)).toEqual({ ok: true });
    await writeFile(interpreter, text);
    const reason = expect.stringContaining(`${interpreter}, which ${cause}`);
    expect(await hook(question)).toEqual({ ok: false, reason });
  });

  it('has a warning that omits the arguments of its interpreter, which may be secret', async () => {
    const path = await program('');
    await writeFile(path, '#!/opt/none/check --api-key=hunter2\n');
    const warnings = JSON.stringify(await policyProgramWarnings(path));
    expect(warnings).toContain('/opt/none/check');
    expect(warnings).not.toContain('hunter2');
  });

  it('that is its own interpreter is refused', async () => {
    const path = await program('');
    await writeFile(path, `#!${path}\n`);
    await expect(checkPolicyProgram(path)).rejects.toThrow('too many nested interpreters');
  });

  it('that is only a #! line is run if the interpreter itself decides', async () => {
    const path = await program('');
    for (const [interpreter, ok] of [
      ['/bin/true', true],
      ['/bin/false', false],
    ] as const) {
      await writeFile(path, `#!${interpreter}\n`);
      expect(await policyProgramWarnings(path)).toEqual([]);
      expect(await policyProgram(path, deps)(question)).toMatchObject({ ok });
    }
  });

  it.each([
    ['', 'is empty'],
    ['\0\0\0\0', 'is empty'],
    ['#', 'has no #! line'],
    ['#!\nexit 0\n', 'has no #! line'],
    ['if function_of_zsh; then exit 1; fi\n', 'has no #! line'],
    ['\x7fEL\0\nexit 0\n', 'is neither a script nor'],
    ['\n#!/bin/sh -e\nfalse\ntrue\n', 'has a blank line or a space before'],
    ['\n#!/bin/bash\nif [[ a ]]; then exit 1; fi\n', 'has a blank line or a space before'],
    ['\ufeff#!/bin/sh\nexit 0\n', 'starts with a byte order mark'],
    ['#!/bin/sh', 'has no commands'],
    ['#!/bin/sh\n\n  # Allows only relea', 'has no commands'],
    ['#!/bin/sh\n\0\0\0', 'has no commands'],
  ])(
    'that has become %j refuses requests, causes a warning, and is rejected at startup',
    async (text, cause) => {
      const path = await program('exit 0');
      const hook = policyProgram(path, deps);
      expect(await hook(question)).toEqual({ ok: true });
      await writeFile(path, text);
      const naming = expect.stringContaining(`policy program ${path} ${cause}`);
      expect(await hook(question)).toEqual({ ok: false, reason: naming });
      await expect(checkPolicyProgram(path)).rejects.toMatchObject({
        code: 'BAD_CONFIG',
        message: naming,
      });
      expect((await policyProgramWarnings(path)).map(sentenceOf)).toEqual([naming]);
      const warn = vi.fn();
      policyProgram(path, { ...deps, log: { ...quietLogger, warn } });
      await expect
        .poll(() => warn.mock.calls[0]?.[0], { timeout: 10_000 })
        .toEqual({ path, hint: naming });
    },
  );

  it('is refused if it is truncated while it runs, or has become writable by others', async () => {
    expect(await ask(': > "$0"')).toMatchObject({ reason: expect.stringContaining('changed') });
    const path = await program('exit 0');
    const hook = policyProgram(path, deps);
    await chmod(path, 0o722);
    expect(await hook(question)).toMatchObject({ reason: expect.stringContaining('other users') });
  });

  describe('in a directory', () => {
    let folder: string;
    let path: string;
    beforeEach(async () => {
      folder = await mkdtemp(join(dir, 'folder-'));
      await mkdir(join(folder, 'bin'));
      path = join(folder, 'bin/policy');
      await writeFile(path, '#!/bin/sh\nexit 0\n', { mode: 0o755 });
    });
    const refused = {
      code: 'LOOSE_PERMISSIONS',
      message: expect.stringContaining('because they control'),
    };

    it.for([
      ['that is world-writable is refused', 0o777, undefined, false],
      ['with the sticky bit is accepted', 0o1777, undefined, true],
      ['that a user group can write to is refused', 0o775, 1_000, false],
      ['that a system group can write to is accepted', 0o2775, 50, true],
    ] as const)('%s', async ([, mode, group, accepted], { skip }) => {
      skip(group !== undefined && process.getuid?.() !== 0, 'only root can choose any group');
      for (const location of [folder, join(folder, 'bin')]) {
        if (group !== undefined) await chown(location, 0, group);
        await chmod(location, mode);
        if (accepted) await expect(checkPolicyProgram(path)).resolves.toBeUndefined();
        else await expect(checkPolicyProgram(path)).rejects.toMatchObject(refused);
        await chmod(location, 0o755);
      }
    });

    it('reached through a symbolic link is checked at both ends', async () => {
      const link = join(await mkdtemp(join(dir, 'link-')), 'policy');
      await symlink(`../${basename(folder)}/bin/policy`, link);
      await expect(checkPolicyProgram(link)).resolves.toBeUndefined();
      await chmod(join(folder, 'bin'), 0o777);
      await expect(checkPolicyProgram(link)).rejects.toMatchObject(refused);
      await chmod(join(folder, 'bin'), 0o755);
      await chmod(dirname(link), 0o777);
      await expect(checkPolicyProgram(link)).rejects.toMatchObject(refused);
    });

    it('such as /bin is accepted', async () => {
      await expect(checkPolicyProgram('/bin/sh')).resolves.toBeUndefined();
    });
  });
});
