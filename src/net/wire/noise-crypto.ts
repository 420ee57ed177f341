/**
 * The value of Noise's `crypto` option: the package's own primitives, except that libsodium does
 * ChaCha20-Poly1305 (RFC 8439) for short messages. It needs a single call, whereas the package
 * creates a `node:crypto` cipher object per message or copies the message to WebAssembly.
 * @module
 */
import type { ICryptoInterface } from '@chainsafe/libp2p-noise';
import { defaultCrypto } from '@chainsafe/libp2p-noise/crypto';
import { nativeSodium } from '../../base/native-sodium.ts';

/** OpenSSL is faster than libsodium for longer messages. */
const SODIUM_BYTES = 16_384;
const TAG_BYTES = 16;

/** Returns the package's primitives unchanged if the libsodium addon does not load. */
export function noiseCrypto(): ICryptoInterface {
  const { addon } = nativeSodium();
  if (addon === undefined) return defaultCrypto;
  return {
    ...defaultCrypto,
    chaCha20Poly1305Encrypt(data, nonce, associated, key) {
      if (data.byteLength > SODIUM_BYTES) {
        return defaultCrypto.chaCha20Poly1305Encrypt(data, nonce, associated, key);
      }
      const [input, output] = [data.subarray(), Buffer.allocUnsafe(data.byteLength + TAG_BYTES)];
      addon.crypto_aead_chacha20poly1305_ietf_encrypt(output, input, associated, null, nonce, key);
      return output;
    },
    chaCha20Poly1305Decrypt(data, nonce, associated, key, into) {
      if (data.byteLength > SODIUM_BYTES) {
        return defaultCrypto.chaCha20Poly1305Decrypt(data, nonce, associated, key, into);
      }
      const [input, output] = [data.subarray(), into ?? Buffer.alloc(data.byteLength - TAG_BYTES)];
      addon.crypto_aead_chacha20poly1305_ietf_decrypt(output, null, input, associated, nonce, key);
      return output;
    },
  };
}
