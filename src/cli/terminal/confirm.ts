/**
 * Confirmation of destructive commands. On a terminal, the user types the name of what will be lost.
 *
 * A script loses only what its command line asks to lose. If the arguments name the loss, as in
 * `rm --purge FILE`, use {@link confirm} or {@link confirmLoss}, which let a script proceed. For any
 * other loss use {@link requireName}, which fails unless the script passes `--yes NAME`.
 * @module
 */
import { BzzzError, toBzzzError } from '../../base/errors.ts';
import type { Context } from './context.ts';
import { readLine } from './input.ts';

export interface Prompt {
  /**
   * Describes the consequences, in complete lines. It includes the name to type if the user may not
   * know it.
   */
  readonly text: string;
  /** The kind of thing that is named, such as `key`. */
  readonly subject: string;
  /** The accepted answers. Only the first is shown. */
  readonly names: readonly [string, ...string[]];
}

/** The option that confirms a command in advance. */
export const YES = [
  '--yes <name>',
  'Skip the confirmation prompt by specifying the name that it asks for',
] as const;

/**
 * Confirms a loss that the arguments name. Returns normally if the user typed the name, `yes` is the
 * name, or the run is non-interactive.
 * @param prepare builds the prompt, or returns undefined if nothing would be lost.
 * @throws BAD_USAGE for a wrong name.
 */
export async function confirm(
  context: Context,
  yes: string | undefined,
  prepare: () => Promise<Prompt | undefined>,
): Promise<void> {
  if (yes === undefined && (context.json || !context.interactive)) return;
  const prompt = await prepare();
  if (prompt !== undefined) await requireName(context, yes, prompt);
}

/**
 * Like {@link confirm}, for a loss that cannot be undone. If nobody is asked, the consequences are
 * printed as a warning, except with `--json` or `--quiet`.
 */
export async function confirmLoss(
  context: Context,
  yes: string | undefined,
  prepare: () => Promise<Prompt | undefined>,
): Promise<void> {
  if (context.json || context.quiet || (yes === undefined && context.interactive)) {
    return confirm(context, yes, prepare);
  }
  const prompt = await prepare().catch((thrown: unknown) => {
    const { code } = toBzzzError(thrown);
    if (yes !== undefined || code === 'INTERRUPTED' || code === 'DAEMON_UNREACHABLE') throw thrown;
    // The warning must not change a script's result. A token may allow the command but not these
    // reads, and the command itself reports a wrong argument.
    return undefined;
  });
  if (prompt === undefined) return;
  if (yes !== undefined) await requireName(context, yes, prompt);
  context.io.err.write(`warning: ${prompt.text}`);
}

/**
 * Confirms a loss that the arguments do not name.
 * @throws BAD_USAGE for a wrong name, or if there is neither `yes` nor a terminal.
 */
export async function requireName(
  context: Context,
  yes: string | undefined,
  { text, subject, names }: Prompt,
): Promise<void> {
  if (yes === undefined && !context.interactive) {
    context.io.err.write(text);
    throw new BzzzError('BAD_USAGE', 'this command requires confirmation', {
      why: 'there is no terminal, so nothing was changed',
      hint: `review the effects, then repeat the command with --yes ${names[0]}`,
    });
  }
  if (yes === undefined)
    context.io.err.write(`${text}Type the name of the ${subject} to confirm: `);
  const answer = yes ?? (await readLine(context.io.stdin));
  if (names.includes(answer)) return;
  throw new BzzzError('BAD_USAGE', `"${answer}" does not match the name of the ${subject}`, {
    why: 'nothing was changed',
    hint: `to confirm, enter ${names[0]}`,
  });
}
