/** Validates `bzzz` command lines against the real CLI parser. */
import { buildProgram } from '../../src/cli/run.ts';
import { topicHelp } from '../../src/cli/terminal/help.ts';
import { normalizeArgs } from '../../src/cli/terminal/usage.ts';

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
  // The callers replace a placeholder such as COMMAND with `X` or `2`, or leave it.
  const isHelp = args[0] === 'help';
  if (isHelp && /^[A-Z2]+$/.test(args[1] ?? '')) return undefined;
  if ((await topicHelp(program, args)) !== undefined) return undefined;
  try {
    await program.parseAsync([...(isHelp ? normalizeArgs(args, program) : args)], { from: 'user' });
    return undefined;
  } catch (thrown) {
    const { exitCode, message } = thrown as { exitCode?: number; message: string };
    return exitCode === 0 ? undefined : message;
  }
}
