/**
 * Confirmation prompts for destructive commands. The user confirms by typing the name of what will
 * be lost. Non-interactive runs are not prompted, because existing scripts would not supply an
 * answer.
 * @module
 */
import { BzzzError } from '../../base/errors.ts';
import type { Context } from './context.ts';
import { readLine } from './input.ts';

export interface Question {
  /**
   * Describes the consequences, in complete lines. It includes the name to type if the user may not
   * know it.
   */
  readonly text: string;
  /** The kind of thing that is named, such as `key`. */
  readonly of: string;
  /** The accepted answers. Only the first is shown. */
  readonly names: readonly [string, ...string[]];
}

/** The option that confirms a command in advance. */
export const YES = [
  '--yes <name>',
  'confirm without a question: the name that it asks for',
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
  ask: () => Promise<Question | undefined>,
): Promise<void> {
  if (yes === undefined && (context.json || !context.interactive)) return;
  const question = await ask();
  if (question !== undefined) await answered(context, yes, question);
}

/** Like {@link confirm}, but requires the name in non-interactive runs too. */
export async function answered(
  context: Context,
  yes: string | undefined,
  { text, of, names }: Question,
): Promise<void> {
  if (yes === undefined) context.io.err.write(`${text}Type the name of the ${of} to go on: `);
  const answer = yes ?? (await readLine(context.io.stdin));
  if (names.includes(answer)) return;
  throw new BzzzError('BAD_USAGE', `"${answer}" is not the name of this ${of}`, {
    why: 'nothing was changed',
    hint: `the name is ${names[0]}`,
  });
}
