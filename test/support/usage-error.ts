/** Validates `bzzz` command lines against the real CLI parser. */
import { buildProgram } from '../../src/cli/run.ts';

/** Whether a command has no arguments, which means that the text only mentions it. */
export const isBare = (command: string): boolean => /^bzzz(?: [a-z-]+)+$/.test(command);

/** Matches the parser's error for a missing argument or option. */
export const MISSING_ARGUMENT = /missing required argument|required option/;

/**
 * Parses CLI arguments without running the command.
 * @returns the parser's error, or undefined if the arguments are valid.
 */
export async function usageError(args: readonly string[]): Promise<string | undefined> {
  const silent = { write: () => true };
  const program = await buildProgram(() => async () => undefined, {
    out: silent,
    err: silent,
    env: {},
    stdin: (async function* () {})(),
  });
  try {
    await program.parseAsync([...args], { from: 'user' });
    return undefined;
  } catch (thrown) {
    const { exitCode, message } = thrown as { exitCode?: number; message: string };
    return exitCode === 0 ? undefined : message;
  }
}
