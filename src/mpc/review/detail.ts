/**
 * The labelled rows ("details") that an operator reviews before approving a request, and helpers to
 * build them.
 *
 * Logs and signing rules use a shortened form of a message (`ParsedMessage`). Details, in contrast,
 * are complete and losslessly escaped. Only long content is truncated, with a warning.
 *
 * The CLI loads this module at startup, so the module must not import a third-party library, which
 * would slow down every command.
 * @module
 */
import { isUtf8 } from 'node:buffer';
import { counted } from '../../base/counted.ts';
import { escapeText } from '../../base/escape.ts';
import { timeField } from '../../formats/display-text.ts';

/** One row. The name never comes from the request, and each value is a single escaped line. */
export interface Detail {
  readonly name: string;
  readonly values: readonly string[];
}

export const row = (name: string, value: string): Detail => ({ name, values: [value] });

/**
 * A row with a list. An empty list is shown explicitly, because the operator must notice it: a
 * certificate without restrictions grants more rights.
 */
export const listRow = (name: string, values: readonly string[], none = '(none)'): Detail => ({
  name,
  values: values.length === 0 ? [none] : values,
});

/** @param ms Unix time in ms. */
export const timeText = (ms: number): string =>
  timeField(ms)?.replace('T', ' ').replace('.000', '').replace('Z', ' UTC') ??
  (ms < 0 ? '(far in the past)' : '(forever)');

/** Formats opaque bytes. The parentheses prevent confusion with an identifier. */
export const hexText = (bytes: Uint8Array): string => `(hex ${Buffer.from(bytes).toString('hex')})`;

/** Texts up to this size are shown in full. */
export const SHORT_TEXT_BYTES = 16_384;
const TEXT_PREVIEW_BYTES = 1_024;
const BINARY_PREVIEW_BYTES = 256;
const HEX_LINE = /.{1,64}/g;

/** Prefixes each line with `|`, so that content cannot imitate a row. */
const textLines = (text: string): readonly string[] =>
  text
    .replace(/\n$/, '')
    .split('\n')
    .map((line) => `| ${escapeText(line)}`);

/** Shows a message or file: all of a short text, and otherwise its start with a warning. */
export function contentRows(content: Uint8Array): readonly Detail[] {
  const size = row('size', counted(content.length, 'byte'));
  if (content.length === 0) return [size];
  const isText = isUtf8(content) && !content.includes(0);
  const textBytes = content.length <= SHORT_TEXT_BYTES ? content.length : TEXT_PREVIEW_BYTES;
  const start = Buffer.from(content.subarray(0, isText ? textBytes : BINARY_PREVIEW_BYTES));
  const preimage = isText
    ? listRow('text', textLines(start.toString()))
    : listRow('bytes (hex)', start.toString('hex').match(HEX_LINE) ?? []);
  if (start.length === content.length) return [size, preimage];
  const rest = 'save the full content with `bzzz session show ID --out FILE`';
  return [
    size,
    preimage,
    row('warning', `only the first ${start.length} bytes are shown; ${rest}`),
  ];
}

/**
 * Shows the content behind a signed hash, or a warning if the content is missing or does not match.
 * @param content the content that came with the request, if any.
 * @param matches whether this host verified the content against the hash.
 * @param tool the command with which the operator can compute the hash.
 */
export function preimageRows(
  content: Uint8Array | undefined,
  matches: boolean,
  tool: string,
): readonly Detail[] {
  if (content !== undefined && matches) return contentRows(content);
  const problem =
    content === undefined
      ? 'the requester sent only the hash, not the content'
      : 'the content sent by the requester does NOT match this hash';
  return [row('warning', `${problem}; compare the hash with the output of \`${tool} FILE\``)];
}
