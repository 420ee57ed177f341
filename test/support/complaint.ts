import { buildProgram } from '../../src/cli/run.ts';

/** A name alone, without anything to do it to: a mention, not for typing. */
export const isBare = (command: string): boolean => /^bzzz(?: [a-z-]+)+$/.test(command);

/** What the parser says of a `bzzz` without one of its arguments. */
export const NEEDS_MORE = /missing required argument|required option/;

/**
 * What the command line's parser says of arguments. Nothing is carried out.
 * @returns undefined if it takes them.
 */
export async function complaint(args: readonly string[]): Promise<string | undefined> {
  const silent = { write: () => true };
  const program = buildProgram(() => async () => undefined, {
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
