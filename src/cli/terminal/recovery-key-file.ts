/**
 * Reads and creates recovery key files. Their permissions are not checked, because they usually
 * come from a pipe or from removable media. A recovery key that stays on a host lets a thief of that
 * disk survive every refresh, so each command that finds one there says to delete it.
 * @module
 */

import { fstatSync } from 'node:fs';
import { stat } from 'node:fs/promises';
import { dirname } from 'node:path';
import { BzzzError, systemCode } from '../../base/errors.ts';
import { OFF_CLUSTER } from '../../base/hints.ts';
import { makeDirs } from '../../base/make-dirs-shell.ts';
import { isStdin, sourceName } from '../../base/pipes-shell.ts';
import { shellQuote } from '../../base/shell-quote.ts';
import { armourText } from '../../formats/files/armour.ts';
import {
  ageIdentitiesIn,
  RecoveryKey,
  uncommentedLines,
} from '../../mpc/protection/recovery-key.ts';
import { exists, writePrivateFile } from '../../storage/datadir.ts';
import { captureProgram, failureOf } from '../../system/program.ts';
import type { Context, Io } from './context.ts';
import { askSecret } from './passphrase-prompt.ts';
import { readSecretInput } from './secret-input.ts';

const MAX_FILE_BYTES = 65_536;
const SECRET_LINE = /^AGE-SECRET-KEY-1/i;
const AGE_FILE = /^\s*(?:age-encryption\.org\/|-----BEGIN AGE ENCRYPTED FILE-----)/;

/** A recovery key from the option `--identity`. */
export interface Identity {
  readonly file: string;
  readonly key: RecoveryKey;
}

interface ReadOptions {
  /** Whether the command runs only on hosts. Otherwise, this machine is searched for a node. */
  readonly isHost?: boolean;
}

/**
 * Reads the recovery keys in each file, and warns about files on a host.
 * @param files `-` is standard input. On a terminal, it asks for one key.
 * @param cleanup takes ownership of the keys.
 * @returns at least one key for each file.
 * @throws BAD_USAGE, NOT_FOUND, DISK_FAILED.
 */
export async function readIdentities(
  context: Context,
  files: readonly string[],
  cleanup: Pick<DisposableStack, 'use'>,
  { isHost = false }: ReadOptions = {},
): Promise<readonly Identity[]> {
  const identities: Identity[] = [];
  for (const file of files) {
    const text = await readKeyText(context, file);
    const lines = ageIdentitiesIn(text);
    const isList = lines.length > 1 && lines.every((line) => SECRET_LINE.test(line));
    for (const one of isList ? lines : [text])
      identities.push({ file, key: cleanup.use(RecoveryKey.parse(one, sourceName(file))) });
    if ((await isRegularFile(context, file)) && (isHost || (await hasNode(context)))) {
      const what = isStdin(file) ? 'the file on standard input' : file;
      const advice = isHost
        ? 'specify `-i -` and paste the key, or pipe it in through ssh'
        : `run this command ${OFF_CLUSTER}`;
      context.warnAlways([
        `${what} is a recovery key on a cluster host: make sure that you have an offline copy, then delete the file or unplug its drive. To avoid this, ${advice}`,
      ]);
    }
  }
  return identities;
}

async function readKeyText(context: Context, path: string): Promise<string> {
  const isKeyLine = (line: string): boolean => uncommentedLines(line).join('') !== '';
  const pasted = isStdin(path)
    ? await askSecret(context, 'Paste the recovery key: ', isKeyLine)
    : undefined;
  if (pasted !== undefined) return pasted;
  const bytes = await readSecretInput(path, {
    what: 'recovery key',
    maxBytes: MAX_FILE_BYTES,
    hint: 'specify the file that `bzzz recovery keygen` created',
    codes: { directory: 'BAD_USAGE', large: 'BAD_USAGE' },
    stdin: context.io.stdin,
  });
  // An encrypted key can be binary, and a comment can be in any encoding.
  const text = armourText(bytes);
  bytes.fill(0);
  if (!AGE_FILE.test(text)) return text;
  throw new BzzzError('BAD_USAGE', `${sourceName(path)} is encrypted with age`, {
    hint: `pipe the output of \`age -d -i IDENTITY ${isStdin(path) ? 'KEY' : shellQuote(path)}\` into this command, and specify \`-i -\``,
  });
}

/** Standard input is one if the shell that redirected it runs on this machine. */
async function isRegularFile({ io: { stdin } }: Context, path: string): Promise<boolean> {
  if (isStdin(path)) return 'fd' in stdin && fstatSync(Number(stdin.fd)).isFile();
  // Reading an inherited pipe has closed it.
  return (await stat(path).catch(() => undefined))?.isFile() === true;
}

/** Whether this machine has a node, of this user or of the system service. */
async function hasNode(context: Context): Promise<boolean> {
  const { hasIdentity, SYSTEM } = await import('../../node/control-socket/find-socket.ts');
  // Commands that need no daemon also work with an invalid configuration file.
  const { dataDir, groupSocket } = (await context.settings().catch(() => undefined))?.config ?? {};
  if (dataDir !== undefined && (await hasIdentity(dataDir))) return true;
  if (groupSocket === 'off') return false;
  // Other users cannot see the service's identity, but they can see its socket's directory.
  return (
    (await hasIdentity(SYSTEM.dataDir)) || exists(dirname(SYSTEM.groupSocket)).catch(() => false)
  );
}

/** Warns if `recovery keygen` has written its files on a host. */
export async function warnIfCreatedOnHost(context: Context, files: string): Promise<void> {
  if (!(await hasNode(context))) return;
  context.warnAlways([
    `this machine is a cluster host, which should not keep recovery keys: copy ${files} to offline storage, then delete the originals or unplug their drive`,
  ]);
}

/**
 * Creates the directory for new key files, unless one of them exists.
 * @throws CONFLICT, DISK_FAILED.
 */
export async function prepareKeyDir(
  dir: string,
  files: readonly { readonly file: string }[],
): Promise<void> {
  await makeDirs(dir, 0o700).catch((cause: unknown) => {
    throw new BzzzError('DISK_FAILED', `cannot create the directory ${dir}`, { cause });
  });
  for (const { file } of files) {
    if (!(await exists(file))) continue;
    throw new BzzzError('CONFLICT', `${file} already exists`, {
      why: 'a recovery key is never overwritten, so no key was created',
      hint: "specify another directory; each existing key file has its host's line in a comment",
    });
  }
}

/**
 * Creates a key file. With recipients, the `age` command encrypts it, so that its plugins work.
 * @throws CONFLICT if the file exists; BAD_USAGE, DISK_FAILED.
 */
export async function createRecoveryKeyFile(
  path: string,
  text: string,
  recipients: readonly string[],
  env: Io['env'],
): Promise<void> {
  const bytes = recipients.length === 0 ? Buffer.from(text) : await encrypt(text, recipients, env);
  await writePrivateFile(path, bytes, 'create').finally(() => bytes.fill(0));
}

async function encrypt(
  input: string,
  recipients: readonly string[],
  env: Io['env'],
): Promise<Uint8Array> {
  const args = ['--armor', ...recipients.map((recipient) => `--recipient=${recipient.trim()}`)];
  const options = { input, env, maxBytes: MAX_FILE_BYTES };
  const { exit, stdout, stderr } = await captureProgram('age', args, options).catch((thrown) => {
    if (systemCode(thrown) !== 'ENOENT') throw thrown;
    throw new BzzzError('BAD_USAGE', '--to requires the age command', {
      hint: 'install age, or omit --to',
    });
  });
  const failure = failureOf(exit);
  if (failure === undefined) return stdout;
  throw new BzzzError('BAD_USAGE', 'age could not encrypt the recovery key', {
    why: stderr.toString().split('\n', 1)[0] || failure,
    hint: 'check the recipient after --to, and that its age plugin is installed',
  });
}
