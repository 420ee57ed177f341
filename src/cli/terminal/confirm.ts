/**
 * Asks before a command that cannot be undone: the user types the name of what is lost. Scripts are
 * not asked, because those of earlier versions have no answer.
 * @module
 */
import { BzzzError } from '../../base/errors.ts';
import type { Context } from './context.ts';
import { readLine } from './input.ts';

export interface Question {
  /** What happens and what is lost, in whole lines; also a name that the user does not know. */
  readonly text: string;
  /** What the name belongs to, such as `key`. */
  readonly of: string;
  /** The answer that counts. Further ones count too, and are not shown. */
  readonly names: readonly [string, ...string[]];
}

/** The option with which a command is confirmed in advance. */
export const YES = [
  '--yes <name>',
  'confirm without a question: the name that it asks for',
] as const;

/**
 * Returns if the command may go on: the user typed the name, `yes` is the name, or nobody is there
 * to ask.
 * @param ask prepares the question; undefined if nothing would be lost.
 * @throws BAD_USAGE for another name.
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

/** The same for a command that also scripts must confirm. */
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
