/**
 * Loads libsodium as a native addon on first use. Its Ed25519 operations take half the time of
 * OpenSSL's and of libsodium in WebAssembly, and it encrypts Noise messages faster. It is
 * loaded with `require`, because its callers are synchronous.
 *
 * The addon is prebuilt and does not run everywhere: on Linux x64 it needs glibc 2.33. Each caller
 * therefore has a slower alternative that gives the same results.
 * @module
 */
import { createRequire } from 'node:module';

/** The functions in use. Those that return nothing write to their first arguments, or throw. */
export interface NativeSodium {
  crypto_sign_seed_keypair(publicKey: Uint8Array, secretKey: Uint8Array, seed: Uint8Array): void;
  crypto_sign_detached(signature: Uint8Array, message: Uint8Array, secretKey: Uint8Array): void;
  crypto_sign_verify_detached(signature: Uint8Array, message: Uint8Array, key: Uint8Array): boolean;
  crypto_scalarmult_ed25519_base_noclamp(product: Uint8Array, scalar: Uint8Array): void;
  crypto_scalarmult_ed25519_noclamp(product: Uint8Array, scalar: Uint8Array, p: Uint8Array): void;
  crypto_core_ed25519_add(sum: Uint8Array, a: Uint8Array, b: Uint8Array): void;
  crypto_core_ed25519_is_valid_point(point: Uint8Array): boolean;
  crypto_aead_chacha20poly1305_ietf_encrypt(
    ciphertext: Uint8Array,
    plaintext: Uint8Array,
    associated: Uint8Array,
    unused: null,
    nonce: Uint8Array,
    key: Uint8Array,
  ): void;
  crypto_aead_chacha20poly1305_ietf_decrypt_detached(
    plaintext: Uint8Array,
    unused: null,
    ciphertext: Uint8Array,
    tag: Uint8Array,
    associated: Uint8Array,
    nonce: Uint8Array,
    key: Uint8Array,
  ): void;
}

/** The addon, or the reason why it cannot be loaded. */
type Loaded = { readonly addon?: NativeSodium; readonly error?: unknown };

let loaded: Loaded | undefined;

export function nativeSodium(): Loaded {
  try {
    loaded ??= { addon: createRequire(import.meta.url)('sodium-native') as NativeSodium };
  } catch (error) {
    loaded = { error };
  }
  return loaded;
}
