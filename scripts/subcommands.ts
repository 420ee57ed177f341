/** The command line shared by the npm scripts that take a name: `generate`, `sim` and `bench`. */
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { root } from './root.ts';

export interface Subcommands<T> {
  /** What a name refers to, such as "simulator". */
  readonly noun: string;
  /** The help text above the list of names. */
  readonly usage: string;
  readonly choices: Readonly<Record<string, T & { readonly summary: string }>>;
}

export const isHelp = (arg: string | undefined): boolean => arg === '--help' || arg === '-h';

/** Returns the named choice. Exits after printing the help for `--help`, or an error. */
export function choose<T>({ noun, usage, choices }: Subcommands<T>, name = ''): T {
  const choice = Object.hasOwn(choices, name) ? choices[name] : undefined;
  if (choice !== undefined) return choice;
  const names = Object.keys(choices);
  if (isHelp(name)) {
    const width = Math.max(...names.map(({ length }) => length));
    const rows = Object.entries(choices).map(
      ([key, { summary }]) => `  ${key.padEnd(width)}  ${summary}`,
    );
    console.log(`Usage: ${usage}\n\nNames:\n${rows.join('\n')}`);
    process.exit(0);
  }
  const problem = name === '' ? `missing the name of a ${noun}` : `unknown ${noun} "${name}"`;
  console.error(`error: ${problem}\nhint: choose from ${names.join(', ')}`);
  process.exit(2);
}

/** Runs a program in this process, so that it receives the signals and sets the exit code. */
export async function runProgram(file: string, args: readonly string[]): Promise<void> {
  const path = join(root, file);
  process.argv = [process.execPath, path, ...args];
  try {
    await import(pathToFileURL(path).href);
  } catch (error) {
    exitOnUsageError(error);
    throw error;
  }
}

/** Exits with code 2 if `parseArgs` threw the error. */
export function exitOnUsageError(error: unknown): void {
  const { code, message } = error as NodeJS.ErrnoException;
  if (!String(code).startsWith('ERR_PARSE_ARGS_')) return;
  const [problem] = message.split('. To specify a positional');
  console.error(`error: ${problem}\nhint: add --help to list the options`);
  process.exit(2);
}
