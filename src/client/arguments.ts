/**
 * Checks the arguments of library calls, for programs without type checking. Pure.
 * @module
 */
import { BzzzError } from '../base/errors.ts';

export const badArgument = (message: string, hint: string): BzzzError =>
  new BzzzError('BAD_REQUEST', message, { hint });

export function bytesOf(what: string, data: Uint8Array | ArrayBuffer | string): Uint8Array {
  if (typeof data === 'string') return new TextEncoder().encode(data);
  if (ArrayBuffer.isView(data)) return data;
  if (data instanceof ArrayBuffer) return new Uint8Array(data);
  throw badArgument(
    `the ${what} must be a string or a Uint8Array`,
    'check that it is defined, and serialize other values first',
  );
}

/** Like {@link bytesOf}, for a request's body. The transports also accept a Blob. */
export const bodyOf = (what: string, data: Uint8Array | string): Uint8Array =>
  typeof Object(data).stream === 'function' ? (data as Uint8Array) : bytesOf(what, data);

/** Ignoring a misspelled option such as `message` would skip a check that the caller relies on. */
export function checkOptions<T extends object>(options: T, ...names: (keyof T & string)[]): void {
  const known: string[] = [...names, 'signal', 'timeoutMs'];
  const hint = `use { ${known.join(', ')} }`;
  if (Object.prototype.toString.call(options) !== '[object Object]')
    throw badArgument('the options must be an object', hint);
  const unknown = Object.keys(options).find((name) => !known.includes(name));
  if (unknown !== undefined) throw badArgument(`unknown option ${JSON.stringify(unknown)}`, hint);
}
