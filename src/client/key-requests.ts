/**
 * Builds the requests of `verify`, `encrypt` and `decrypt` from their arguments. Pure.
 * @module
 */
import { BzzzError } from '../base/errors.ts';
import { bytesOf } from './arguments.ts';
import { GRACE_MS } from './signatures.ts';
import type { EncryptionOptions, RouteInput, VerifyOptions } from './types.ts';

type Data = Uint8Array | string;

/** Longer than the signature of any suite, in any encoding. */
const SIGNATURE = /^(?:0x)?((?:[\da-f]{2}){1,128})$/i;

/** @throws BAD_REQUEST for a name that would select another route, such as `..`. */
export function keyPath(name: string): { name: string } {
  if (typeof name === 'string' && /[^.]/.test(name)) return { name };
  throw new BzzzError('BAD_REQUEST', `invalid key name ${JSON.stringify(name)}`);
}

export function verifyInput(
  name: string,
  message: Data,
  signature: Data,
  { hash, path, signal, timeoutMs }: VerifyOptions,
): RouteInput<'POST /v1/keys/{name}/verify'> {
  const hex = typeof signature === 'string' ? signature : bytesOf('signature', signature).toHex();
  const body = {
    message: bytesOf('message', message).toBase64(),
    encoding: 'base64',
    // A malformed signature is invalid, but the daemon still reports a wrong key or option.
    signature: SIGNATURE.exec(hex)?.[1] ?? '00',
  } as const;
  return { path: keyPath(name), query: { hash, path }, body, signal, timeoutMs };
}

function contextOf(options: EncryptionOptions): { label?: string; associatedData?: string } {
  const { label, associatedData } = options;
  return {
    ...(label && { label }),
    ...(associatedData && {
      associatedData: bytesOf('associated data', associatedData).toBase64(),
    }),
  };
}

export function encryptInput(
  name: string,
  plaintext: Data,
  options: EncryptionOptions,
): RouteInput<'POST /v1/keys/{name}/encrypt'> {
  const { signal, timeoutMs } = options;
  const body = { plaintext: bytesOf('plaintext', plaintext).toBase64(), ...contextOf(options) };
  return { path: keyPath(name), body, signal, timeoutMs };
}

export function decryptInput(
  key: string,
  data: Data,
  options: EncryptionOptions,
): RouteInput<'POST /v1/decrypt'> {
  const { signal, timeoutMs } = options;
  const ciphertext =
    typeof data === 'string' ? data.trim() : bytesOf('ciphertext', data).toBase64();
  const body = {
    key: keyPath(key).name,
    ciphertext,
    ...contextOf(options),
    ...(timeoutMs !== undefined && { timeoutMs: Math.ceil(timeoutMs) }),
  };
  return { body, signal, timeoutMs: timeoutMs && timeoutMs + GRACE_MS };
}
