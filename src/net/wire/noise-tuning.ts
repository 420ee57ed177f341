/**
 * Removes two exceptions that the Noise encrypter would throw and catch for every message. Each
 * captures a stack trace, and together they cost more than the encryption of a small message.
 *
 * - Its frame decoder detects the end of the received data by a `RangeError`.
 * - `node:crypto` detects that a cipher's key is not a `KeyObject` by a failed brand check.
 *
 * The handshake, the cipher and the bytes on the wire stay the same.
 * @module
 */
import { createSecretKey, type KeyObject } from 'node:crypto';
import type { ConnectionEncrypter } from '@libp2p/interface';
import { assert } from '../../base/errors.ts';

interface Sized {
  readonly byteLength: number;
}
type Cipher = (
  data: Sized,
  nonce: Uint8Array,
  associated: Uint8Array,
  key: Uint8Array | KeyObject,
  into?: Uint8Array,
) => unknown;

/** Private fields of the encrypter and its streams. package.json fixes the exact version. */
interface Internals {
  readonly crypto?: Record<'encrypt' | 'decrypt', Cipher>;
  readonly decoder?: { lengthDecoder(data: Sized): number };
}

/** The package passes shorter messages to a WebAssembly cipher, which needs the key's bytes. */
const NATIVE_CIPHER_BYTES = 1_200;
const PREFIX_BYTES = 2;

type Factory<C> = (components: C) => ConnectionEncrypter;

/** Wraps the factory of the Noise encrypter. Its functions throw INTERNAL if the package changed. */
export function withNoiseTuning<C>(factory: Factory<C>): Factory<C> {
  return (components) => {
    const encrypter = factory(components);
    importKeysOnce(encrypter as Internals);
    for (const side of ['secureInbound', 'secureOutbound'] as const) {
      const secure = encrypter[side].bind(encrypter);
      encrypter[side] = async (connection, options) => {
        const secured = await secure(connection, options);
        waitForPrefix(secured.connection as Internals);
        return secured;
      };
    }
    return encrypter;
  };
}

function importKeysOnce({ crypto }: Internals): void {
  assert(typeof crypto?.encrypt === 'function', 'the Noise encrypter must have a cipher');
  const imported = new WeakMap<object, KeyObject>();
  for (const name of ['encrypt', 'decrypt'] as const) {
    const cipher = crypto[name];
    crypto[name] = (data, nonce, associated, key, into) => {
      if (data.byteLength < NATIVE_CIPHER_BYTES) return cipher(data, nonce, associated, key, into);
      const object = imported.get(key) ?? createSecretKey(key as Uint8Array);
      imported.set(key, object);
      return cipher(data, nonce, associated, object, into);
    };
  }
}

/** Reports a length of 0 until the prefix is complete, so the decoder waits for more data. */
function waitForPrefix({ decoder }: Internals): void {
  assert(typeof decoder?.lengthDecoder === 'function', 'a Noise stream must have a frame decoder');
  const { lengthDecoder } = decoder;
  decoder.lengthDecoder = (data) => (data.byteLength < PREFIX_BYTES ? 0 : lengthDecoder(data));
}
