/**
 * Text files of signed access lists: a header line, and then one list per line in base64. A
 * *history file* has every list that a client has seen, oldest first. A *change file* has one list
 * that needs more signatures. Both survive a shell's redirection and a change of line endings.
 * @module
 */
import type { ClusterId } from '../base/brands.ts';
import { BzzzError, errorText } from '../base/errors.ts';
import { trimmedLines } from '../base/file-text.ts';
import { decodeSignedList, encodeSignedList, type SignedList } from './list.ts';

export const HISTORY_FILE_BYTES = 256 * 1_048_576;

const HISTORY = 'bzzz-access-history1';
const CHANGE = 'bzzz-access-change1';
/** Without it, a truncated history would look like one that lacks the latest removals. */
const END = 'end';

const format = (header: string, lists: readonly SignedList[]): string =>
  [header, ...lists.map((list) => encodeSignedList(list).toBase64()), END, ''].join('\n');

export const formatHistory = (lists: readonly SignedList[]): string => format(HISTORY, lists);
export const formatChange = (list: SignedList): string => format(CHANGE, [list]);

export const isHistory = (text: string): boolean => text.trimStart().startsWith(HISTORY);
export const isChange = (text: string): boolean => text.trimStart().startsWith(CHANGE);

type Lists = readonly [SignedList, ...SignedList[]];

function parse(header: string, hint: string, text: string, id: ClusterId, file: string): Lists {
  const invalid = (message: string, why: string): BzzzError =>
    new BzzzError('BAD_REQUEST', message, { why, hint });
  const [start, ...lines] = trimmedLines(text)
    .map((line, i) => ({ line, number: i + 1 }))
    .filter(({ line }) => line !== '');
  if (start?.line !== header)
    throw invalid(`${file} has the wrong format`, `its first line must be "${header}"`);
  if (lines.pop()?.line !== END)
    throw invalid(`${file} is incomplete`, `its last line must be "${END}"`);
  // A change has only one list, so further lines come from wrapping.
  const lists =
    header === CHANGE && lines[0] !== undefined
      ? [{ ...lines[0], line: lines.map(({ line }) => line).join('') }]
      : lines;
  const [first, ...others] = lists.map(({ line, number }) => {
    try {
      return decodeSignedList(new Uint8Array(Buffer.from(line, 'base64')), id);
    } catch (thrown) {
      throw invalid(`cannot use the access list in line ${number} of ${file}`, errorText(thrown));
    }
  });
  if (first === undefined) throw invalid(`${file} is incomplete`, 'it contains no access list');
  return [first, ...others];
}

/**
 * It does not verify signatures.
 * @throws BAD_REQUEST.
 */
export const parseHistory = (text: string, clusterId: ClusterId, file: string): Lists =>
  parse(HISTORY, 'create the file with `bzzz access export --history`', text, clusterId, file);

/** @throws BAD_REQUEST. */
export const parseChange = (text: string, clusterId: ClusterId, file: string): SignedList =>
  parse(
    CHANGE,
    'ask its author to send the file again, as an attachment',
    text,
    clusterId,
    file,
  )[0];
