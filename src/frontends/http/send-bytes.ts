/**
 * Streams a binary response. It writes to Node's response directly, because a web stream does not
 * tell its source when a buffer may be reused.
 * @module
 */
import type { ServerResponse } from 'node:http';
import { RESPONSE_ALREADY_SENT } from '@hono/node-server/utils/response';
import { closeIfUnread } from '../../auth/listener/lingering-close.ts';
import { toBzzzError } from '../../base/errors.ts';
import type { Logger } from '../../base/ports.ts';
import type { HttpContext } from './request.ts';

/**
 * Resolves after the first part has been read, so that unreadable content still gets an error
 * response. A later error cuts the connection, and so does `signal`, as on token revocation.
 * @param source may overwrite a part as soon as it is asked for the next one.
 * @param length the Content-Length. If the caller set it, an error response would inherit it.
 */
export async function sendBytes(
  c: HttpContext,
  source: AsyncIterable<Uint8Array>,
  signal: AbortSignal,
  log: Logger,
  length?: number,
): Promise<Response> {
  const { incoming, outgoing } = c.env;
  const parts = source[Symbol.asyncIterator]();
  const first = await parts.next();
  if (length !== undefined) c.header('content-length', String(length));
  const head = c.body(null, 200, { 'content-type': 'application/octet-stream' });
  const cut = (): void => void outgoing.destroy();
  if (signal.aborted) cut();
  else signal.addEventListener('abort', cut, { once: true });
  if (incoming.method === 'HEAD') {
    await parts.return?.();
    return head;
  }
  const send = async (): Promise<void> => {
    try {
      closeIfUnread(incoming, outgoing);
      outgoing.strictContentLength = true;
      outgoing.writeHead(200, Object.fromEntries(head.headers));
      for (let next = first; next.done !== true; next = await parts.next())
        if (!(await flush(outgoing, next.value))) return cut();
      outgoing.end();
    } finally {
      await parts.return?.();
    }
  };
  send().catch((thrown: unknown) => {
    const err = toBzzzError(thrown);
    if (!signal.aborted)
      log.warn({ path: c.req.path, err, hint: err.hint }, `request failed: ${err.message}`);
    cut();
  });
  return RESPONSE_ALREADY_SENT;
}

/** Resolves to true when the socket no longer needs `part`, or to false if it has closed. */
const flush = (outgoing: ServerResponse, part: Uint8Array): Promise<boolean> =>
  new Promise((done) => {
    const onClose = (): void => done(false);
    outgoing.once('close', onClose).write(part, (error) => {
      outgoing.off('close', onClose);
      done(!error);
    });
  });
