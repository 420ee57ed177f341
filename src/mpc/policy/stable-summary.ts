/**
 * Keeps the message summary that policy programs receive in the wording of version 0.2. A program
 * may deny requests by searching the summary for a phrase. If the phrase changed, the program would
 * silently allow them. When you reword a summary in src/formats, add the phrase here.
 * @module
 */

import { plainSummary } from '../../formats/ethereum/summary.ts';
import type { ParsedMessage } from '../../formats/types.ts';

type Phrases = readonly (readonly [current: string | RegExp, released: string])[];

const PHRASES: Phrases = [
  ['SSH login as', 'ssh login as'],
  [', with a different key', ', with another key'],
  [', issued by a different CA', ', of another authority'],
  ['valid forever', 'valid for ever'],
  [/\d{4}-\d\d-\d\d \d\d:\d\d to [-\d]+ \d\d:\d\d UTC/g, 'never valid'],
  ['revocation list from ', 'revocation list of '],
  ['JWS with a non-JWT payload', 'JWS of other data than claims'],
  ['file with hash ', 'file with the hash '],
  ['the attached file does not match this hash', 'the file shown with it is another one'],
  ['of user ID ', 'of user id '],
  [', changing the key properties', ', changing its terms'],
  ['ambiguous, could be ', 'unclear, could be '],
];

/** A separate list, because these summaries contain unquoted text such as a commit's subject. */
const SSH_SIG_PHRASES: Phrases = [
  ['; the attached content does not match this hash', '; the text shown with it is another one'],
];

/** Matches a quoted part of the message, or else a run of the summary's own words. */
const SEGMENT = /"[^"]*"|([^"]+)/g;

/** Converts a summary to the released wording. Quoted parts of the message are left unchanged. */
export function stableSummary({ form, text, fields }: ParsedMessage): string {
  if (form === 'eth-tx' || form === 'eth-typed') return plainSummary({ form, fields });
  const phrases = form === 'ssh-sig' ? SSH_SIG_PHRASES : PHRASES;
  return text.replaceAll(SEGMENT, (segment, words: string | undefined) =>
    words === undefined
      ? segment
      : phrases.reduce((part, [current, released]) => part.replaceAll(current, released), words),
  );
}
