/**
 * Confirmation prompts for destructive commands. The user confirms by typing the name of what will
 * be lost. Non-interactive runs are not prompted, because existing scripts would not supply an
 * answer.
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
 * Returns normally if the command may proceed: the user typed the name, `yes` is the name, or the
 * run is non-interactive.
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

/** Like {@link confirm}, but requires the name in non-interactive runs too. */
export async function requireName(
  context: Context,
  yes: string | undefined,
  { text, subject, names }: Prompt,
): Promise<void> {
  if (yes === undefined)
    context.io.err.write(`${text}Type the name of the ${subject} to confirm: `);
  const answer = yes ?? (await readLine(context.io.stdin));
  if (names.includes(answer)) return;
  throw new BzzzError('BAD_USAGE', `"${answer}" does not match the name of the ${subject}`, {
    why: 'nothing was changed',
    hint: `to confirm, enter ${names[0]}`,
  });
}
