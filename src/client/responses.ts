/**
 * Decodes the daemon's HTTP responses into JSON values, bytes or errors, and encodes paths and query
 * strings. Pure.
 * @module
 */

import { BzzzError, type ErrorCode } from '../base/errors.ts';
import { HTTPS_REQUIRED, SET_TOKEN } from '../base/hints.ts';
import { readProgressLines } from '../base/progress-lines.ts';
import { limitText } from '../base/size-text.ts';
import { sanitizeText } from '../formats/display-text.ts';
import type { HostRequest, HostResponse } from './host.ts';

/** Maximum size of a response body. */
export const MAX_BYTES = 256 * 1_048_576;

/** How much of an error page is searched for its text. */
const MAX_PAGE_LENGTH = 4_096;

/** Query parameters. Undefined values are omitted. */
export type QueryValues = Readonly<Record<string, string | number | boolean | undefined>>;

/** Returns the query string with its leading `?`, or `''` if there are no parameters. */
export function queryText(query: QueryValues): string {
  const given = Object.entries(query).flatMap(([k, v]) =>
    v === undefined ? [] : [`${encodeURIComponent(k)}=${encodeURIComponent(v)}`],
  );
  return given.length === 0 ? '' : `?${given.join('&')}`;
}

/** Returns the method of a route such as `GET /v1/keys/{name}`, and its path with these values. */
export function requestLine(
  route: string,
  values: Readonly<Record<string, string>> = {},
): readonly [method: HostRequest['method'], path: string] {
  const [method, pattern = ''] = route.split(' ');
  const path = pattern.replaceAll(/\{(\w+)\}/g, (_, name) =>
    encodeURIComponent(values[name] ?? ''),
  );
  return [method as HostRequest['method'], path];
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

/** The daemon never redirects, so a redirect is a proxy's error. */
export const isErrorStatus = (status: number): boolean => status >= 300;

/** Returns undefined unless the body is an error in the daemon's format. */
function daemonError(text: string): Record<string, unknown> | undefined {
  try {
    const { error } = JSON.parse(text);
    return isRecord(error) && typeof error.code === 'string' ? error : undefined;
  } catch {
    return undefined;
  }
}

/** The error for a page of a proxy or another web server, or for the daemon's plain text. */
function foreignError(status: number, body: string): BzzzError {
  const start = body.slice(0, MAX_PAGE_LENGTH);
  const isHtml = /^\s*</.test(start);
  const text = sanitizeText(
    isHtml ? (/<title>([^<]+)/i.exec(start)?.[1] ?? start.replaceAll(/<[^<>]*>/g, ' ')) : start,
  );
  const summary = `HTTP status ${status}${text && `: ${text}`}`;
  const error = (code: ErrorCode, message: string, hint: string, details = {}) =>
    new BzzzError(code, message, {
      why: summary,
      hint,
      details: { httpStatus: status, ...details },
    });
  // The Node client uses TLS if it has a token, which contains the pin of the host's key.
  if (text === HTTPS_REQUIRED) return error('NO_TOKEN', 'a remote daemon needs a token', SET_TOKEN);
  if (status === 408)
    return error('TIMEOUT', 'the server timed out reading the request', 'try again');
  if (status === 413) {
    const hint = 'increase client_max_body_size in nginx';
    return error('TOO_LARGE', 'a proxy rejected the request as too large', hint);
  }
  if (status === 429)
    return error('BUSY', 'a proxy limits the rate of requests', 'try again later', { sent: false });
  if (status >= 502 && status <= 504) {
    const hint = 'check the daemon and the proxy_read_timeout setting in nginx';
    return error('DAEMON_UNREACHABLE', `a proxy returned HTTP status ${status}`, hint, {
      sent: true,
    });
  }
  // A 404 must not become NOT_FOUND, which would mean that the key or record does not exist.
  const message = `unexpected response with ${summary}`;
  const options = {
    why: 'the response is not from a bzzz daemon',
    hint: 'check the endpoint, and any proxy in front of the daemon',
  };
  return status >= 500
    ? new BzzzError('DAEMON_UNREACHABLE', message, {
        ...options,
        details: { httpStatus: status, sent: true },
      })
    : new BzzzError('BAD_REQUEST', message, { ...options, details: { httpStatus: status } });
}

/** Converts an error response from the daemon, or from a proxy, to a `BzzzError`. */
export function decodeError(status: number, text: string): BzzzError {
  const error = daemonError(text);
  if (error === undefined) return foreignError(status, text);
  const { details } = error;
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
 * Reads the body of a successful response.
 * @throws the daemon's error for any other status; TOO_LARGE.
 */
export async function readText(response: HostResponse, maxBytes?: number): Promise<string> {
  const text = new TextDecoder().decode(await readBytes(response, maxBytes));
  if (isErrorStatus(response.status)) throw decodeError(response.status, text);
  return text;
}

/** Like {@link readText}, for JSON. */
export const readJson = async (response: HostResponse): Promise<unknown> =>
  parseBody(await readText(response));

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
  if (isErrorStatus(response.status)) await readJson(response);
}
