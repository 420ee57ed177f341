/**
 * Parses the git commit and tag objects that git asks to have signed: headers, a blank line, and
 * the message.
 * @module
 */

import { sanitizeText } from './display-text.ts';
import { firstLine } from './first-line.ts';

/** The fields of a commit or tag that are shown to operators. */
export interface GitObject {
  readonly kind: 'commit' | 'tag';
  /** The commit's author or the tag's tagger. */
  readonly author: string;
  readonly subject: string;
  /** Name of the tag. */
  readonly tag: string | undefined;
}

/**
 * Git strips angle brackets from names and addresses, so the pattern can exclude them. Otherwise a
 * line full of them would cause seconds of backtracking.
 */
const IDENTITY = String.raw`([^<>\n]*) <[^<>\n]*> \d+ [+-]\d{4}\n`;
const HASH = '[0-9a-f]{40,64}';
const COMMIT = new RegExp(`^tree ${HASH}\n(?:parent ${HASH}\n)*author ${IDENTITY}`);
const TAG = new RegExp(`^object ${HASH}\ntype \\w+\ntag (.+)\n(?:tagger ${IDENTITY})?`);
/** Only this many bytes are searched for the headers. A merge has one line per parent. */
const SCAN_BYTES = 16_384;

/** Returns undefined if the bytes are not a commit or tag. */
export function parseGitObject(bytes: Uint8Array): GitObject | undefined {
  const head = Buffer.from(bytes.subarray(0, SCAN_BYTES)).toString();
  const [commit, author = ''] = COMMIT.exec(head) ?? [];
  const [tag, tagName = '', tagger = ''] = commit === undefined ? (TAG.exec(head) ?? []) : [];
  if (commit === undefined && tag === undefined) return undefined;
  const gap = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).indexOf('\n\n');
  const subject = gap < 0 ? '' : (firstLine(bytes.subarray(gap)) ?? '');
  return commit === undefined
    ? { kind: 'tag', author: sanitizeText(tagger), subject, tag: sanitizeText(tagName) }
    : { kind: 'commit', author: sanitizeText(author), subject, tag: undefined };
}
