/**
 * Reads and validates the input of commands: messages, files and stdin with a size limit, and
 * option values such as numbers and durations. Errors name the option or file.
 * @module
 */

import { open } from 'node:fs/promises';
import { BzzzError, type ErrorCode, systemCode } from '../../base/errors.ts';
import { fileText } from '../../base/file-text.ts';
import { parseHexText } from '../../base/hex-text.ts';
import { LIMITS } from '../../base/limits.ts';
import { checkUnread, isStdin } from '../../base/pipes-shell.ts';
import { shellQuote } from '../../base/shell-quote.ts';
import { limitText } from '../../base/size-text.ts';
import { parseDuration } from '../../config/values.ts';
import { type OpenFile, stableParts, stableStdin } from './stable-file.ts';

/** The sources of a message. Exactly one must be given. */
export interface MessageOptions {
  readonly file?: string;
  readonly message?: string;
  readonly hex?: string;
}

const usage = (message: string, hint?: string): BzzzError =>
  new BzzzError('BAD_USAGE', message, hint === undefined ? {} : { hint });

/**
 * Determines the source of a message.
 * @param dash the positional argument, which may only be `-` (stdin).
 * @returns the bytes, a file path, or undefined for stdin.
 * @throws BAD_USAGE unless exactly one source is given.
 */
async function sourceOf(
  options: MessageOptions,
  dash: string | undefined,
  stdin: AsyncIterable<string | Buffer>,
): Promise<Uint8Array | string | undefined> {
  if (dash !== undefined && dash !== '-') {
    throw usage(
      `unexpected argument ${dash}`,
      `use --file ${shellQuote(dash)} for a file, --message for text, or - for stdin`,
    );
  }
  const sources = [options.file, options.message, options.hex, dash];
  if (sources.filter((s) => s !== undefined).length !== 1) {
    throw usage(
      'exactly one message is required',
      'specify --file FILE, --message TEXT, --hex HEX, or - for stdin',
    );
  }
  if (options.message !== undefined) return Buffer.from(options.message, 'utf8');
  if (options.hex === '-') return readHex(stdin);
  if (options.hex !== undefined) return hexBytes('--hex', options.hex);
  return options.file === '-' ? undefined : options.file;
}

/** Holds a message of 1 MiB as hex in UTF-16, with a space after each byte. */
const HEX_TEXT_BYTES = 8 * LIMITS.signMessageBytes;

async function readHex(stdin: AsyncIterable<string | Buffer>): Promise<Uint8Array> {
  const bytes = await readStdin(stdin, HEX_TEXT_BYTES, tooLargeToSign(HEX_TEXT_BYTES));
  const text = fileText(bytes, 'stdin');
  // The command before the pipe has probably failed.
  if (text === '') throw usage('stdin is empty', 'pipe the hex into `--hex -`');
  return hexBytes('--hex', text);
}

/**
 * Reads the message to sign or verify.
 * @param dash the positional argument, which may only be `-` (stdin).
 * @throws BAD_USAGE unless exactly one source is given, TOO_LARGE above `maxBytes`, or NOT_FOUND.
 */
export async function readMessage(
  options: MessageOptions,
  dash: string | undefined,
  stdin: AsyncIterable<string | Buffer>,
  maxBytes: number = LIMITS.signMessageBytes,
): Promise<Uint8Array> {
  const tooLarge = tooLargeToSign(maxBytes);
  const source = await sourceOf(options, dash, stdin);
  if (source === undefined) return readStdin(stdin, maxBytes, tooLarge);
  if (typeof source === 'string') return readInput(source, maxBytes, tooLarge);
  if (source.length > maxBytes) throw tooLarge('the message');
  return source;
}

/**
 * Streams a message of any size to `onChunk`, which must copy any chunk that it keeps.
 * @throws BAD_USAGE unless exactly one source is given, NOT_FOUND or DISK_FAILED.
 */
export async function forEachChunk(
  options: MessageOptions,
  dash: string | undefined,
  stdin: AsyncIterable<string | Buffer>,
  onChunk: (chunk: Uint8Array) => void,
): Promise<void> {
  const source = await sourceOf(options, dash, stdin);
  const read = async (stream: AsyncIterable<Uint8Array>): Promise<void> => {
    for await (const chunk of stream) onChunk(chunk);
  };
  if (source === undefined) return read(stableStdin(stdin));
  if (typeof source !== 'string') return onChunk(source);
  return withFile(source, Number.POSITIVE_INFINITY, tooLargeToSign(0), (file) =>
    read(stableParts(file)),
  );
}

const DIGEST_INSTEAD =
  'compute a digest with `sha256sum FILE`, then sign and verify the digest with --hex';

/** Creates the error for a message that is too large to sign. */
export const tooLargeToSign =
  (maxBytes: number) =>
  (what: string): BzzzError =>
    new BzzzError('TOO_LARGE', `${what} is larger than ${limitText(maxBytes)}`, {
      hint: DIGEST_INSTEAD,
    });

/**
 * Parses hex as tools print it.
 * @throws BAD_USAGE, which names the option and the position, and carries `hint`.
 */
export function hexBytes(option: string, text: string, hint?: string): Uint8Array {
  const bytes = parseHexText(text);
  if (typeof bytes !== 'string') return bytes;
  throw usage(`${option} must be an even number of hexadecimal digits: ${bytes}`, hint);
}

/** Reads a file of at most `max` bytes. @throws NOT_FOUND, DISK_FAILED, the error of `tooLarge`. */
export async function readInput(
  path: string,
  max: number,
  tooLarge: (what: string) => BzzzError,
): Promise<Uint8Array> {
  return withFile(path, max, tooLarge, (file) =>
    collect(stableParts(file), max, () => tooLarge(path), file.info.size),
  );
}

/** Keeps a file open during `read`. Throws the same errors as {@link readInput}. */
export async function withFile<T>(
  path: string,
  max: number,
  tooLarge: (what: string) => BzzzError,
  read: (file: OpenFile) => Promise<T>,
): Promise<T> {
  checkUnread(path);
  try {
    await using file = await open(path, 'r');
    const info = await file.stat();
    if (info.isDirectory()) throw usage(`${path} is a directory`, 'specify a file');
    if (info.size > max) throw tooLarge(path);
    // A pipe has no size, so `read` must enforce the limit too.
    return await read({ name: path, fd: file.fd, info });
  } catch (thrown) {
    const code: ErrorCode = systemCode(thrown) === 'ENOENT' ? 'NOT_FOUND' : 'DISK_FAILED';
    if (thrown instanceof BzzzError) throw thrown;
    const hint = code === 'NOT_FOUND' ? { hint: 'check the path' } : {};
    throw new BzzzError(code, `cannot read ${path}`, { cause: thrown, ...hint });
  }
}

/** Reads stdin, at most `max` bytes. */
const readStdin = (
  stdin: AsyncIterable<string | Buffer>,
  max: number,
  tooLarge: (what: string) => BzzzError,
): Promise<Uint8Array> => collect(stableStdin(stdin), max, () => tooLarge('stdin'));

/** Like {@link readInput}, but reads stdin if `path` is `-`. */
export const readFileOrStdin = (
  path: string,
  stdin: AsyncIterable<string | Buffer>,
  max: number,
  tooLarge: (what: string) => BzzzError,
): Promise<Uint8Array> =>
  path === '-' ? readStdin(stdin, max, tooLarge) : readInput(path, max, tooLarge);

/** The maximum length of an answer to a prompt. */
const LINE_BYTES = 1_024;

/** Reads one line and trims it. Returns `''` if the input has ended. */
export async function readLine(stdin: AsyncIterable<string | Buffer>): Promise<string> {
  const decoder = new TextDecoder();
  let text = '';
  for await (const chunk of stdin) {
    text += typeof chunk === 'string' ? chunk : decoder.decode(chunk, { stream: true });
    if (text.includes('\n') || text.length > LINE_BYTES) break;
  }
  return text.split('\n', 1)[0]?.slice(0, LINE_BYTES).trim() ?? '';
}

/** @param expectedBytes a stream of up to this size is copied only once. */
async function collect(
  stream: AsyncIterable<Uint8Array>,
  max: number,
  tooLarge: () => BzzzError,
  expectedBytes = 0,
): Promise<Uint8Array> {
  const head = new Uint8Array(expectedBytes);
  const rest: Uint8Array[] = [];
  let filled = 0;
  for await (const chunk of limited(stream, max, tooLarge)) {
    const fitting = chunk.subarray(0, head.length - filled);
    head.set(fitting, filled);
    filled += fitting.length;
    if (fitting.length < chunk.length) rest.push(Buffer.from(chunk.subarray(fitting.length)));
  }
  if (rest.length === 0) return head.subarray(0, filled);
  const { buffer, byteOffset, length } = Buffer.concat([head, ...rest]);
  return new Uint8Array(buffer, byteOffset, length);
}

/** Passes a stream through, and throws once it exceeds `max` bytes. */
export async function* limited(
  stream: AsyncIterable<string | Uint8Array>,
  max: number,
  tooLarge: () => BzzzError,
): AsyncGenerator<Uint8Array> {
  let length = 0;
  for await (const chunk of stream) {
    const bytes = typeof chunk === 'string' ? Buffer.from(chunk) : chunk;
    length += bytes.length;
    if (length > max) throw tooLarge();
    yield bytes;
  }
}

/** Creates a parser for an option with a fixed set of values. Its error lists them. */
export const oneOf =
  (option: string, words: readonly string[]) =>
  (text: string): string => {
    if (words.includes(text)) return text;
    const list = `${words.slice(0, -1).join(', ')} or ${words.at(-1)}`;
    throw usage(`invalid value ${JSON.stringify(text)} for ${option}`, `specify ${list}`);
  };

/**
 * Parses an integer. The daemon checks the range.
 * @throws BAD_USAGE, which names the option.
 */
export function parseInteger(option: string, text: string): number {
  if (!/^-?\d{1,15}$/.test(text)) throw usage(`${option} must be an integer, got "${text}"`);
  return Number(text);
}

/**
 * Parses an absolute time, or a duration before now, to ISO 8601.
 * @throws BAD_USAGE, which names the option.
 */
export function parseTime(option: string, text: string): string {
  const agoMs = parseDuration(text);
  const ms = agoMs === undefined ? Date.parse(text) : Date.now() - agoMs;
  if (!Number.isNaN(ms)) return new Date(ms).toISOString();
  throw usage(
    `invalid time "${text}" for ${option}`,
    'specify a time such as 2h, 7d, 2026-01-31 or 2026-01-31T08:00:00Z',
  );
}

/** Like {@link parseTime}, for an option that may be absent. */
export const parseOptionalTime = (option: string, text: string | undefined): string | undefined =>
  text === undefined ? undefined : parseTime(option, text);

/** Collects a repeated option whose values may contain commas. */
export const repeated = (text: string, before: readonly string[] = []): readonly string[] => [
  ...before,
  text,
];

/** Parses a comma-separated list. The option may be repeated. */
export const commaList = (text: string, before: readonly string[] = []): readonly string[] => [
  ...before,
  ...text
    .split(',')
    .map((s) => s.trim())
    .filter((s) => s !== ''),
];

/** Parses an option `ROLE=COUNT`, which may be given once for each role. @throws BAD_USAGE. */
export function composition(
  text: string,
  before: Readonly<Record<string, number>> = {},
): Readonly<Record<string, number>> {
  const match = /^([a-z]{1,32})=(-?\d{1,9})$/.exec(text);
  const [, role = '', count] = match ?? [];
  if (match === null)
    throw usage(
      `invalid value "${text}" for --role: expected ROLE=COUNT`,
      'specify a role and a count, such as --role persistent=3',
    );
  if (Object.hasOwn(before, role)) throw usage(`--role ${role} is specified more than once`);
  return { ...before, [role]: Number(count) };
}

/** @throws BAD_USAGE if several of a command's inputs are `-`. */
export function checkOneStdin(inputs: readonly (string | undefined)[]): void {
  if (inputs.filter(isStdin).length <= 1) return;
  throw new BzzzError('BAD_USAGE', 'only one input can come from stdin', {
    hint: 'specify the others as files, or with process substitution: <(COMMAND)',
  });
}
