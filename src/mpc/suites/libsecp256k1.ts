/**
 * Loads libsecp256k1 (WebAssembly) on first use. It takes 3 MB of memory, and many clusters have no
 * key on that curve. It is loaded with `require`, because its callers are synchronous.
 * @module
 */
import { createRequire } from 'node:module';
import type * as Library from 'tiny-secp256k1';

let library: typeof Library | undefined;

export function libsecp256k1(): typeof Library {
  library ??= createRequire(import.meta.url)('tiny-secp256k1') as typeof Library;
  return library;
}
