/**
 * Writes a JSON response directly to Node's connection. Hono's `Response` would pass the text through a
 * web stream, which takes a seventh of a small request's CPU time.
 * @module
 */
import type { IncomingMessage, OutgoingHttpHeaders, ServerResponse } from 'node:http';
import { RESPONSE_ALREADY_SENT } from '@hono/node-server/utils/response';
import { closeIfUnread } from '../../auth/listener/lingering-close.ts';

/** Headers that were set with Hono's `c.header` are not sent. */
export function sendJson(
  { incoming, outgoing }: { readonly incoming: IncomingMessage; readonly outgoing: ServerResponse },
  status: number,
  json: string,
  headers?: OutgoingHttpHeaders,
): Response {
  closeIfUnread(incoming, outgoing);
  const length = Buffer.byteLength(json);
  outgoing
    .writeHead(status, { 'content-type': 'application/json', 'content-length': length, ...headers })
    .end(json);
  return RESPONSE_ALREADY_SENT;
}
