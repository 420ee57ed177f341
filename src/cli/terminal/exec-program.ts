/**
 * Finds and runs the program that a command's `--exec` option names.
 * @module
 */
import { access, constants, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { BzzzError } from '../../base/errors.ts';
import { failureOf, Program } from '../../system/program.ts';

export interface ExecProgram {
  /** A path, or a name to look up in PATH. */
  readonly name: string;
  readonly args: readonly string[];
}

/** @throws BAD_USAGE if there is no such program. */
export async function checkProgram({ name }: ExecProgram, path = ''): Promise<void> {
  const candidates = name.includes('/')
    ? [name]
    : path.split(':').map((folder) => join(folder, name));
  const found = await Promise.all(candidates.map(isProgram));
  if (found.includes(true)) return;
  throw new BzzzError('BAD_USAGE', `program ${name} not found`, {
    why: '--exec runs the program directly, without a shell',
    hint: 'pass the program and its arguments separately, as in --exec sh -- -c "..."',
  });
}

async function isProgram(path: string): Promise<boolean> {
  try {
    await access(path, constants.X_OK);
    return (await stat(path)).isFile();
  } catch {
    return false;
  }
}

/**
 * Runs the program until it exits.
 * @returns the reason if it failed.
 * @throws if it cannot be started.
 */
export const runProgram = (
  { name, args }: ExecProgram,
  env: NodeJS.ProcessEnv,
  input: Uint8Array | string,
): Promise<string | undefined> =>
  // The program may have restarted a service, which must keep running after this command exits.
  Program.run(name, args, { env, input, leftovers: 'keep' }).then(failureOf);
