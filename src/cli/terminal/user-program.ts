/**
 * Helpers for commands that run a program which the user names after `--`.
 * @module
 */
import { constants } from 'node:os';
import { BzzzError, systemCode, toBzzzError } from '../../base/errors.ts';
import { shellQuote } from '../../base/shell-quote.ts';
import { checkRunnable, type Exit } from '../../system/exit-status.ts';
import type { Command } from './examples.ts';

/**
 * Returns the program and its arguments. They must all follow `--`, because bzzz would otherwise take
 * options such as `--quiet` from them without notice.
 * @param name the command, such as `leader run`.
 */
export function programWords(
  root: Command,
  name: string,
  args: readonly (string | undefined)[],
): readonly string[] {
  const words = args.flat().filter((word) => word !== undefined);
  const { rawArgs } = root as Command & { readonly rawArgs: readonly string[] };
  const at = rawArgs.indexOf('--');
  if (words.length === (at < 0 ? 0 : rawArgs.length - at - 1)) return words;
  throw new BzzzError('BAD_USAGE', `missing -- before the program ${words[0]}`, {
    why: 'bzzz parses all options before -- as its own',
    hint: `put the program and its arguments after --, as in \`bzzz ${name} -- ${words.map((word) => shellQuote(word)).join(' ')}\``,
  });
}

/** @throws BAD_USAGE if the program does not exist or is not executable. */
export const checkProgram = (file: string, env: NodeJS.ProcessEnv): Promise<void> =>
  checkRunnable(file, env).catch((thrown: unknown) => {
    throw cannotRun(file, thrown);
  });

export function cannotRun(file: string, thrown: unknown): BzzzError {
  const code = systemCode(thrown);
  if (code === 'EACCES') {
    return new BzzzError('BAD_USAGE', `program ${file} is not executable`, {
      why: 'it is not a regular file, or this user may not run it',
      hint: 'check its path and permissions',
    });
  }
  if (code !== 'ENOENT') return toBzzzError(thrown);
  return new BzzzError('BAD_USAGE', `program ${file} not found`, {
    why: 'the program runs directly, without a shell',
    hint: 'pass the program and its arguments separately, as in -- sh -c "..."',
  });
}

/** Like a shell, returns 128 plus the number of a signal. */
export function exitCodeOf({ code, signal }: Exit): number {
  const named = Object.entries(constants.signals).find(([name]) => name === signal)?.[1];
  return code ?? 128 + (named ?? Number(/\d+/.exec(signal ?? '')?.[0] ?? 0));
}
