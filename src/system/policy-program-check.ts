/**
 * Checks the file of the policy program, the operator's executable that approves signing requests.
 * They run at startup and before each request.
 *
 * - The program must be runnable, because otherwise every request is refused.
 * - It must be able to refuse. An empty or damaged script would exit with 0, and so can a
 *   script without a `#!` line, because /bin/sh skips the commands that it does not understand.
 * - As with OpenSSH's StrictModes, nobody except this user and root may have write access to the
 *   file, or to any directory or symbolic link on its path.
 * @module
 */
import { constants, type Stats } from 'node:fs';
import { access, lstat, open, readlink, stat } from 'node:fs/promises';
import { basename, isAbsolute, join, resolve } from 'node:path';
import { BzzzError, errorText, systemCode } from '../base/errors.ts';
import { shellQuote } from '../base/shell-quote.ts';
import { type Warning, warning } from '../base/warning.ts';

/**
 * @throws BAD_CONFIG if it is not an executable file, is damaged, or its interpreter is missing;
 * LOOSE_PERMISSIONS if other users could modify or replace it.
 */
export async function checkPolicyProgram(path: string): Promise<void> {
  const info = await stat(path).catch((cause: unknown) => {
    throw new BzzzError('BAD_CONFIG', `cannot read policy program ${path}`, {
      cause,
      hint: CHECK_FILE,
    });
  });
  if (!info.isFile() || !(await isExecutable(path))) {
    throw new BzzzError('BAD_CONFIG', `policy program ${path} is not an executable file`, {
      hint: info.isFile()
        ? 'give the file execute permission for the user that runs bzzz'
        : 'specify the absolute path of an executable; shell commands are not supported',
    });
  }
  if (isForeign(info) || (info.mode & 0o022) !== 0) refuse(path, path, info);
  for (const component of await pathComponents(path)) {
    const found = await lstat(component);
    if (isForeign(found) || (found.isDirectory() && othersMayReplaceIn(found))) {
      refuse(path, component, found);
    }
  }
  const defect = await contentDefect(path);
  if (defect === undefined) return;
  throw new BzzzError('BAD_CONFIG', `policy program ${path} ${defect}`, {
    hint: 'correct the file, or restore it from a copy',
  });
}

/** Linux follows at most this many `#!` lines. */
const MAX_SCRIPTS = 5;

/**
 * Checks a file and its interpreters. If an interpreter is damaged, /bin/sh runs the script instead.
 * @throws the errors of {@link checkInterpreter}.
 */
async function contentDefect(path: string, depth = 0): Promise<string | undefined> {
  const head = await headOf(path);
  // A binary need not be readable. A script that is not readable fails in its interpreter.
  if (head === undefined || head.startsWith(ELF_MAGIC)) return undefined;
  if (depth === MAX_SCRIPTS) return 'has too many nested interpreters';
  const line = head.slice(0, FIRST_LINE_BYTES).split('\n', 1)[0] ?? '';
  const interpreter = await checkInterpreter(path, line);
  const defect = scriptDefect(head);
  if (defect !== undefined || interpreter === undefined) return defect;
  const inner = await contentDefect(interpreter, depth + 1);
  return inner && `has the interpreter ${interpreter}, which ${inner}`;
}

/** Returns a warning if a policy program fails {@link checkPolicyProgram}. */
export async function policyProgramWarnings(path: string | undefined): Promise<readonly Warning[]> {
  if (!path) return [];
  try {
    await checkPolicyProgram(path);
    return [];
  } catch (thrown) {
    const hint = thrown instanceof BzzzError ? thrown.hint : undefined;
    const text = `${errorText(thrown)}; this host refuses to sign or decrypt until the file is fixed`;
    return [warning('policy-program', text, hint ?? CHECK_FILE)];
  }
}

const CHECK_FILE = 'check that the file exists and that the user that runs bzzz can read it';

const SHEBANG = /^#![ \t]*[^\s\0]/;
const ELF_MAGIC = '\x7fELF';
/** A script that is longer than this is assumed to contain commands. */
const HEAD_BYTES = 65_536;
/** The `#!` line of a language in which an empty script succeeds. */
const SCRIPT_INTERPRETER =
  /^#![ \t]*(?:\S*\/)?(?:env|busybox|[a-z]*sh|python|pypy|perl|ruby|node(?:js)?|php|lua(?:jit)?|[gm]?awk)[\d.]*(?:[\s\0]|$)/;
/** A blank line or a comment. A crash can leave a file filled with zero bytes. */
const NO_COMMAND = /^[\s\0]*(?:$|#|\/\/)/;

/**
 * If the kernel cannot execute a file, it is passed to /bin/sh, which skips the commands that it
 * does not understand.
 */
function scriptDefect(head: string): string | undefined {
  if (/^[\s\0]*$/.test(head)) return 'is empty';
  if (/^(?:\xef\xbb\xbf|\xff\xfe|\xfe\xff)/.test(head)) {
    return 'starts with a byte order mark; save it as UTF-8 without one';
  }
  if (/^\s+#!/.test(head)) return 'has a blank line or a space before its #! line';
  if (!SHEBANG.test(head)) {
    return head.includes('\0')
      ? 'is neither a script nor an ELF binary'
      : 'has no #! line; add one, such as #!/bin/sh';
  }
  const isBlank = head.length < HEAD_BYTES && head.split('\n').every((one) => NO_COMMAND.test(one));
  // Any other interpreter can be the real program, as in `#!/usr/local/bin/check --strict`.
  if (!SCRIPT_INTERPRETER.test(head)) return undefined;
  return isBlank ? 'has no commands after its #! line' : undefined;
}

/** Whether this user can execute the file. False for directories and on a `noexec` mount. */
async function isExecutable(path: string): Promise<boolean> {
  try {
    await access(path, constants.X_OK);
    return (await stat(path)).isFile();
  } catch {
    return false;
  }
}

/** Linux reads at most this much of a shebang line. */
const FIRST_LINE_BYTES = 256;
/** Where `env` searches when PATH is unset, as it is for the policy program. */
const PATH_OF_ENV = ['/bin', '/usr/bin'];

/**
 * Checks a script's `#!` line. If the interpreter is missing, the kernel misleadingly reports that
 * the script itself is missing.
 * @returns the path of the interpreter, if the line names one.
 * @throws BAD_CONFIG.
 */
async function checkInterpreter(path: string, line: string): Promise<string | undefined> {
  const [, interpreter, argument = ''] = /^#![ \t]*([^ \t\r]+)[ \t]*([^ \t\r]*)/.exec(line) ?? [];
  if (interpreter === undefined) return undefined;
  if (line.endsWith('\r')) {
    throw new BzzzError('BAD_CONFIG', `policy program ${path} has Windows line endings (CRLF)`, {
      why: `the carriage return is treated as part of the interpreter name: ${interpreter}\\r`,
      hint: `convert the file to LF line endings: sed -i 's/\\r$//' ${shellQuote(path)}`,
    });
  }
  const missing = (what: string, where: string): BzzzError =>
    new BzzzError('BAD_CONFIG', `interpreter ${what} for policy program ${path} not found`, {
      // Do not quote the line: its arguments may be secret, and this text reaches the webhook.
      why: `the first line of the program names it, but ${where}`,
      hint: 'install the interpreter, or specify the absolute path of an installed one',
    });
  // A relative interpreter path starts at `/`, because the policy program runs there.
  const direct = resolve('/', interpreter);
  if (!(await isExecutable(direct))) {
    throw missing(interpreter, 'that path is not an executable file');
  }
  if (basename(interpreter) !== 'env' || !/^[^-=/][^=/]*$/.test(argument)) return direct;
  for (const dir of PATH_OF_ENV) {
    if (await isExecutable(join(dir, argument))) return join(dir, argument);
  }
  throw missing(argument, `PATH is not set, so env searches only ${PATH_OF_ENV.join(' and ')}`);
}

/** Returns the start of the file, one character per byte, or undefined if it is unreadable. */
async function headOf(path: string): Promise<string | undefined> {
  try {
    await using file = await open(path, 'r');
    const { buffer, bytesRead } = await file.read({ buffer: Buffer.alloc(HEAD_BYTES) });
    return await buffer.toString('latin1', 0, bytesRead);
  } catch (thrown) {
    if (systemCode(thrown) === 'EACCES') return undefined;
    throw new BzzzError('BAD_CONFIG', `cannot read policy program ${path}`, {
      cause: thrown,
      hint: CHECK_FILE,
    });
  }
}

function refuse(path: string, component: string, { mode, uid, gid }: Stats): never {
  const what = component === path ? '' : ` because they control ${component}`;
  throw new BzzzError(
    'LOOSE_PERMISSIONS',
    `policy program ${path} can be modified by other users${what}`,
    {
      why: `the mode is ${(mode & 0o7777).toString(8)}, with owner uid ${uid} and group gid ${gid}`,
      hint: 'make the program and its parent directories writable only by root or the user that runs bzzz',
    },
  );
}

function isForeign({ uid }: Stats): boolean {
  const own = process.getuid?.();
  return own !== undefined && uid !== own && uid !== 0;
}

/**
 * Lower group ids are system groups, which are trusted. On Debian, for example, `staff` (50) may
 * write to /usr/local.
 */
const FIRST_USER_GID = 100;

function othersMayReplaceIn({ mode, gid }: Stats): boolean {
  // In a sticky directory such as /tmp, users can rename only their own files.
  if ((mode & 0o1000) !== 0) return false;
  // Also trust this user's own group, because many systems give each user a private group.
  const isTrusted = gid < FIRST_USER_GID || gid === process.getgid?.();
  return (mode & 0o002) !== 0 || ((mode & 0o020) !== 0 && !isTrusted);
}

/**
 * Returns every directory and symbolic link traversed to reach `path`. Changing any of them could
 * substitute another program.
 */
async function pathComponents(path: string): Promise<ReadonlySet<string>> {
  const components = new Set(['/']);
  const names = path.split('/');
  let at = '/';
  for (let name = names.shift(); name !== undefined; name = names.shift()) {
    const next = join(at, name);
    const target = await readlink(next).catch((thrown: unknown) => {
      // EINVAL means that it is not a symbolic link.
      if (systemCode(thrown) === 'EINVAL') return undefined;
      throw thrown;
    });
    if (names.length > 0 || target !== undefined) components.add(next);
    if (target === undefined) at = next;
    else {
      names.unshift(...target.split('/'));
      if (isAbsolute(target)) at = '/';
    }
  }
  return components;
}
