/**
 * The value of Noise's `crypto` option: the package's own primitives, except that libsodium does
 * ChaCha20-Poly1305 (RFC 8439), in place and with a single call. The package creates a `node:crypto`
 * cipher object and several buffers per message, and collecting them costs more than the cipher.
 * @module
 */
import type { ICryptoInterface } from '@libp2p/noise';
import { defaultCrypto } from '@libp2p/noise/crypto';
import { nativeSodium } from '../../base/native-sodium.ts';
import { noteDeadBuffer } from '../../system/dead-buffers.ts';
import { ciphertextBuffer } from './write-coalescing.ts';

const TAG_BYTES = 16;

type Message = Parameters<ICryptoInterface['chaCha20Poly1305Encrypt']>[0];

/** Fills `target` with the first bytes of a message, which may be in several buffers. */
function gather(message: Message, target: Uint8Array): Uint8Array {
  let at = 0;
  for (const part of message instanceof Uint8Array ? [message] : message) {
    const taken = part.subarray(0, target.length - at);
    target.set(taken, at);
    at += taken.length;
  }
  return target;
}

/** Returns the package's primitives unchanged if the libsodium addon does not load. */
export function noiseCrypto(): ICryptoInterface {
  const { addon } = nativeSodium();
  if (addon === undefined) return defaultCrypto;
  return {
    ...defaultCrypto,
    chaCha20Poly1305Encrypt(data, nonce, associated, key) {
      const output = ciphertextBuffer(data.byteLength + TAG_BYTES);
      const input = gather(data, output.subarray(0, data.byteLength));
      addon.crypto_aead_chacha20poly1305_ietf_encrypt(output, input, associated, null, nonce, key);
      return output;
    },
    chaCha20Poly1305Decrypt(data, nonce, associated, key, into) {
      noteDeadBuffer(data.byteLength);
      const length = data.byteLength - TAG_BYTES;
      const text = gather(data, into ?? Buffer.alloc(length));
      const tag = data.subarray(length);
      addon.crypto_aead_chacha20poly1305_ietf_decrypt_detached(
        text,
        null,
        text,
        tag,
        associated,
        nonce,
        key,
      );
      return text;
    },
  };
}
