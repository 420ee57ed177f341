/**
 * Decodes the daemon's HTTP responses into JSON values, bytes or errors, and encodes query strings.
 * Pure.
 * @module
 */

import { BzzzError } from '../base/errors.ts';
import { readProgressLines } from '../base/progress-lines.ts';
import { limitText } from '../base/size-text.ts';
import type { HostResponse } from './host.ts';

/** Maximum size of a response body. */
export const MAX_BYTES = 256 * 1_048_576;

/** Query parameters. Undefined values are omitted. */
export type QueryValues = Readonly<Record<string, string | number | boolean | undefined>>;

/** Returns the query string with its leading `?`, or `''` if there are no parameters. */
export function queryText(query: QueryValues): string {
  const given = Object.entries(query).flatMap(([k, v]) =>
    v === undefined ? [] : [`${encodeURIComponent(k)}=${encodeURIComponent(v)}`],
  );
  return given.length === 0 ? '' : `?${given.join('&')}`;
}

/** Strips the prefix that error codes have on record routes, as in `UCXL-404-NOT_FOUND`. */
const plainCode = (code: string): string => code.replace(/^UCXL-\d{3}-/, '');

const isRecord = (value: unknown): value is Record<string, unknown> =>
  typeof value === 'object' && value !== null;

function parse(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch (cause) {
    throw new BzzzError('INTERNAL', "the daemon's response is not valid JSON", {
      cause,
    });
  }
}

/**
 * Parses a response body. Routes for records wrap their result as `{ response: { code, data } }`,
 * and this returns only the `data`.
 * @throws INTERNAL.
 */
export function parseBody(text: string): unknown {
  const value = parse(text);
  const inner = isRecord(value) ? value.response : undefined;
  return isRecord(inner) && String(inner.code).startsWith('UCXL-') ? inner.data : value;
}

/** Converts an error response from the daemon, or from a proxy, to a `BzzzError`. */
export function decodeError(status: number, text: string): BzzzError {
  const isFromProxy = !text.startsWith('{');
  if (isFromProxy && status === 413) {
    return new BzzzError('TOO_LARGE', 'a proxy rejected the request as too large', {
      hint: 'increase client_max_body_size in nginx',
    });
  }
  if (isFromProxy && status >= 502 && status <= 504) {
    return new BzzzError('DAEMON_UNREACHABLE', `a proxy returned HTTP status ${status}`, {
      why: 'the daemon did not respond to the proxy',
      hint: 'check the daemon and the proxy_read_timeout setting in nginx',
      details: { sent: true },
    });
  }
  const value = text === '' ? undefined : parse(text);
  const error = isRecord(value) && isRecord(value.error) ? value.error : undefined;
  if (error === undefined && status === 408) {
    return new BzzzError('TIMEOUT', 'the daemon timed out waiting for the complete request');
  }
  if (error === undefined) {
    return new BzzzError(
      'INTERNAL',
      `the daemon returned HTTP status ${status} without an error message`,
    );
  }
  // Daemons before 0.5 report an unknown route only in the message.
  const [, unknownRoute] = /^unknown route \w+ (\/v1\/\S*)$/.exec(String(error.message)) ?? [];
  const details = error.details ?? (unknownRoute && { unknownRoute });
  return BzzzError.fromShape({
    code: plainCode(String(error.code)),
    message: String(error.message),
    ...(typeof error.why === 'string' ? { why: error.why } : {}),
    ...(typeof error.try === 'string' ? { try: error.try } : {}),
    ...(isRecord(details) ? { details } : {}),
  });
}

/**
 * Reads a whole response body.
 * @throws TOO_LARGE.
 */
export async function readBytes(
  { chunks }: Pick<HostResponse, 'chunks'>,
  maxBytes = MAX_BYTES,
): Promise<Uint8Array> {
  const all: Uint8Array[] = [];
  let length = 0;
  for await (const chunk of chunks) {
    length += chunk.length;
    if (length > maxBytes) {
      throw new BzzzError(
        'TOO_LARGE',
        `the daemon's response exceeds the limit of ${limitText(maxBytes)}`,
        {
          hint: 'request less data',
        },
      );
    }
    all.push(chunk);
  }
  const [first] = all;
  if (all.length === 1 && first !== undefined) return first;
  const bytes = new Uint8Array(length);
  let at = 0;
  for (const chunk of all) {
    bytes.set(chunk, at);
    at += chunk.length;
  }
  return bytes;
}

/**
 * Reads the JSON body of a successful response.
 * @throws the daemon's error for any other status; TOO_LARGE.
 */
export async function readJson(response: HostResponse): Promise<unknown> {
  const text = new TextDecoder().decode(await readBytes(response));
  if (response.status >= 400) throw decodeError(response.status, text);
  return parseBody(text);
}

/**
 * Reads a response of the type `PROGRESS_TYPE`, whose status is sent before the outcome is known.
 * @returns the body of the result.
 * @throws the daemon's error.
 */
export async function readAfterProgress(
  chunks: AsyncIterable<Uint8Array>,
  onProgress: (replicatedBytes: number) => void,
): Promise<string> {
  const text = await readProgressLines(chunks, onProgress);
  const value = parse(text);
  if (isRecord(value) && 'error' in value) throw decodeError(500, text);
  return text;
}

/** Throws the daemon's error if the response has an error status. */
export async function checkStatus(response: HostResponse): Promise<void> {
  if (response.status >= 400) await readJson(response);
}
