/**
 * Reads and creates recovery key files. Their permissions are not checked, because they usually
 * come from a pipe or from removable media.
 * @module
 */
import { BzzzError, systemCode } from '../../base/errors.ts';
import { sourceName } from '../../base/secret-file-shell.ts';
import { shellQuote } from '../../base/shell-quote.ts';
import { makeDirs } from '../../client/node/make-dirs.ts';
import { RecoveryKey } from '../../mpc/protection/recovery-key.ts';
import { exists, writePrivateFile } from '../../storage/datadir.ts';
import { captureProgram, failureOf } from '../../system/program.ts';
import type { Io } from './context.ts';
import { readSecretText } from './secret-input.ts';

const MAX_FILE_BYTES = 65_536;
const AGE_FILE = /^\s*(?:age-encryption\.org\/|-----BEGIN AGE ENCRYPTED FILE-----)/;

/**
 * Reads a recovery key, which the caller must wipe.
 * @param path `-` for standard input.
 * @throws BAD_USAGE, NOT_FOUND, DISK_FAILED.
 */
export async function readRecoveryKeyFile(
  path: string,
  stdin: Io['stdin'] = process.stdin,
): Promise<RecoveryKey> {
  const source = sourceName(path);
  const text = await readSecretText(path, {
    what: 'recovery key',
    maxBytes: MAX_FILE_BYTES,
    hint: 'specify the file that `bzzz recovery keygen` created',
    codes: { directory: 'BAD_USAGE', large: 'BAD_USAGE' },
    stdin,
  });
  if (!AGE_FILE.test(text)) return RecoveryKey.parse(text, source);
  throw new BzzzError('BAD_USAGE', `${source} is encrypted with age`, {
    hint: `pipe the output of \`age -d -i IDENTITY ${shellQuote(path)}\` into this command, and specify \`-i -\``,
  });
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
  const args = ['--armor', ...recipients.map((recipient) => `--recipient=${recipient}`)];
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
