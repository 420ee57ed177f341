/**
 * Parses a program's request. The agent never forwards the original target or JSON text. It encodes
 * them again from the parsed values, so a host cannot read a request differently from the checks
 * and the evidence.
 * @module
 */
import { openAsBlob } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { NO_QUERY, validate } from '../../base/api-input.ts';
import { API_BUDGETS } from '../../base/budgets.ts';
import { ChunkReader } from '../../base/chunk-reader.ts';
import { BzzzError } from '../../base/errors.ts';
import {
  OPERATION_HEADER,
  OPERATION_ID,
  QUEUED_BY_HEADER,
  RESTRICT_HEADER,
} from '../../base/token-text.ts';
import { retryOf } from '../../client/declarations.ts';
import { KEY_NAME_HEADER, PUBLIC_KEY_HEADER } from '../../client/key-selection.ts';
import { queryText, requestLine } from '../../client/responses.ts';
import { BINDINGS } from '../../client/routes/bindings.ts';
import { IDEMPOTENCY_HEADER } from '../../schemas/idempotency-key.ts';
import type { Item } from '../http/batch.ts';
import { type HttpContext, parseBody } from '../http/request.ts';
import { checkRequest } from '../http/strict-request.ts';

type Texts = Readonly<Record<string, string>>;

export interface AgentRequest {
  /** Such as `GET /v1/keys/{name}`. */
  readonly route: string;
  readonly path: Texts;
  readonly query: Texts;
  readonly headers: Texts;
  /** A request has at most one of `body` and `binary`. */
  readonly body?: Readonly<Record<string, unknown>> | undefined;
  readonly binary?: Blob | undefined;
  /** Aborts when the response has ended, or the program has disconnected. */
  readonly signal: AbortSignal;
}

const FORWARDED_HEADERS = new Set([
  ...['accept', 'last-event-id', 'x-request-id'],
  ...[IDEMPOTENCY_HEADER, KEY_NAME_HEADER, PUBLIC_KEY_HEADER],
]);
/** These restrict the rights of a host's own clients. */
const HOST_HEADERS = [RESTRICT_HEADER, QUEUED_BY_HEADER];
/** Larger uploads are spooled to disk. */
const MEMORY_BYTES = 1_048_576;

const forwarded = (headers: Texts): Texts =>
  Object.fromEntries(
    Object.entries(headers).filter(([name, value]) =>
      name === OPERATION_HEADER ? OPERATION_ID.test(value) : FORWARDED_HEADERS.has(name),
    ),
  );

/** Returns the path and the query string. */
export const targetOf = ({ route, path, query }: AgentRequest): string =>
  requestLine(route, path)[1] + queryText(query);

const blobOf = (bytes: Uint8Array): Blob => new Blob([bytes as Uint8Array<ArrayBuffer>]);

/** An upload is read again for each host that is tried, and for the hash in the evidence. */
async function spool(stream: AsyncIterable<Uint8Array>, newFile: () => string): Promise<Blob> {
  const chunks = new ChunkReader(stream);
  const start = await chunks.peek(MEMORY_BYTES + 1);
  if (start.length <= MEMORY_BYTES) return blobOf(start);
  const file = newFile();
  try {
    await writeFile(file, chunks.rest(), { flag: 'wx', mode: 0o600 });
    return await openAsBlob(file);
  } catch (cause) {
    if (cause instanceof BzzzError) throw cause;
    throw new BzzzError('DISK_FAILED', `the agent cannot buffer the upload in ${file}`, {
      hint: 'free some disk space, or set TMPDIR for the agent',
      details: { sent: false },
      cause,
    });
  }
}

/**
 * @param newFile returns the path of a temporary file, which the caller deletes.
 * @throws BAD_REQUEST, UNSUPPORTED_MEDIA, TOO_LARGE, DISK_FAILED.
 */
export async function readRequest(
  c: HttpContext,
  route: string,
  newFile: () => string,
): Promise<AgentRequest> {
  const accepts = BINDINGS[route]?.body;
  const facts = { name: route, retry: retryOf(route), hasBody: accepts !== undefined };
  await checkRequest(c, c.env.incoming, facts);
  for (const name of HOST_HEADERS) {
    if (c.req.header(name) === undefined) continue;
    throw new BzzzError('BAD_REQUEST', `the agent does not support the header ${name}`);
  }
  // These have no parameters, and the agent may answer them without passing the query on.
  if (accepts === 'json' || route === 'GET /v1/leader') validate('query', NO_QUERY, c.req.query());
  const path: Texts = c.req.param();
  // A host would resolve a dot segment, and serve another route.
  if (Object.values(path).some((value) => /^\.{0,2}$/.test(value)))
    throw new BzzzError('BAD_REQUEST', 'the request path contains "." or ".."');
  const headers = forwarded(c.req.header());
  const closed = new AbortController();
  c.env.outgoing.once('close', () => closed.abort());
  const head = { route, path, query: c.req.query() as Texts, headers, signal: closed.signal };
  if (accepts === undefined) return head;
  const { value, bytes, stream } = await parseBody(
    { budget: API_BUDGETS.work, ...(accepts !== 'json' && { binary: accepts }) },
    c.env.incoming,
  );
  if (bytes !== undefined) return { ...head, binary: blobOf(bytes) };
  if (stream !== undefined) return { ...head, binary: await spool(stream, newFile) };
  return { ...head, body: objectOf(value) };
}

function objectOf(value: unknown): AgentRequest['body'] {
  if (typeof value === 'object' && value !== null && !Array.isArray(value)) return { ...value };
  throw new BzzzError('BAD_REQUEST', 'invalid body: expected an object');
}

/** Like {@link readRequest}, for one request of a batch. @throws BAD_REQUEST. */
export function batchedRequest(item: Item, signal: AbortSignal): AgentRequest {
  const { route, query } = item;
  const hasBody = BINDINGS[route]?.body !== undefined;
  item.checkSyntax({ name: route, retry: retryOf(route), hasBody });
  const head = { route, path: {}, query, headers: forwarded(item.headers), signal };
  if (!hasBody) return head;
  const { value, bytes } = item.readBody();
  return bytes ? { ...head, binary: blobOf(bytes) } : { ...head, body: objectOf(value) };
}
