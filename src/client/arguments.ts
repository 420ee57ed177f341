/**
 * Checks the arguments of library calls, for programs without type checking. Pure.
 * @module
 */
import { BzzzError } from '../base/errors.ts';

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

/** Like {@link bytesOf}, for a request's body. The transports also accept a Blob. */
export const bodyOf = (what: string, data: Uint8Array | string): Uint8Array =>
  typeof Object(data).stream === 'function' ? (data as Uint8Array) : bytesOf(what, data);
