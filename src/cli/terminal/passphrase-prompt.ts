/**
 * Reads a passphrase or another secret from the terminal without echoing it.
 * @module
 */
import { createInterface } from 'node:readline';
import { Readable } from 'node:stream';
import { utf8Bytes } from '../../base/bytes.ts';
import { BzzzError } from '../../base/errors.ts';
import { passphraseCandidates } from '../../mpc/legacy/passphrases.ts';
import type { Context } from './context.ts';
import { visible } from './text.ts';

/**
 * Asks for the passphrase of `file`.
 * @returns its possible encodings ({@link passphraseCandidates}), which the caller wipes.
 * @throws BAD_USAGE without a terminal; INTERRUPTED on Ctrl-C or Ctrl-D.
 */
export async function askPassphrase(
  context: Context,
  file: string,
): Promise<readonly Uint8Array[]> {
  const typed = await askSecret(context, `Passphrase for ${visible(file)}: `);
  if (typed !== undefined) return passphraseCandidates(utf8Bytes(typed));
  throw new BzzzError('BAD_USAGE', `a passphrase is required for ${file}`, {
    why: 'there is no terminal on which to ask for it',
    hint: 'specify --passphrase-file FILE',
  });
}

/**
 * Returns the first line that `isAnswer` accepts, or undefined without a terminal. Later prompts can
 * still use the terminal.
 * @throws INTERRUPTED on Ctrl-C or Ctrl-D.
 */
export async function askSecret(
  context: Context,
  prompt: string,
  isAnswer = (_line: string): boolean => true,
): Promise<string | undefined> {
  const { stdin, err } = context.io;
  if (!context.interactive || !(stdin instanceof Readable)) return undefined;
  // Without an output stream, readline edits the line but does not display it.
  const lines = createInterface({ input: stdin, terminal: true, historySize: 0 });
  try {
    err.write(prompt);
    for await (const line of lines) if (isAnswer(line)) return line;
    throw new BzzzError('INTERRUPTED', 'interrupted');
  } finally {
    lines.close();
    err.write('\n');
  }
}
