/**
 * Reads request bodies, buffered or streamed. Size limits and backpressure keep a client from
 * filling the daemon's memory.
 * @module
 */

import type { IncomingMessage } from 'node:http';
import type { RequestBody } from '../../api/api.ts';
import { isDiscarded } from '../../auth/listener/lingering-close.ts';
import { ChunkReader } from '../../base/chunk-reader.ts';
import { BzzzError, contentTooLarge } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import { limitText } from '../../base/size-text.ts';
import { noteDeadBuffer } from '../../system/dead-buffers.ts';

/**
 * The response header for the media type of stored content. `Content-Type` itself is always
 * application/octet-stream.
 */
export const TYPE_HEADER = 'bzzz-media-type';
/** The response header for its size in bytes. */
export const SIZE_HEADER = 'bzzz-size';
/** The number of versions that conflict with a download. Absent if there are none. */
export const CONFLICTS_HEADER = 'bzzz-conflicts';
/** `true` if a quorum has confirmed a download, and otherwise absent. */
export const CONSISTENT_HEADER = 'bzzz-consistent';
/** `true` if a download may be out of date, and otherwise absent. */
export const STALE_HEADER = 'bzzz-stale';

/** Content of up to this size is cheaper to buffer than to stream. */
const BUFFERED_BYTES = 32_768;

const beforeReading = new WeakMap<IncomingMessage, () => void>();

/**
 * Supports `Expect: 100-continue`. Calls `sendContinue` just before the body is read, so that a
 * request that is refused earlier is never uploaded.
 */
export function onFirstRead(incoming: IncomingMessage, sendContinue: () => void): void {
  beforeReading.set(incoming, sendContinue);
}

/** @throws INTERRUPTED if the client has disconnected while the request waited. */
function beginReading(incoming: IncomingMessage): void {
  if (incoming.destroyed) throw disconnected();
  beforeReading.get(incoming)?.();
  beforeReading.delete(incoming);
}

/**
 * Reads a body into memory.
 * @throws TOO_LARGE as soon as the declared or received length exceeds `maxBytes`; INTERRUPTED if
 * the client disconnects.
 */
export async function readBody(incoming: IncomingMessage, maxBytes: number): Promise<Uint8Array> {
  const declared = Number(incoming.headers['content-length'] ?? 0);
  if (declared > maxBytes) throw tooLarge(maxBytes);
  beginReading(incoming);
  const chunks: Buffer[] = [];
  let length = 0;
  return new Promise((done, fail) => {
    const stop = (): void => {
      incoming.off('data', take).off('end', finish).off('error', broken).off('close', broken);
    };
    const take = (chunk: Buffer): void => {
      length += chunk.length;
      chunks.push(chunk);
      if (length <= maxBytes) return;
      stop();
      incoming.pause();
      fail(tooLarge(maxBytes));
    };
    const finish = (): void => {
      stop();
      done(new Uint8Array(Buffer.concat(chunks)));
    };
    const broken = (): void => {
      stop();
      fail(disconnected());
    };
    incoming.on('data', take).on('end', finish).on('error', broken).on('close', broken);
  });
}

const disconnected = (cause?: unknown): BzzzError =>
  new BzzzError('INTERRUPTED', 'the client disconnected', { cause });

const tooLarge = (maxBytes: number): BzzzError =>
  new BzzzError('TOO_LARGE', `request body exceeds the limit of ${limitText(maxBytes)}`);

/**
 * Reads a message to sign. It is buffered up to 1 MiB, and streamed up to 128 MiB.
 * @throws TOO_LARGE, INTERRUPTED. Reading the stream can throw them too.
 */
export async function messageBody(
  incoming: IncomingMessage,
): Promise<{ bytes: Uint8Array } | { stream: AsyncIterable<Uint8Array> }> {
  const limit = LIMITS.signMessageBytes;
  const declared = Number(incoming.headers['content-length'] ?? Number.NaN);
  if (declared <= limit) return { bytes: await readBody(incoming, limit) };
  const chunks = new ChunkReader(streamBody(incoming, LIMITS.largeMessageBytes, messageTooLarge));
  const begin = await chunks.peek(limit + 1);
  return begin.length > limit ? { stream: chunks.rest() } : { bytes: begin };
}

const messageTooLarge = (): BzzzError =>
  new BzzzError(
    'TOO_LARGE',
    `message exceeds the limit of ${limitText(LIMITS.largeMessageBytes)}`,
    { hint: 'sign a digest of the message instead, such as its SHA-256 hash' },
  );

/**
 * Streams content to store, unless it is small.
 * @throws TOO_LARGE if the declared length exceeds the limit; the errors of `streamBody`.
 */
export async function contentBody(incoming: IncomingMessage): Promise<RequestBody> {
  const declared = incoming.headers['content-length'];
  const streamBytes = declared === undefined ? undefined : Number(declared);
  if ((streamBytes ?? 0) > LIMITS.chunkedBytes) throw contentTooLarge();
  // A client that waits for `100 Continue` gets it only after its address was authorized.
  if (streamBytes !== undefined && streamBytes <= BUFFERED_BYTES && !beforeReading.has(incoming))
    return { bytes: await readBody(incoming, streamBytes) };
  return { stream: streamBody(incoming, LIMITS.chunkedBytes, contentTooLarge), streamBytes };
}

/**
 * Streams a body of up to `maxBytes`, with backpressure.
 * @throws TOO_LARGE, INTERRUPTED while the stream is read.
 */
async function* streamBody(
  incoming: IncomingMessage,
  maxBytes: number,
  tooLong: () => BzzzError,
): AsyncGenerator<Uint8Array> {
  const declared = Number(incoming.headers['content-length'] ?? 0);
  if (declared > maxBytes) throw tooLong();
  beginReading(incoming);
  let length = 0;
  try {
    // If the reader stops early, the socket must stay open for the response.
    for await (const chunk of incoming.iterator({ destroyOnReturn: false })) {
      length += chunk.length;
      if (length > maxBytes) throw tooLong();
      yield chunk;
      noteDeadBuffer(chunk.length);
    }
  } catch (thrown) {
    if (thrown instanceof BzzzError) throw thrown;
    throw disconnected(thrown);
  }
  if (!incoming.complete || isDiscarded(incoming)) throw disconnected();
}
