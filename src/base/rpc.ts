/**
 * Typed remote procedure calls between members. One definition gives both sides the topic and the
 * schemas of the request and the response, which are encoded as DAG-CBOR.
 * @module
 */
import type { z } from 'zod';
import type { PeerId } from './brands.ts';
import type { Topic } from './budgets.ts';
import { decode, encode } from './codec.ts';
import type { Direct } from './ports.ts';

/** Encodes and validates one kind of message. */
export interface MessageCodec<T> {
  encode(message: T): Uint8Array;
  /** @throws BAD_MESSAGE if the bytes are too long, malformed, or do not match the schema. */
  decode(bytes: Uint8Array): T;
}

/** @param name identifies the message in errors. */
export const messageCodec = <T>(
  name: string,
  schema: z.ZodType<T>,
  maxBytes: number,
): MessageCodec<T> => ({ encode, decode: (bytes) => decode(name, schema, bytes, maxBytes) });

export interface Rpc<Request, Response> {
  readonly topic: Topic;
  readonly request: MessageCodec<Request>;
  readonly response: MessageCodec<Response>;
  /** @throws PEER_UNREACHABLE, TIMEOUT, BAD_MESSAGE, or the error that the peer's handler threw. */
  call(
    direct: Pick<Direct, 'request'>,
    peer: PeerId,
    request: Request,
    timeoutMs?: number,
  ): Promise<Response>;
  /** Registers the only handler of the topic. It receives only requests that match the schema. */
  handle(
    direct: Pick<Direct, 'handle'>,
    handler: (from: PeerId, request: Request) => Response | Promise<Response>,
  ): void;
}

/** Defines a remote procedure. */
export const rpc = <Request, Response>(
  topic: Topic,
  request: MessageCodec<Request>,
  response: MessageCodec<Response>,
): Rpc<Request, Response> => ({
  topic,
  request,
  response,
  call: async (direct, peer, body, timeoutMs) =>
    response.decode(await direct.request(peer, topic, request.encode(body), timeoutMs)),
  handle: (direct, handler) =>
    direct.handle(topic, async (from, bytes) =>
      response.encode(await handler(from, request.decode(bytes))),
    ),
});
