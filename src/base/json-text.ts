/**
 * Parses JSON that a user wrote, and names the line and column of a syntax error. The errors of
 * `JSON.parse` often lack a position, and they quote the input, which may be secret.
 * @module
 */
import { isUtf8 } from 'node:buffer';
import { BzzzError, type ErrorCode } from './errors.ts';

const HINT = 'correct the JSON at that position';

const SPACE = /[ \t\n\r]*/y;
const SCALAR = /-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?|true|false|null/y;
// biome-ignore lint/suspicious/noControlCharactersInRegex: JSON strings cannot contain them
const PLAIN_TEXT = /[^"\\\x00-\x1f]*/y;
const ESCAPE = /\\(?:["\\/bfnrt]|u[0-9a-fA-F]{4})/y;

/** Formats an offset in a text, such as `line 2, column 7`. Columns count code points. */
function positionText(text: string, offset: number): string {
  let [line, column] = [1, 1];
  for (const character of text.slice(0, offset)) {
    if (character === '\n') [line, column] = [line + 1, 1];
    else column++;
  }
  return `line ${line}, column ${column}`;
}

/** Checks text against the grammar of RFC 8259. It does not recurse, so any depth is safe. */
class Scanner {
  readonly #text: string;
  /** After {@link Scanner.problem}, the offset of the error. */
  at = 0;

  constructor(text: string) {
    this.#text = text;
  }

  /** Describes the first syntax error, or returns undefined if there is none. */
  problem(): string | undefined {
    const closers: string[] = [];
    for (;;) {
      const problem = (closers.at(-1) === '}' ? this.#name() : undefined) ?? this.#value(closers);
      if (problem === OPENED) continue;
      if (problem !== undefined) return problem;
      for (let closer = closers.at(-1); ; closer = closers.at(-1)) {
        if (closer === undefined) {
          this.#match(SPACE);
          return this.at === this.#text.length ? undefined : 'unexpected text after the value';
        }
        if (this.#take(',')) break;
        if (!this.#take(closer)) return `expected "," or "${closer}"`;
        closers.pop();
      }
    }
  }

  #name(): string | undefined {
    if (!this.#take('"')) return 'expected a name in double quotes';
    return this.#restOfString() ?? (this.#take(':') ? undefined : 'expected ":"');
  }

  #value(closers: string[]): string | typeof OPENED | undefined {
    const closer = this.#take('{') ? '}' : this.#take('[') ? ']' : undefined;
    if (closer !== undefined) {
      if (this.#take(closer)) return undefined;
      closers.push(closer);
      return OPENED;
    }
    if (this.#take('"')) return this.#restOfString();
    return this.#match(SCALAR) ? undefined : 'expected a value';
  }

  #restOfString(): string | undefined {
    do this.#match(PLAIN_TEXT);
    while (this.#match(ESCAPE));
    const next = this.#text[this.at];
    if (next === '\\') return 'invalid escape sequence';
    if (next === undefined || next === '\n' || next === '\r') return 'unterminated string';
    if (next !== '"') return 'unescaped control character';
    this.at++;
    return undefined;
  }

  /** Skips white space, and then the character if it is next. */
  #take(character: string): boolean {
    this.#match(SPACE);
    if (this.#text[this.at] !== character) return false;
    this.at++;
    return true;
  }

  #match(pattern: RegExp): boolean {
    pattern.lastIndex = this.at;
    if (!pattern.test(this.#text)) return false;
    this.at = pattern.lastIndex;
    return true;
  }
}

/** An object or array has begun, and its first member follows. */
const OPENED = Symbol('opened');

/**
 * Describes the first syntax error, such as `line 2, column 7: expected ":"`, without quoting the
 * text. Returns undefined for valid JSON.
 */
export function jsonSyntaxError(text: string): string | undefined {
  const scanner = new Scanner(text);
  const problem = scanner.problem();
  if (problem === undefined) return undefined;
  const found = scanner.at === text.length ? 'unexpected end of input' : problem;
  return `${positionText(text, scanner.at)}: ${found}`;
}

/**
 * Parses JSON. Decode a user's file with `fileText` first.
 * @param what names the input in the error, such as `request body` or a file name.
 * @throws `code`, with a message such as `FILE is not valid JSON: line 2, column 7: expected ":"`.
 */
export function parseJsonText(
  text: string,
  what: string,
  code: ErrorCode = 'BAD_USAGE',
  hint = HINT,
): unknown {
  try {
    return JSON.parse(text);
  } catch {
    throw new BzzzError(code, `${what} is not valid JSON: ${jsonSyntaxError(text)}`, { hint });
  }
}

/**
 * Parses the JSON of an API request, which must be UTF-8.
 * @throws BAD_REQUEST.
 */
export function parseJsonBytes(bytes: Uint8Array, what: string, hint = HINT): unknown {
  if (isUtf8(bytes))
    return parseJsonText(new TextDecoder().decode(bytes), what, 'BAD_REQUEST', hint);
  throw new BzzzError('BAD_REQUEST', `${what} is not valid JSON: it is not UTF-8 text`, {
    hint: 'encode the JSON as UTF-8',
  });
}
