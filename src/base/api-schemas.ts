/**
 * Building blocks for the JSON schemas of the control API. Each response is defined once, by a zod
 * schema in the layer that produces it. Its TypeScript type and /openapi.json are derived from that
 * schema.
 * @module
 */
import { z } from 'zod';
import { LIMITS } from './limits.ts';
import { memoize } from './memoize.ts';

type ReadonlyDeep<T> = unknown extends T ? T : { readonly [K in keyof T]: ReadonlyDeep<T[K]> };

/** The deeply read-only type of a response, derived from its schema. */
export type ViewOf<S extends z.ZodType> = ReadonlyDeep<z.output<S>>;

export const text = memoize((max: number) => z.string().min(1).max(max));
export const peerId = z.string().meta({ description: 'Peer ID in base58' });
export const hex = z
  .string()
  .regex(/^(?:[0-9a-f]{2})*$/)
  .meta({ description: 'Lowercase hexadecimal' });
export const time = z.string().meta({ description: 'ISO 8601 timestamp in UTC' });
export const count = z.int().min(0);

/** The timeout of a request. */
export const timeoutMs = z.int().min(1).max(LIMITS.sessionTtlMs);

/** A name, an id or an id prefix that the node has yet to look up. */
export const reference = text(128);

/** The encoding of bytes in a JSON request. */
export const encoding = z.enum(['hex', 'base64', 'utf8']).default('hex');
