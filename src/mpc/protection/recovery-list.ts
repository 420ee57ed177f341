/**
 * The recovery list, which assigns a public recovery key to each host, and its text format. See
 * src/mpc/protection/README.md. Errors never quote a key, in case it is a private one.
 * @module
 */
import { ed25519 } from '@noble/curves/ed25519.js';
import type { PeerId } from '../../base/brands.ts';
import { BzzzError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import { isPeerId } from '../../roster/reference.ts';
import { isSafeX25519Key } from './curve25519.ts';
import {
  decodeKey,
  PASS_KEY_PREFIX,
  type RecoveryPublicKey,
  uncommentedLines,
} from './recovery-key.ts';

const MAX_RECOVERY_HOSTS = LIMITS.rosterMembers;
export const MAX_RECOVERY_LIST_BYTES = 131_072;

export interface RecoveryLine extends RecoveryPublicKey {
  /** A name or a peer id. */
  readonly host: string;
}

export interface RecoveryEntry extends RecoveryPublicKey {
  readonly peerId: PeerId;
}

export const formatRecoveryLine = (host: string, key: RecoveryPublicKey): string =>
  `${host} ${key.recipient} ${key.passKey}`;

export const isSameKey = (a: RecoveryPublicKey, b: RecoveryPublicKey): boolean =>
  a.recipient === b.recipient && a.passKey === b.passKey;

/** Whether two lines have the recipient or the pass key in common. */
export const sharesKey = (a: RecoveryPublicKey, b: RecoveryPublicKey): boolean =>
  a.recipient === b.recipient || a.passKey === b.passKey;

const invalid = (where: string, problem: string): BzzzError =>
  new BzzzError('BAD_REQUEST', `${where}: ${problem}`, {
    why: 'a recovery list has one line per host, in the form HOST age1... bzzzpass1...',
    hint: 'use the line that `bzzz recovery keygen` printed for each host; it is also a comment in the key file',
  });

/**
 * Parses and validates a list. A line that repeats an earlier one is ignored. A name can have
 * several lines, because a new host can take the name of the one that it replaces.
 * @throws BAD_REQUEST, with the line number.
 */
export function parseRecoveryList(text: string, source = 'recovery list'): RecoveryLine[] {
  if (Buffer.byteLength(text) > MAX_RECOVERY_LIST_BYTES)
    throw invalid(source, `the size exceeds the limit of ${MAX_RECOVERY_LIST_BYTES} bytes`);
  const lines = new Map<string, RecoveryLine>();
  for (const [i, content] of uncommentedLines(text).entries()) {
    if (content === '') continue;
    const where = `${source}, line ${i + 1}`;
    if (/AGE-SECRET-KEY-/i.test(content)) throw invalid(where, 'this is a private key');
    const fields = content.split(/\s+/);
    if (/\p{C}/u.test(fields.join('')))
      throw invalid(where, 'the line has an invisible character, such as a color code');
    if (fields.filter((field) => field.startsWith(`${PASS_KEY_PREFIX}1`)).length > 1)
      throw invalid(where, 'two lines are joined; insert a line break before the second host');
    if (fields.length !== 3) throw invalid(where, `expected 3 fields, but found ${fields.length}`);
    if (lines.has(fields.join(' '))) continue;
    const [host = '', recipient = '', passKey = ''] = fields;
    const line = { host, recipient, passKey };
    const problem = problemWith(line, [...lines.values()]);
    if (problem !== undefined) throw invalid(where, problem);
    lines.set(fields.join(' '), line);
  }
  return [...lines.values()];
}

/**
 * Returns the numbers of the lines whose comment has a key that `parsed` lacks. `>>` causes that if
 * the file ends in a comment without a line break.
 */
export const commentedKeyLines = (text: string, parsed: readonly RecoveryLine[]): number[] =>
  text.split(/\r\n?|\n/).flatMap((line, i) => {
    const keys = line.match(/\bbzzzpass1\w{58}/g) ?? [];
    return keys.every((key) => parsed.some(({ passKey }) => passKey === key)) ? [] : i + 1;
  });

/**
 * Validates a list whose names have been resolved.
 * @throws BAD_REQUEST.
 */
export const checkRecoveryList = (entries: readonly RecoveryEntry[]): void =>
  checkRecoveryLines(entries.map((entry) => ({ ...entry, host: entry.peerId })));

/** @throws BAD_REQUEST. */
export function checkRecoveryLines(lines: readonly RecoveryLine[]): void {
  for (const [i, line] of lines.entries()) {
    const problem = problemWith(line, lines.slice(0, i));
    if (problem !== undefined) throw invalid('recovery list', problem);
  }
}

function problemWith(
  { host, recipient, passKey }: RecoveryLine,
  earlier: readonly RecoveryLine[],
): string | undefined {
  if (earlier.length >= MAX_RECOVERY_HOSTS) return `more than ${MAX_RECOVERY_HOSTS} hosts`;
  if (host.length > LIMITS.nameBytes || /\p{C}/u.test(host)) return 'invalid host name';
  if (!isValid('age', recipient, isSafeX25519Key)) return `invalid age recipient for ${host}`;
  if (!isValid(PASS_KEY_PREFIX, passKey, isSafePassKey)) return `invalid pass key for ${host}`;
  if (isPeerId(host) && earlier.some((other) => other.host === host))
    return `${host} is listed twice; delete its old line`;
  const twin = earlier.find((other) => sharesKey(other, { recipient, passKey }));
  return twin && `${twin.host} and ${host} have the same recovery key, which would open two shares`;
}

function isValid(prefix: string, text: string, isSafe: (key: Uint8Array) => boolean): boolean {
  // Keys are compared as text, so the upper-case form of Bech32 is not allowed.
  const key = text.startsWith(prefix) ? decodeKey(prefix, text) : undefined;
  return key !== undefined && isSafe(key);
}

/** Anyone can forge a signature under a point of low order. */
const isSafePassKey = (key: Uint8Array): boolean =>
  ed25519.utils.isValidPublicKey(key, false) && !ed25519.Point.fromBytes(key).isSmallOrder();
