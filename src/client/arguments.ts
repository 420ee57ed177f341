/**
 * Checks the arguments of library calls, for programs without type checking. Pure.
 * @module
 */
import { BzzzError } from '../base/errors.ts';
import { parseDuration } from '../base/setting-values.ts';

export const badArgument = (message: string, hint: string): BzzzError =>
  new BzzzError('BAD_REQUEST', message, { hint });

export function bytesOf(what: string, data: Uint8Array | ArrayBuffer | string): Uint8Array {
  if (typeof data === 'string') return new TextEncoder().encode(data);
  if (ArrayBuffer.isView(data))
    return new Uint8Array(data.buffer, data.byteOffset, data.byteLength);
  if (data instanceof ArrayBuffer) return new Uint8Array(data);
  throw badArgument(
    `the ${what} must be a string or a Uint8Array`,
    'check that it is defined, and serialize other values first',
  );
}

/** Converts a duration, such as `10s` or a number of ms, to whole ms. */
export function msOf(option: string, duration: number | string): number {
  const ms = typeof duration === 'number' ? Math.ceil(duration) : parseDuration(duration);
  if (ms !== undefined && ms >= 0) return ms;
  throw badArgument(
    `the option "${option}" must be a duration`,
    "specify a number of ms, or a text such as '10s'",
  );
}

/** Like {@link bytesOf}, for a request's body. The transports also accept a Blob. */
export const bodyOf = (what: string, data: Uint8Array | string): Uint8Array =>
  typeof Object(data).stream === 'function' ? (data as Uint8Array) : bytesOf(what, data);
