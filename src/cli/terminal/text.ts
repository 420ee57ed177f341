/**
 * Formats text for the terminal: tables, field lists, line wrapping and abbreviated ids. It escapes
 * control characters, because some of the text comes from other hosts.
 * @module
 */

/** The default maximum width of a table, in characters. */
export const WIDTH = 100;

const CUT_TO = 16;

/**
 * All other columns are narrowed to this width before the first column, or a column of timestamps
 * or ids, is narrowed.
 */
const MIN_COLUMN = 10;

/**
 * Matches timestamps, ids abbreviated by {@link cutMiddle}, and host names that end in such an id.
 * They are useless or misleading if shortened further.
 */
const UNBREAKABLE = /^(?:\d{4}-\d\d-\d\dT[\d:.]+Z|\w{8}\.\.\w{6}|.* \(\S*\.\.\w{6}\))$/;

/** Escapes control characters, which could move the cursor or hide text. */
export const visible = (text: string): string =>
  text.replaceAll(/[\p{Cc}\p{Cf}\u2028\u2029]/gu, (c) => {
    return `\\u${(c.codePointAt(0) ?? 0).toString(16).padStart(4, '0')}`;
  });

/** Like {@link visible}, but keeps line breaks and tabs. */
export const visibleLines = (text: string): string => text.replaceAll(/[^\t\n]+/g, visible);

/** The control characters that are not white space. They could reprogram the terminal. */
const CONTROLS = /[^\P{Cc}\t\n\f\r]/gu;

/** Escapes only those control characters, so that a text file looks as it does in an editor. */
export const visibleContent = (text: string): string => text.replaceAll(CONTROLS, visible);

/** Whether the text was decoded from valid UTF-8, and is safe to print. */
export const isPlainText = (text: string): boolean =>
  !text.includes('\ufffd') && text.search(CONTROLS) < 0;

/**
 * Returns an upper bound for the display width of a text. Characters from U+1100 on can be two
 * columns wide.
 */
export const widthOf = (text: string): number =>
  text.replaceAll(/[\u1100-\u{10ffff}]/gu, '..').length;

/** The longest prefix of whole code points that fits into `columns`. */
function prefixOf(text: string, columns: number): string {
  let prefix = '';
  let used = 0;
  for (const character of text) {
    used += widthOf(character);
    if (used > columns) break;
    prefix += character;
  }
  return prefix;
}

/** Cuts a line that is wider than `columns`, and marks the cut. */
export function clip(line: string, columns: number): string {
  if (widthOf(line) <= columns) return line;
  return `${prefixOf(line, columns - 2)}..`.slice(0, columns);
}

/** Breaks a line that is wider than `columns`, at a space if possible. */
export function fold(line: string, columns: number, indent: string): readonly string[] {
  // There is no space for text after the indent.
  if (columns < 2 * (indent.length + 2)) return [clip(line, columns)];
  const lines: string[] = [];
  let rest = line;
  for (let fitting = prefixOf(rest, columns); fitting !== rest; fitting = prefixOf(rest, columns)) {
    const space = fitting.lastIndexOf(' ');
    const end = space > columns / 2 ? space + 1 : fitting.length;
    lines.push(rest.slice(0, end));
    rest = indent + rest.slice(end);
  }
  return [...lines, rest];
}

/** Abbreviates an id to its two ends, because ids of one kind share a prefix. */
export const cutMiddle = (id: string, length = CUT_TO): string =>
  id.length <= length ? id : `${id.slice(0, 8)}..${id.slice(-(length - 10))}`;

export const mebibytes = (bytes: number): string => `${(bytes / 1_048_576).toFixed(1)} MiB`;

/**
 * Formats a table with two spaces between columns. An empty `head` omits the heading. To fit
 * `width`, the widest column is narrowed first. The first column, and columns of timestamps or ids,
 * are narrowed only after the others are down to {@link MIN_COLUMN}.
 */
export function table(
  head: readonly string[],
  rows: readonly (readonly string[])[],
  width: number = WIDTH,
): string {
  const lines = [...(head.length === 0 ? [] : [head]), ...rows].map((r) => r.map(visible));
  const columns = Math.max(0, ...lines.map((line) => line.length));
  const widths = Array.from({ length: columns }, (_, i) =>
    Math.max(...lines.map((line) => (line[i] ?? '').length)),
  );
  const isProtected = widths.map(
    (_, i) => i === 0 || lines.some((line) => UNBREAKABLE.test(line[i] ?? '')),
  );
  const available = width - 2 * Math.max(0, columns - 1);
  for (let over = widths.reduce((a, b) => a + b, 0) - available; over > 0; over--) {
    const others = widths.map((size, i) => (isProtected[i] ? 0 : size));
    const candidates = Math.max(...others) > MIN_COLUMN ? others : widths;
    const maxWidth = Math.max(...candidates);
    if (maxWidth <= 4) break;
    const widest = candidates.lastIndexOf(maxWidth);
    widths[widest] = maxWidth - 1;
  }
  return lines
    .map((line) =>
      line
        .map((cell, i) => fitCell(cell, widths[i] ?? 0))
        .join('  ')
        .trimEnd(),
    )
    .map((line) => `${line}\n`)
    .join('');
}

/** Adds a last column that is never shortened, and leaves the table's other columns as they are. */
export function appendColumn(tableText: string, cells: readonly string[]): string {
  const lines = tableText.split('\n').slice(0, -1);
  const width = Math.max(...lines.map(({ length }) => length));
  return lines.map((line, i) => `${line.padEnd(width)}  ${visible(cells[i] ?? '')}\n`).join('');
}

const fitCell = (cell: string, width: number): string =>
  cell.length > width ? `${cell.slice(0, Math.max(0, width - 2))}..` : cell.padEnd(width);

/**
 * Formats names and values in two columns. Values are never shortened, so that they can be copied.
 */
export function fields(pairs: readonly (readonly [string, unknown])[]): string {
  const width = Math.max(...pairs.map(([name]) => name.length));
  return pairs
    .map(([name, value]) => `${name.padEnd(width)}  ${visible(String(value))}`.trimEnd())
    .map((line) => `${line}\n`)
    .join('');
}

export const warningLines = (warnings: readonly string[]): string =>
  warnings.map((warning) => `warning: ${visible(warning)}\n`).join('');
