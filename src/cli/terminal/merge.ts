/**
 * Three-way merge of texts, line by line, with the conflict markers of `git merge`.
 * @module
 */
import { runInNewContext } from 'node:vm';
import { merge } from 'node-diff3';
import { BzzzError, systemCode } from '../../base/errors.ts';

/** A text, and its label in conflict markers. */
export interface Side {
  readonly label: string;
  readonly text: Buffer;
}

export interface Merged {
  readonly text: Buffer;
  /** Whether both sides changed the same lines, so that the text has conflict markers. */
  readonly hasConflicts: boolean;
}

const TIMEOUT_MS = 20_000;

/**
 * Merges two texts that were derived from `base`. The result ends with a newline, unless it is
 * empty.
 * @throws CONFLICT if they are binary or take too long to compare; INTERRUPTED after Ctrl-C.
 */
export function mergeTexts(mine: Side, base: Buffer, theirs: Side, timeoutMs = TIMEOUT_MS): Merged {
  if ([mine.text, base, theirs.text].some((text) => text.includes(0))) {
    if (mine.text.equals(base) && theirs.text.equals(base))
      return { text: base, hasConflicts: false };
    throw mergeError('one of them is binary');
  }
  const label = { a: asLatin1(mine.label), b: asLatin1(theirs.label) };
  const run = () => merge(linesOf(mine.text), linesOf(base), linesOf(theirs.text), { label });
  const { conflict, result } = interruptible(run, timeoutMs);
  return { text: Buffer.from([...result, ''].join('\n'), 'latin1'), hasConflicts: conflict };
}

/** Latin-1 has one character for each byte, so text in any encoding is preserved. */
function linesOf(text: Buffer): string[] {
  const lines = text.toString('latin1').split('\n');
  if (lines.at(-1) === '') lines.pop();
  return lines;
}

const asLatin1 = (text: string): string => Buffer.from(text).toString('latin1');

/**
 * The comparison blocks the event loop, and takes quadratic time if many lines repeat. `node:vm`
 * can stop synchronous code at a timeout or on Ctrl-C.
 */
function interruptible<T>(run: () => T, timeout: number): T {
  try {
    return runInNewContext('run()', { run }, { timeout, breakOnSigint: true });
  } catch (thrown) {
    const code = systemCode(thrown);
    if (code === 'ERR_SCRIPT_EXECUTION_TIMEOUT') throw mergeError('comparing them takes too long');
    if (code !== 'ERR_SCRIPT_EXECUTION_INTERRUPTED') throw thrown;
    throw new BzzzError('INTERRUPTED', 'the merge was interrupted');
  }
}

const mergeError = (why: string): BzzzError =>
  new BzzzError('CONFLICT', 'cannot merge the conflicting versions', { why });
