/**
 * Texts as OpenPGP signs them: every line ends in CR LF (RFC 9580 §5.2.4). In texts that stand in
 * one file with their signature, blanks at the end of lines and the last line end do not count
 * (§7.2).
 * @module
 */
import { BzzzError } from '../../../base/errors.ts';
import { readArmour } from './armour.ts';

/** A run of blanks that is longer counts as content, so that memory stays small. */
const MOST_BLANKS = 65_536;

/** Bytes are read as Latin-1, which gives every byte one character. */
export class CanonicalText {
  readonly #isInline: boolean;
  /** Blanks that count only if something follows them on their line. */
  #held = '';
  /** A line has ended, and nothing of the next one was given out. */
  #isEnded = false;

  constructor(isInline: boolean) {
    this.#isInline = isInline;
  }

  /** The next part of the text, without what may not count. */
  push(piece: Uint8Array): Uint8Array {
    const lines = (this.#held + Buffer.from(piece).toString('latin1')).split('\n');
    const last = lines.pop() ?? '';
    let text = '';
    for (const line of lines) {
      text += `${this.#isEnded ? '\r\n' : ''}${line.slice(0, this.#lengthOf(line))}`;
      this.#isEnded = true;
    }
    const counted = last.length > MOST_BLANKS ? last.length : this.#lengthOf(last);
    this.#held = last.slice(counted);
    if (counted > 0) {
      text += `${this.#isEnded ? '\r\n' : ''}${last.slice(0, counted)}`;
      this.#isEnded = false;
    }
    return Buffer.from(text, 'latin1');
  }

  /** What remains at the end. */
  end(): Uint8Array {
    const counts = this.#isInline ? this.#held !== '' : true;
    return Buffer.from(this.#isEnded && counts ? '\r\n' : '');
  }

  /** Without blanks at the end. */
  #lengthOf(line: string): number {
    const blanks = this.#isInline ? ' \t\r' : '\r';
    let length = line.length;
    while (length > 0 && blanks.includes(line[length - 1] ?? '')) length--;
    return length;
  }
}

const BEGIN = '-----BEGIN PGP SIGNED MESSAGE-----';
const SIGNATURE = '-----BEGIN PGP SIGNATURE-----';
/** At the begin of a line, which only a line feed ends. */
const DASH = /(^|\n)-/g;
const ESCAPED_DASH = /(^|\n)- /g;

/** GnuPG takes no longer lines. */
const LINE_BYTES = 19_990;

/**
 * Detects texts on which verifiers disagree. sqv takes a lone CR for a line ending, and GnuPG does
 * not. GnuPG drops NULs at the end of a line, and refuses long lines.
 */
export class AmbiguousText {
  readonly #pattern: RegExp;
  /** The unfinished last line. */
  #line = '';
  #isFound = false;

  /** @param isInline sqv has no say in a cleartext signature, so a lone CR is no problem there. */
  constructor(isInline: boolean) {
    this.#pattern = isInline ? /\0\r?$/ : /\r[\s\S]|\0\r?$/;
  }

  push(piece: Uint8Array): void {
    if (this.#isFound) return;
    const lines = (this.#line + Buffer.from(piece).toString('latin1')).split('\n');
    this.#line = lines.pop() ?? '';
    this.#isFound = this.#line.length > LINE_BYTES || lines.some((line) => this.#isOdd(line));
  }

  /** Call after the last piece. */
  get isFound(): boolean {
    return this.#isFound || this.#isOdd(`${this.#line}\r`);
  }

  #isOdd(line: string): boolean {
    return line.length > LINE_BYTES + 1 || this.#pattern.test(line);
  }
}

/**
 * One file with a text and its signature. Lines that begin with a dash get another one.
 * @throws TOO_LARGE for a line that other programs do not take.
 */
export function inlineSigned(text: Uint8Array, signature: string): Uint8Array {
  const lines = Buffer.from(text).toString('latin1').replace(DASH, '$1- -');
  const longest = lines.split('\n').reduce((most, line) => Math.max(most, line.length), 0);
  if (longest > LINE_BYTES) {
    throw new BzzzError('TOO_LARGE', `the text has a line of ${longest} bytes`, {
      why: `programs that verify such a file take lines of ${LINE_BYTES}`,
      hint: 'leave out --clearsign: then the signature stands in its own file',
    });
  }
  const body = Buffer.from(lines.endsWith('\n') ? lines : `${lines}\n`, 'latin1');
  return Buffer.concat([Buffer.from(`${BEGIN}\nHash: SHA512\n\n`), body, Buffer.from(signature)]);
}

/** Nothing else may stand between the first line and the text: it is not signed, and looks so. */
const HEADERS = /^[ \t]*(?:\r?\nHash: ?[A-Z\d]+(?:, ?[A-Z\d]+)*[ \t]*)*$/;

/** The parts of a cleartext-signed file (RFC 9580 §7). */
interface Inline {
  readonly text: string;
  readonly signature: string;
  /** The names in the `Hash` headers, in lower case. */
  readonly hashes: readonly string[];
}

/** Whether a file has a cleartext-signed message anywhere. */
export const hasInline = (file: string): boolean => file.includes(BEGIN);

/** @returns undefined for other files, and for files with unsigned text around the message. */
export function splitInline(file: string): Inline | undefined {
  const start = file.indexOf(BEGIN);
  const end = file.indexOf(`\n${SIGNATURE}`, start);
  const body = /\r?\n[ \t]*\r?\n/.exec(file.slice(start, end + 1));
  if (start < 0 || file.slice(0, start).trim() !== '' || end < 0 || body === null) return undefined;
  const headers = file.slice(start + BEGIN.length, start + body.index);
  const signature = file.slice(end + 1);
  const { blocks, outside } = readArmour(signature);
  const isAlone = outside.trim() === '' && blocks.every(({ label }) => label === 'PGP SIGNATURE');
  if (headers.length > LINE_BYTES || !HEADERS.test(headers) || !isAlone) return undefined;
  const text = file.slice(start + body.index + body[0].length, end + 1);
  const hashes = headers.toLowerCase().match(/sha\d+/g) ?? [];
  return { text: text.replace(ESCAPED_DASH, '$1'), signature, hashes };
}
