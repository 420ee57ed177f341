/**
 * OpenPGP text signatures: canonicalization and the cleartext signature framework. Before hashing,
 * line endings are converted to CR LF (RFC 9580 §5.2.4). In a cleartext-signed ("inline") file,
 * trailing whitespace and the final line ending are dropped as well (§7.2).
 * @module
 */
import { BzzzError } from '../../base/errors.ts';
import { readArmour } from './armour.ts';

/** Bounds memory use: a longer run of trailing whitespace is treated as content. */
const MAX_TRAILING_BLANKS = 65_536;

/** Streaming canonicalizer. It reads bytes as Latin-1, so that every byte is one character. */
export class CanonicalText {
  readonly #isInline: boolean;
  /** Whitespace that is emitted only if more text follows on the same line. */
  #pendingBlanks = '';
  /** A line has ended, but its CR LF has not been emitted yet. */
  #hasPendingNewline = false;

  constructor(isInline: boolean) {
    this.#isInline = isInline;
  }

  /** Canonicalizes the next chunk, holding back any bytes that may turn out to be trailing. */
  push(chunk: Uint8Array): Uint8Array {
    const lines = (this.#pendingBlanks + Buffer.from(chunk).toString('latin1')).split('\n');
    const last = lines.pop() ?? '';
    let text = '';
    for (const line of lines) {
      text += `${this.#hasPendingNewline ? '\r\n' : ''}${line.slice(0, this.#lengthOf(line))}`;
      this.#hasPendingNewline = true;
    }
    const counted = last.length > MAX_TRAILING_BLANKS ? last.length : this.#lengthOf(last);
    this.#pendingBlanks = last.slice(counted);
    if (counted > 0) {
      text += `${this.#hasPendingNewline ? '\r\n' : ''}${last.slice(0, counted)}`;
      this.#hasPendingNewline = false;
    }
    return Buffer.from(text, 'latin1');
  }

  /** Returns the final bytes, after the last chunk. */
  end(): Uint8Array {
    const counts = this.#isInline ? this.#pendingBlanks !== '' : true;
    return Buffer.from(this.#hasPendingNewline && counts ? '\r\n' : '');
  }

  /** Returns the length of a line without its trailing whitespace. */
  #lengthOf(line: string): number {
    const blanks = this.#isInline ? ' \t\r' : '\r';
    let length = line.length;
    while (length > 0 && blanks.includes(line[length - 1] ?? '')) length--;
    return length;
  }
}

const BEGIN = '-----BEGIN PGP SIGNED MESSAGE-----';
const SIGNATURE = '-----BEGIN PGP SIGNATURE-----';
/**
 * Matches a dash at the start of a line. The `m` flag would also treat CR as a line ending, but
 * only LF ends a line here.
 */
const DASH = /(^|\n)-/g;
const ESCAPED_DASH = /(^|\n)- /g;

/** The longest line that GnuPG accepts. */
const MAX_LINE_BYTES = 19_990;

/**
 * Detects texts that verifiers canonicalize differently. Sequoia's sqv treats a lone CR as a line
 * ending, and GnuPG does not. GnuPG drops NULs at the end of a line, and rejects long lines.
 */
export class AmbiguousText {
  readonly #pattern: RegExp;
  /** The unfinished last line. */
  #line = '';
  #isFound = false;

  /**
   * @param isInline true for a cleartext signature. A lone CR is then allowed, because bzzz does
   * not try to agree with sqv on cleartext signatures.
   */
  constructor(isInline: boolean) {
    this.#pattern = isInline ? /\0\r?$/ : /\r[\s\S]|\0\r?$/;
  }

  push(chunk: Uint8Array): void {
    if (this.#isFound) return;
    const lines = (this.#line + Buffer.from(chunk).toString('latin1')).split('\n');
    this.#line = lines.pop() ?? '';
    this.#isFound =
      this.#line.length > MAX_LINE_BYTES || lines.some((line) => this.#isAmbiguous(line));
  }

  /** Read this only after the last chunk. */
  get isFound(): boolean {
    return this.#isFound || this.#isAmbiguous(`${this.#line}\r`);
  }

  #isAmbiguous(line: string): boolean {
    return line.length > MAX_LINE_BYTES + 1 || this.#pattern.test(line);
  }
}

/**
 * Builds a cleartext-signed file, with dash-escaping of lines that start with `-`.
 * @throws TOO_LARGE if a line is too long for other tools.
 */
export function inlineSigned(text: Uint8Array, signature: string): Uint8Array {
  const lines = Buffer.from(text).toString('latin1').replace(DASH, '$1- -');
  const longest = lines.split('\n').reduce((max, line) => Math.max(max, line.length), 0);
  if (longest > MAX_LINE_BYTES) {
    throw new BzzzError(
      'TOO_LARGE',
      `the text contains a line that is too long (${longest} bytes)`,
      {
        why: `OpenPGP tools limit lines in a cleartext signature to ${MAX_LINE_BYTES} bytes`,
        hint: 'omit --clearsign to create a detached signature',
      },
    );
  }
  const body = Buffer.from(lines.endsWith('\n') ? lines : `${lines}\n`, 'latin1');
  return Buffer.concat([Buffer.from(`${BEGIN}\nHash: SHA512\n\n`), body, Buffer.from(signature)]);
}

/** Allows only `Hash` headers. Any other text there would look signed without being so. */
const HEADERS = /^[ \t]*(?:\r?\nHash: ?[A-Z\d]+(?:, ?[A-Z\d]+)*[ \t]*)*$/;

/** The parts of a cleartext-signed file (RFC 9580 §7). */
interface Inline {
  readonly text: string;
  readonly signature: string;
  /** The names in the `Hash` headers, in lowercase. */
  readonly hashes: readonly string[];
}

/** Whether a file contains a cleartext-signed message. */
export const hasInline = (file: string): boolean => file.includes(BEGIN);

/**
 * Splits a cleartext-signed file. Returns undefined for any other file, or if there is unsigned
 * text around the message.
 */
export function splitInline(file: string): Inline | undefined {
  const start = file.indexOf(BEGIN);
  const end = file.indexOf(`\n${SIGNATURE}`, start);
  const body = /\r?\n[ \t]*\r?\n/.exec(file.slice(start, end + 1));
  if (start < 0 || file.slice(0, start).trim() !== '' || end < 0 || body === null) return undefined;
  const headers = file.slice(start + BEGIN.length, start + body.index);
  const signature = file.slice(end + 1);
  const { blocks, outside } = readArmour(signature);
  const isAlone = outside.trim() === '' && blocks.every(({ label }) => label === 'PGP SIGNATURE');
  if (headers.length > MAX_LINE_BYTES || !HEADERS.test(headers) || !isAlone) return undefined;
  const text = file.slice(start + body.index + body[0].length, end + 1);
  const hashes = headers.toLowerCase().match(/sha\d+/g) ?? [];
  return { text: text.replace(ESCAPED_DASH, '$1'), signature, hashes };
}
