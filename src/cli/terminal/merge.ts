/**
 * Three-way merge of texts, line by line, with the conflict markers of `git merge`.
 * @module
 */
import { runInNewContext } from 'node:vm';
import { diff3Merge } from 'node-diff3';
import { BzzzError, systemCode } from '../../base/errors.ts';
import { encodingOf } from '../../base/file-text.ts';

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
 * Merges two texts that were derived from `base`. Each line keeps its own ending.
 * @throws CONFLICT if they are binary or UTF-16, or take too long to compare; INTERRUPTED after Ctrl-C.
 */
export function mergeTexts(mine: Side, base: Buffer, theirs: Side, timeoutMs = TIMEOUT_MS): Merged {
  const texts = [mine.text, base, theirs.text];
  const isUtf16 = texts.some((text) => encodingOf(text) !== 'utf-8');
  if (isUtf16 || texts.some((text) => text.includes(0))) {
    if (mine.text.equals(base) && theirs.text.equals(base))
      return { text: base, hasConflicts: false };
    throw mergeError(`one of them is ${isUtf16 ? 'UTF-16' : 'binary'}`);
  }
  const [a, o, b] = [linesOf(mine.text), linesOf(base), linesOf(theirs.text)];
  const regions = interruptible(() => diff3Merge(a, o, b), timeoutMs);
  const parts = regions.map(({ ok = [], conflict }) => {
    if (conflict === undefined) return ok.join('');
    const { aIndex, bIndex } = conflict;
    const end = endingOf([a[aIndex - 1] ?? a[0], b[bIndex - 1] ?? b[0], o[0]]);
    const lines = [
      `<<<<<<< ${asLatin1(mine.label)}`,
      ...conflict.a,
      '=======',
      ...conflict.b,
      `>>>>>>> ${asLatin1(theirs.label)}`,
    ];
    return lines.map((line) => (line.endsWith('\n') ? line : line + end)).join('');
  });
  const hasConflicts = regions.some(({ conflict }) => conflict !== undefined);
  return { text: Buffer.from(parts.join(''), 'latin1'), hasConflicts };
}

/**
 * Returns the lines with their endings. Latin-1 has one character for each byte, so text in any
 * extension of ASCII is preserved.
 */
const linesOf = (text: Buffer): string[] => text.toString('latin1').match(/[^\n]*\n|[^\n]+/g) ?? [];

/** Returns CRLF if all the complete ones among these lines end with it. */
function endingOf(lines: readonly (string | undefined)[]): string {
  const complete = lines.filter((line) => line?.endsWith('\n'));
  return complete.length > 0 && complete.every((line) => line?.endsWith('\r\n')) ? '\r\n' : '\n';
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
