/**
 * Keeps a command from overwriting a file that it reads, including its keys, passphrases and tokens.
 * Files are compared by device and inode, which covers symbolic and hard links.
 * @module
 */
import { stat } from 'node:fs/promises';
import type { Command } from 'commander';
import { BzzzError } from '../../base/errors.ts';
import { savedLoginPath } from '../../base/home-shell.ts';
import { isStdin } from '../../base/pipes-shell.ts';
import type { Context } from './context.ts';
import { pathOf } from './examples.ts';
import { statStream } from './standard-streams.ts';

/** The command itself reports a path that cannot be inspected. */
const tryStat = (path: string) => stat(path).catch(() => undefined);

/** The purpose of these commands is to update the file with their credentials. */
const UPDATE_TOKEN_FILE: readonly string[] = ['login', 'token rotate'];

/** Returns the files that the options, the arguments, the environment and the settings name. */
async function inputsOf(context: Context, command: Command): Promise<readonly string[]> {
  const options = command.options
    .filter(({ long, flags }) => long !== '--out' && /file>$/.test(flags))
    .map((option): unknown => command.getOptionValue(option.attributeName()));
  const args = command.registeredArguments.map((argument, i): unknown =>
    argument.name() === 'file' ? command.processedArgs[i] : undefined,
  );
  // The command itself reports invalid settings, if it needs them.
  const config = (await context.settings().catch(() => undefined))?.config;
  const { tokenFileFromEnv } = await import('./connection.ts');
  const tokenFiles = UPDATE_TOKEN_FILE.includes(pathOf(command))
    ? []
    : [context.options.tokenFile ?? tokenFileFromEnv(context.io.env), config?.connectorTokenFile];
  const standing = [savedLoginPath(context.io.env), config?.configFile, config?.keyPassphraseFile];
  return ['-', ...options, ...args, ...tokenFiles, ...standing]
    .flat()
    .filter((path) => typeof path === 'string');
}

/**
 * Checks `--out`, or else standard output, before the command runs.
 * @throws CONFLICT.
 */
export async function protectInputs(context: Context, command: Command): Promise<void> {
  const { out = '-' } = command.opts<{ out?: string }>();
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
