/**
 * Checks the policy program at the node's start. It must be able to run, because one that cannot
 * refuses every signature. No other user may be able to change or replace it: its file, and every
 * folder and link on the way to it. Only this user and root may.
 * @module
 */
import { constants, type Stats } from 'node:fs';
import { access, lstat, open, readlink, stat } from 'node:fs/promises';
import { basename, isAbsolute, join, resolve } from 'node:path';
import { BzzzError, systemCode } from '../base/errors.ts';
import { shellQuote } from '../base/shell-quote.ts';

/**
 * @throws BAD_CONFIG: not an executable file, or a script without its interpreter;
 * LOOSE_PERMISSIONS: others could change or replace it.
 */
export async function checkPolicyProgram(path: string): Promise<void> {
  const info = await stat(path).catch((cause: unknown) => {
    throw new BzzzError('BAD_CONFIG', `policy program ${path} cannot be read`, { cause });
  });
  if (!info.isFile() || !(await isExecutable(path))) {
    throw new BzzzError('BAD_CONFIG', `policy program ${path} is no executable file`, {
      hint: 'give the absolute path of a program; it is not run by a shell',
    });
  }
  if (isForeign(info) || (info.mode & 0o022) !== 0) refuse(path, path, info);
  for (const place of await placesOnTheWay(path)) {
    const found = await lstat(place);
    if (isForeign(found) || (found.isDirectory() && othersMayReplaceIn(found))) {
      refuse(path, place, found);
    }
  }
  await checkInterpreter(path);
}

/** Whether this user may run it; also false for folders, and on a disk mounted `noexec`. */
async function isExecutable(path: string): Promise<boolean> {
  try {
    await access(path, constants.X_OK);
    return (await stat(path)).isFile();
  } catch {
    return false;
  }
}

/** Linux reads no more of the first line. */
const FIRST_LINE_BYTES = 256;
/** Where `env` looks for a program when the environment has no PATH, as that of this program. */
const PATH_OF_ENV = ['/bin', '/usr/bin'];

/**
 * Checks the line `#!INTERPRETER` of a script. For a missing interpreter the system reports that
 * the script itself is missing, which helps nobody.
 * @throws BAD_CONFIG.
 */
async function checkInterpreter(path: string): Promise<void> {
  const line = await firstLineOf(path);
  const [, interpreter, argument = ''] = /^#![ \t]*([^ \t\r]+)[ \t]*([^ \t\r]*)/.exec(line) ?? [];
  if (interpreter === undefined) return;
  if (line.endsWith('\r')) {
    throw new BzzzError('BAD_CONFIG', `policy program ${path} has Windows line ends (CRLF)`, {
      why: `the system looks for an interpreter whose name ends in CR: ${interpreter}\\r`,
      hint: `save it with LF line ends: sed -i 's/\\r$//' ${shellQuote(path)}`,
    });
  }
  const missing = (what: string, where: string): BzzzError =>
    new BzzzError('BAD_CONFIG', `policy program ${path} needs ${what}, which is not here`, {
      why: `its first line is ${line}, and ${where}`,
      hint: 'install it, or name an interpreter of this host by its absolute path',
    });
  // The program runs in the root directory.
  if (!(await isExecutable(resolve('/', interpreter)))) {
    throw missing(interpreter, 'that is no program');
  }
  if (basename(interpreter) !== 'env' || !/^[^-=/][^=/]*$/.test(argument)) return;
  const found = await Promise.all(PATH_OF_ENV.map((dir) => isExecutable(join(dir, argument))));
  if (!found.includes(true)) {
    throw missing(argument, `without a PATH, env looks in ${PATH_OF_ENV.join(' and ')} only`);
  }
}

/** Without its line feed. Empty for a program that may be run and not read. */
async function firstLineOf(path: string): Promise<string> {
  try {
    await using file = await open(path, 'r');
    const { buffer, bytesRead } = await file.read({ buffer: Buffer.alloc(FIRST_LINE_BYTES) });
    return buffer.toString('latin1', 0, bytesRead).split('\n', 1)[0] ?? '';
  } catch (thrown) {
    if (systemCode(thrown) === 'EACCES') return '';
    throw new BzzzError('BAD_CONFIG', `policy program ${path} cannot be read`, { cause: thrown });
  }
}

function refuse(path: string, place: string, { mode, uid, gid }: Stats): never {
  const what = place === path ? '' : `: ${place} is theirs to change`;
  throw new BzzzError(
    'LOOSE_PERMISSIONS',
    `policy program ${path} can be changed by other users${what}`,
    {
      why: `the mode is ${(mode & 0o7777).toString(8)}, the owner uid ${uid}, the group gid ${gid}`,
      hint: 'name one that only root or the user who runs bzzz can write, in folders of theirs',
    },
  );
}

function isForeign({ uid }: Stats): boolean {
  const own = process.getuid?.();
  return own !== undefined && uid !== own && uid !== 0;
}

/** Groups with a lower id belong to the system: on Debian, `staff` (50) may write to /usr/local. */
const FIRST_USER_GID = 100;

function othersMayReplaceIn({ mode, gid }: Stats): boolean {
  // In a sticky folder, such as /tmp, users can move only their own files.
  if ((mode & 0o1000) !== 0) return false;
  // Many systems give each user a group of their own, with write access.
  const isTrusted = gid < FIRST_USER_GID || gid === process.getgid?.();
  return (mode & 0o002) !== 0 || ((mode & 0o020) !== 0 && !isTrusted);
}

/** Every folder and link on the way to `path`: changing any of them selects another program. */
async function placesOnTheWay(path: string): Promise<ReadonlySet<string>> {
  const places = new Set(['/']);
  const names = path.split('/');
  let at = '/';
  for (let name = names.shift(); name !== undefined; name = names.shift()) {
    const next = join(at, name);
    const target = await readlink(next).catch((thrown: unknown) => {
      // EINVAL: not a link.
      if (systemCode(thrown) === 'EINVAL') return undefined;
      throw thrown;
    });
    if (names.length > 0 || target !== undefined) places.add(next);
    if (target === undefined) at = next;
    else {
      names.unshift(...target.split('/'));
      if (isAbsolute(target)) at = '/';
    }
  }
  return places;
}
