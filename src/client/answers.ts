/**
 * Reads the documents of the control API, and the errors among them. Pure.
 * @module
 */
import { BzzzError } from '../base/errors.ts';
import type { HostAnswer } from './host.ts';

/** Longest JSON answer, in bytes. */
const MAX_BYTES = 256 * 1_048_576;

/** What may stand in a query. Undefined is left out. */
export type QueryValues = Readonly<Record<string, string | number | boolean | undefined>>;

/** Begins with `?` unless it is empty. */
export function queryText(query: QueryValues): string {
  const given = Object.entries(query).flatMap(([k, v]) =>
    v === undefined ? [] : [`${encodeURIComponent(k)}=${encodeURIComponent(v)}`],
  );
  return given.length === 0 ? '' : `?${given.join('&')}`;
}

/** Removes the prefix that codes have on routes of records: `UCXL-404-NOT_FOUND`. */
const plainCode = (code: string): string => code.replace(/^UCXL-\d{3}-/, '');

const isRecord = (value: unknown): value is Record<string, unknown> =>
  typeof value === 'object' && value !== null;

function parse(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch (cause) {
    throw new BzzzError('INTERNAL', 'the daemon answered with something that is not JSON', {
      cause,
    });
  }
}

/** The document of an answer, without the UCXI envelope if there is one. @throws INTERNAL. */
export function documentOf(text: string): unknown {
  const value = parse(text);
  const inner = isRecord(value) ? value.response : undefined;
  return isRecord(inner) && String(inner.code).startsWith('UCXL-') ? inner.data : value;
}

/** Rebuilds the error that the daemon sent. */
export function errorOf(status: number, text: string): BzzzError {
  const isOfProxy = !text.startsWith('{');
  if (isOfProxy && status === 413) {
    return new BzzzError('TOO_LARGE', 'the request is too large for a proxy', {
      hint: 'raise client_max_body_size in nginx',
    });
  }
  if (isOfProxy && status >= 502 && status <= 504) {
    return new BzzzError('DAEMON_UNREACHABLE', `a proxy answered with HTTP status ${status}`, {
      why: 'the daemon did not answer',
      hint: 'check the daemon, and proxy_read_timeout in nginx',
      details: { sent: true },
    });
  }
  const value = text === '' ? undefined : parse(text);
  const error = isRecord(value) && isRecord(value.error) ? value.error : undefined;
  if (error === undefined && status === 408) {
    return new BzzzError('TIMEOUT', 'the daemon did not get the whole request in time');
  }
  if (error === undefined) {
    return new BzzzError(
      'INTERNAL',
      `the daemon gave an answer without a reason (HTTP status ${status})`,
    );
  }
  return BzzzError.fromShape({
    code: plainCode(String(error.code)),
    message: String(error.message),
    ...(typeof error.why === 'string' ? { why: error.why } : {}),
    ...(typeof error.try === 'string' ? { try: error.try } : {}),
    ...(isRecord(error.details) ? { details: error.details } : {}),
  });
}

/** All bytes of an answer. @throws TOO_LARGE. */
export async function bytesOf({ parts }: Pick<HostAnswer, 'parts'>): Promise<Uint8Array> {
  const all: Uint8Array[] = [];
  let length = 0;
  for await (const part of parts) {
    length += part.length;
    if (length > MAX_BYTES) {
      throw new BzzzError(
        'TOO_LARGE',
        `the answer of the daemon is larger than ${MAX_BYTES} bytes`,
        {
          hint: 'ask for less',
        },
      );
    }
    all.push(part);
  }
  const [first] = all;
  if (all.length === 1 && first !== undefined) return first;
  const bytes = new Uint8Array(length);
  let at = 0;
  for (const part of all) {
    bytes.set(part, at);
    at += part.length;
  }
  return bytes;
}

/** The document of a good answer. @throws the error of any other; as {@link bytesOf}. */
export async function readDocument(answer: HostAnswer): Promise<unknown> {
  const text = new TextDecoder().decode(await bytesOf(answer));
  if (answer.status >= 400) throw errorOf(answer.status, text);
  return documentOf(text);
}

/** Throws the error of an answer that is one. */
export async function checkStatus(answer: HostAnswer): Promise<void> {
  if (answer.status >= 400) await readDocument(answer);
}
