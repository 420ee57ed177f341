/**
 * Refuses the parts of an HTTP request that its route would ignore: a fragment, a second value of a
 * parameter, a body, and headers that ask for a guarantee. The daemon and the agents share it.
 * @module
 */
import type { IncomingHttpHeaders, IncomingMessage } from 'node:http';
import type { Context } from 'hono';
import { NO_QUERY, validate } from '../../base/api-input.ts';
import { BzzzError } from '../../base/errors.ts';
import { parseJsonBytes } from '../../base/json-text.ts';
import {
  CLIENT_HEADER,
  OPERATION_HEADER,
  QUEUED_BY_HEADER,
  RESTRICT_HEADER,
  USER_HEADER,
} from '../../base/token-text.ts';
import type { Retry } from '../../client/declarations.ts';
import { KEY_NAME_HEADER, PUBLIC_KEY_HEADER } from '../../client/key-selection.ts';
import { IDEMPOTENCY_HEADER } from '../../schemas/idempotency-key.ts';
import { readBody } from './body.ts';

export interface RouteFacts {
  /** Such as `POST /v1/sign`. */
  readonly name: string;
  readonly retry: Retry;
}

const always = (): boolean => true;
/** A read may answer a cache's condition with the whole response (RFC 9110, section 13.1). */
const isRead = ({ name }: RouteFacts): boolean => name.startsWith('GET ');

/** The routes that accept a header. */
const ACCEPTED = new Map<string, (route: RouteFacts) => boolean>([
  [USER_HEADER, always],
  [CLIENT_HEADER, always],
  [OPERATION_HEADER, always],
  [RESTRICT_HEADER, always],
  [QUEUED_BY_HEADER, ({ retry }) => retry === 'with-key'],
  [IDEMPOTENCY_HEADER, ({ retry }) => retry === 'with-key' || retry === 'always'],
  [KEY_NAME_HEADER, ({ name }) => name.startsWith('POST /v1/decrypt')],
  [PUBLIC_KEY_HEADER, ({ name }) => name === 'POST /v1/sign'],
  ['last-event-id', ({ name }) => name === 'GET /v1/events' || name === 'GET /v1/records/watch'],
  ['if-none-match', isRead],
  ['if-modified-since', isRead],
]);

/** No route accepts any other header of these kinds. All remaining headers may come from a proxy. */
const REFUSED = /^(?:(?:x-)?bzzz-.*|if-match|if-unmodified-since|content-(?:encoding|range))$/;

/** @throws BAD_REQUEST. */
export function checkHeaders(headers: IncomingHttpHeaders, route: RouteFacts): void {
  for (const [name, value] of Object.entries(headers)) {
    const accepts = ACCEPTED.get(name);
    if (accepts === undefined && (!REFUSED.test(name) || value === 'identity')) continue;
    if (!accepts?.(route)) {
      throw new BzzzError('BAD_REQUEST', `${route.name} does not support the header ${name}`, {
        hint: name.startsWith('if-')
          ? 'remove the header; to write a file conditionally, use ifVersion'
          : 'remove the header',
      });
    }
    if (value === '') throw new BzzzError('BAD_REQUEST', `the header ${name} is empty`);
  }
}

/** The transit API has none of the native API's features that a header asks for. */
export const checkTransitHeaders = (c: Context, { headers }: IncomingMessage): void =>
  checkHeaders(headers, { name: `${c.req.method} ${c.req.path}`, retry: 'if-unsent' });

/**
 * Hono drops everything after a `#`, and all but the first value of a parameter.
 * @throws BAD_REQUEST.
 */
export function checkUrl(url: string, parameters: URLSearchParams): void {
  if (url.includes('#')) {
    throw new BzzzError('BAD_REQUEST', 'the request URL contains "#"', {
      hint: 'percent-encode the values of query parameters',
    });
  }
  const first = new Map<string, string>();
  for (const [name, value] of parameters) {
    if (first.getOrInsert(name, value) === value) continue;
    throw new BzzzError('BAD_REQUEST', `the query specifies more than one ${name}`, {
      hint: 'specify each parameter only once',
    });
  }
}

const UNUSED_BODY_BYTES = 4_096;

/** Many clients send `{}` or `null` with every POST. */
async function checkNoBody(incoming: IncomingMessage): Promise<void> {
  const { 'content-length': length = '0', 'transfer-encoding': chunked } = incoming.headers;
  if (length === '0' && chunked === undefined) return;
  const bytes = await readBody(incoming, UNUSED_BODY_BYTES);
  if (bytes.length > 0) validate('body', NO_QUERY, parseJsonBytes(bytes, 'request body') ?? {});
}

/** @throws BAD_REQUEST, TOO_LARGE. */
export async function checkRequest(
  c: Context,
  incoming: IncomingMessage,
  route: RouteFacts & { readonly hasBody: boolean },
): Promise<void> {
  const { url } = c.req;
  checkUrl(url, new URLSearchParams(/\?.*/s.exec(url)?.[0]));
  checkHeaders(incoming.headers, route);
  if (!route.hasBody) await checkNoBody(incoming);
}
