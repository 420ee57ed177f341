/**
 * A warning about a host or its cluster, as data. Code selects warnings by `id`. Their texts are for
 * people, and become a sentence only in a response or on a screen.
 * @module
 */
import { type Severity, traitsOf, WARNINGS, type WarningId } from './warning-ids.ts';

export interface Fix {
  /** An instruction, which is complete without `command`. */
  readonly remedy: string;
  /** The main command in the remedy, for copying. Words in capitals are placeholders. */
  readonly command?: string | undefined;
}

export interface Warning extends Fix {
  readonly id: WarningId;
  readonly severity: Severity;
  /** The problem and its effect, without a final period. */
  readonly text: string;
  /** The affected keys, if the webhook should report each further one. */
  readonly keyIds?: readonly string[];
}

/** The fields for responses and notifications. `keyIds` can have thousands of entries. */
export const publicFields = ({ keyIds: _keyIds, ...rest }: Warning): Warning => rest;

/** @param fix a string is a remedy without a command. */
export function warning(id: WarningId, text: string, fix: Fix | string): Warning {
  const { remedy, command }: Fix = typeof fix === 'string' ? { remedy: fix } : fix;
  return { id, severity: WARNINGS[id].severity, text, remedy, ...(command && { command }) };
}

/** A remedy that quotes a command between two phrases. */
export const quoting = (before: string, command: string, after = ''): Fix => ({
  remedy: `${before} \`${command}\`${after}`,
  command,
});

/** A remedy that tells the operator to run a command. */
export const run = (command: string, after = ''): Fix => quoting('run', command, after);

/** Renders a warning, which may come from another release, as one sentence. */
export function sentenceOf({
  id,
  text,
  remedy,
  command,
}: Fix & { readonly id: string; readonly text: string }): string {
  // A step is an instruction itself.
  if (id === 'steps-remain' && command === undefined) return text;
  return `${text}${traitsOf(id)?.joiner ?? ': '}${remedy}`;
}
