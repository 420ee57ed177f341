/**
 * Git's commits and tags, as git has them signed: headers, an empty line, the message.
 * @module
 */
import { firstLine } from './first-line.ts';
import { prose } from './words.ts';

/** What operators want to know of a commit or tag. */
export interface GitObject {
  readonly kind: 'commit' | 'tag';
  /** Author of a commit, tagger of a tag. */
  readonly author: string;
  readonly subject: string;
  /** Name of the tag. */
  readonly tag: string | undefined;
}

/**
 * Git takes angle brackets out of names and addresses. Looking for them there too would take
 * seconds for a line that is full of them.
 */
const WHO = String.raw`([^<>\n]*) <[^<>\n]*> \d+ [+-]\d{4}\n`;
const HASH = '[0-9a-f]{40,64}';
const COMMIT = new RegExp(`^tree ${HASH}\n(?:parent ${HASH}\n)*author ${WHO}`);
const TAG = new RegExp(`^object ${HASH}\ntype \\w+\ntag (.+)\n(?:tagger ${WHO})?`);
/** Headers are looked for in so many bytes: a merge has one line for each parent. */
const LOOK_AT = 16_384;

/** Undefined for anything else. */
export function readGitObject(bytes: Uint8Array): GitObject | undefined {
  const head = Buffer.from(bytes.subarray(0, LOOK_AT)).toString();
  const [commit, author = ''] = COMMIT.exec(head) ?? [];
  const [tag, tagName = '', tagger = ''] = commit === undefined ? (TAG.exec(head) ?? []) : [];
  if (commit === undefined && tag === undefined) return undefined;
  const gap = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).indexOf('\n\n');
  const subject = gap < 0 ? '' : (firstLine(bytes.subarray(gap)) ?? '');
  return commit === undefined
    ? { kind: 'tag', author: prose(tagger), subject, tag: prose(tagName) }
    : { kind: 'commit', author: prose(author), subject, tag: undefined };
}
