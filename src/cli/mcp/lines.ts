/**
 * The framing of MCP's stdio transport: one JSON message per line, in UTF-8.
 *
 * Only the byte 0x0A ends a line. `node:readline` also splits at U+2028 and U+2029, which JSON
 * allows inside strings.
 * @module
 */
import { isUtf8 } from 'node:buffer';

/** The official SDK closes the connection when a message exceeds 10 MiB. */
export const MAX_LINE_BYTES = 10_000_000;
/** How much of each end of an oversized line is kept, so that its request id can be found. */
const END_BYTES = 256;
const LINE_FEED = 0x0a;

export interface Line {
  /**
   * The line without a byte order mark. If there is a `defect`, use it only to find the request id.
   */
  readonly text: string;
  readonly defect?: 'encoding' | 'size';
}

/** Splits a byte stream into lines, and skips blank ones. The last line needs no line feed. */
export async function* readLines(input: AsyncIterable<string | Buffer>): AsyncGenerator<Line> {
  let parts: Buffer[] = [];
  let size = 0;
  const add = (part: Buffer): void => {
    parts.push(part);
    size += part.length;
    if (size <= MAX_LINE_BYTES) return;
    const held = Buffer.concat(parts);
    parts = [Buffer.concat([held.subarray(0, END_BYTES), held.subarray(-END_BYTES)])];
  };
  function* finish(): Generator<Line> {
    const bytes = Buffer.concat(parts);
    const text = new TextDecoder().decode(bytes);
    if (size > MAX_LINE_BYTES) yield { text, defect: 'size' };
    else if (!isUtf8(bytes)) yield { text, defect: 'encoding' };
    else if (text.trim() !== '') yield { text };
    parts = [];
    size = 0;
  }
  for await (const chunk of input) {
    let rest = typeof chunk === 'string' ? Buffer.from(chunk) : chunk;
    for (let end = rest.indexOf(LINE_FEED); end >= 0; end = rest.indexOf(LINE_FEED)) {
      add(rest.subarray(0, end));
      yield* finish();
      rest = rest.subarray(end + 1);
    }
    add(rest);
  }
  yield* finish();
}

/**
 * Serializes a message as one line. Unicode line breaks are escaped, because some clients split at
 * them.
 */
export const toLine = (message: unknown): string =>
  JSON.stringify(message).replaceAll(
    /[\u0085\u2028\u2029]/g,
    (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`,
  );
