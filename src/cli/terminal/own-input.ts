/**
 * Keeps a command from overwriting a file that it reads, including its keys, passphrases and tokens.
 * Files are compared by device and inode, which covers symbolic and hard links.
 * @module
 */
import { stat } from 'node:fs/promises';
import type { Command } from 'commander';
import { BzzzError } from '../../base/errors.ts';
import { isStdin } from '../../base/pipes-shell.ts';
import type { Context } from './context.ts';
import { pathOf } from './examples.ts';
import { statStream } from './standard-streams.ts';

/** The command itself reports a path that cannot be inspected. */
const tryStat = (path: string) => stat(path).catch(() => undefined);

/** The purpose of these commands is to update the file with their credentials. */
const UPDATE_TOKEN_FILE: readonly string[] = ['login', 'token rotate'];

/** Returns the files that the options and the arguments name. */
function namedInputs(command: Command): readonly unknown[] {
  const options = command.options
    .filter(({ long, flags }) => long !== '--out' && /file>$/.test(flags))
    .map((option): unknown => command.getOptionValue(option.attributeName()));
  const args = command.registeredArguments.map((argument, i): unknown =>
    argument.name() === 'file' ? command.processedArgs[i] : undefined,
  );
  return ['-', ...options, ...args].flat();
}

/** Also returns the credentials and settings, which every command reads. */
async function inputsOf(context: Context, command?: Command): Promise<readonly string[]> {
  // The command itself reports invalid settings, if it needs them.
  const config = (await context.settings().catch(() => undefined))?.config;
  const { tokenFileFromEnv } = await import('./connection.ts');
  const { savedLoginFiles } = await import('../../auth/credentials/saved-login.ts');
  const { env } = context.io;
  const tokenFiles =
    command && UPDATE_TOKEN_FILE.includes(pathOf(command))
      ? []
      : [context.options.tokenFile ?? tokenFileFromEnv(env), config?.connectorTokenFile];
  const standing = [...savedLoginFiles(env), config?.configFile, config?.keyPassphraseFile];
  return [...(command ? namedInputs(command) : []), ...tokenFiles, ...standing].filter(
    (path) => typeof path === 'string',
  );
}

/**
 * Checks an output before it is written. `-` is standard output.
 * @param command is omitted for a file that a command names itself, within the directory `--out`.
 * @throws CONFLICT.
 */
export async function protectInputs(
  context: Context,
  out: string,
  command?: Command,
): Promise<void> {
  const isStdout = out === '-' || out === '/dev/stdout';
  const output = isStdout ? statStream(context.io.out) : await tryStat(out);
  if (!output?.isFile()) return;
  for (const path of await inputsOf(context, command)) {
    const input = isStdin(path) ? statStream(context.io.stdin) : await tryStat(path);
    if (input?.dev !== output.dev || input.ino !== output.ino) continue;
    const message = isStdout
      ? 'stdout is redirected to a file that the command reads'
      : `refusing to overwrite ${out}, which the command reads`;
    throw new BzzzError('CONFLICT', message, { hint: 'specify another file with --out' });
  }
}
