/**
 * Prompts for the values that people copy from one host's terminal to another machine. A compromised
 * host can hide `$(...)` or a second line in what it prints, so such a value must never pass through
 * a shell. On a terminal, the manual's placeholder stands for it in the command.
 * @module
 */
import type { ReadStream } from 'node:tty';
import { sha256, toHex, utf8Bytes } from '../../base/bytes.ts';
import { BzzzError } from '../../base/errors.ts';
import { withoutSpace } from '../../base/file-text.ts';
import type { Context, Io } from './context.ts';

/** A paste arrives without pauses of this length. */
const QUIET_MS = 400;
/** Above the length of the longest link. */
const MAX_CHARACTERS = 200_000;
const [CTRL_C, CTRL_D] = ['\x03', '\x04'];

/**
 * Reads up to a line break, and whatever follows it without a pause. The shell would run any rest
 * that this process left unread. Raw mode keeps a pasted Ctrl-C from ending the process early, and
 * lifts the terminal's limit on the length of a line.
 */
async function readPaste({ stdin, err }: Io, prompt: string): Promise<string> {
  const terminal = stdin as ReadStream;
  const done = Promise.withResolvers<void>();
  let text = '';
  let quiet: NodeJS.Timeout | undefined;
  const onData = (chunk: Buffer): void => {
    if (text.length <= MAX_CHARACTERS) text += chunk;
    if (quiet !== undefined) quiet.refresh();
    else if (['\r', '\n', CTRL_C, CTRL_D].some((end) => chunk.includes(end)))
      quiet = setTimeout(done.resolve, QUIET_MS);
  };
  terminal.setRawMode(true).on('data', onData).once('end', done.resolve).resume();
  err.write(prompt);
  await done.promise;
  terminal.off('data', onData).off('end', done.resolve).setRawMode(false).pause();
  err.write('\n');
  if (text.includes(CTRL_C) || text.includes(CTRL_D))
    throw new BzzzError('INTERRUPTED', 'interrupted');
  return text;
}

/** @throws BAD_USAGE; INTERRUPTED on Ctrl-C or Ctrl-D. */
export async function askPasted(io: Io, what: string): Promise<string> {
  const text = await readPaste(io, `Paste the ${what}, and press Enter: `);
  const value = withoutSpace(text);
  if (text.length <= MAX_CHARACTERS && /^\w[\w.-]*$/.test(value)) return value;
  throw new BzzzError('BAD_USAGE', `the pasted text is not a valid ${what}`, {
    why:
      value === ''
        ? 'it is empty'
        : 'it is too long, or has characters that bzzz never prints there',
    hint: 'copy only the value; if this happens again, suspect the host that printed it, and do not paste it into a shell',
  });
}

/** Stands for a link when a person compares two screens. It has 80 bits. */
export const linkDigest = (link: string): string =>
  toHex(sha256(utf8Bytes(link)).subarray(0, 10)).replaceAll(/.{4}\B/g, '$& ');

/**
 * Lets the user compare a pasted value with its source. Many terminals let any host in another
 * window replace the clipboard.
 * @throws INTERRUPTED unless the user agrees.
 */
async function confirmPasted(io: Io, shown: string): Promise<void> {
  const prompt = `  ${shown}\nCompare this with the screen that you copied from. Press Ctrl-C if it differs, or else press Enter: `;
  if (/^\s*(?:y|yes)?[\r\n]+$/i.test(await readPaste(io, prompt))) return;
  // The CLI prints nothing for INTERRUPTED.
  io.err.write('cancelled: to confirm a value, press Enter without typing or pasting anything\n');
  throw new BzzzError('INTERRUPTED', 'the pasted value was not confirmed');
}

/** Returns the arguments. On a terminal, it asks for the value of each placeholder. */
export async function withPastedValues(
  context: Context,
  given: readonly (string | undefined)[],
  [placeholder, what]: readonly [string, string],
): Promise<(string | undefined)[]> {
  const args = [...given];
  let asked = 0;
  for (const [i, arg] of args.entries()) {
    const values = arg?.split(',') ?? [];
    for (const [j, value] of values.entries()) {
      if (value !== placeholder || !context.interactive) continue;
      const text = await askPasted(context.io, asked++ === 0 ? what : `next ${what}`);
      // Any inviter can print a false invitation, so `join` does not rely on that one.
      if (placeholder !== 'INVITATION')
        await confirmPasted(
          context.io,
          placeholder === 'LINK' ? `link digest: ${linkDigest(text)}` : text,
        );
      values[j] = text;
      args[i] = values.join();
    }
  }
  return args;
}
