/**
 * Quotes text for a shell. Hints contain commands that operators copy into a terminal, and a path
 * in them may contain spaces or characters that a shell would execute.
 * @module
 */

const PLAIN = /^[\w@%+=:,./-]+$/;

/** Returns `text` as a single POSIX shell argument, quoted only if necessary. */
export const shellQuote = (text: string): string =>
  PLAIN.test(text) ? text : `'${text.replaceAll("'", String.raw`'\''`)}'`;
