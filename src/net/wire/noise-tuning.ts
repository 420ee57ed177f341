/**
 * Lowers the fixed cost of each message in the Noise encrypter, which exceeds the cost of
 * encrypting a small message.
 *
 * - Its frame decoder detects the end of the received data by throwing a `RangeError`.
 * - It creates a `node:crypto` cipher object per message, or copies the message to WebAssembly.
 *   libsodium needs a single call.
 *
 * The handshake, the cipher and the bytes on the wire stay the same.
 * @module
 */
import type { ConnectionEncrypter } from '@libp2p/interface';
import { assert } from '../../base/errors.ts';
import { nativeSodium } from '../../base/native-sodium.ts';

/** A `Uint8Array`, or a list of them that `subarray` joins. */
interface Bytes {
  readonly byteLength: number;
  subarray(): Uint8Array;
}
type Cipher = (
  data: Bytes,
  nonce: Uint8Array,
  associated: Uint8Array,
  key: Uint8Array,
  into?: Uint8Array,
) => Bytes;

/** Private fields of the encrypter and its streams. package.json fixes the exact version. */
interface Internals {
  readonly crypto?: Record<'encrypt' | 'decrypt', Cipher>;
  readonly decoder?: { lengthDecoder(data: Bytes): number };
}

/** OpenSSL is faster than libsodium for longer messages. */
const SODIUM_BYTES = 16_384;
const TAG_BYTES = 16;
const PREFIX_BYTES = 2;

type Factory<C> = (components: C) => ConnectionEncrypter;

/** Wraps the factory of the Noise encrypter. Its functions throw INTERNAL if the package changed. */
export function withNoiseTuning<C>(factory: Factory<C>): Factory<C> {
  return (components) => {
    const encrypter = factory(components);
    encryptWithSodium(encrypter as Internals);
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

/** ChaCha20-Poly1305 (RFC 8439). Without the addon, the package's own ciphers stay in use. */
function encryptWithSodium({ crypto }: Internals): void {
  assert(typeof crypto?.encrypt === 'function', 'the Noise encrypter must have a cipher');
  const { addon } = nativeSodium();
  if (addon === undefined) return;
  const { encrypt, decrypt } = crypto;
  crypto.encrypt = (data, nonce, associated, key) => {
    if (data.byteLength > SODIUM_BYTES) return encrypt(data, nonce, associated, key);
    const [input, output] = [data.subarray(), Buffer.allocUnsafe(data.byteLength + TAG_BYTES)];
    addon.crypto_aead_chacha20poly1305_ietf_encrypt(output, input, associated, null, nonce, key);
    return output;
  };
  crypto.decrypt = (data, nonce, associated, key, into) => {
    if (data.byteLength > SODIUM_BYTES) return decrypt(data, nonce, associated, key, into);
    const [input, output] = [data.subarray(), into ?? Buffer.alloc(data.byteLength - TAG_BYTES)];
    addon.crypto_aead_chacha20poly1305_ietf_decrypt(output, null, input, associated, nonce, key);
    return output;
  };
}

/** Reports a length of 0 until the prefix is complete, so the decoder waits for more data. */
function waitForPrefix({ decoder }: Internals): void {
  assert(typeof decoder?.lengthDecoder === 'function', 'a Noise stream must have a frame decoder');
  const { lengthDecoder } = decoder;
  decoder.lengthDecoder = (data) => (data.byteLength < PREFIX_BYTES ? 0 : lengthDecoder(data));
}
