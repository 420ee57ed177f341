/**
 * Loads libsecp256k1 (WebAssembly) on first use. It takes 3 MB of memory, and many clusters have no
 * key on that curve. It is loaded with `require`, because its callers are synchronous.
 * @module
 */
import { createRequire } from 'node:module';
import type * as Library from 'tiny-secp256k1';
import { BzzzError, errorText } from '../../base/errors.ts';

let library: typeof Library | undefined;

/** @throws INTERNAL if the library cannot be loaded. The next call tries again. */
export function libsecp256k1(): typeof Library {
  try {
    library ??= createRequire(import.meta.url)('tiny-secp256k1') as typeof Library;
  } catch (cause) {
    // Node appends the stack of `require` calls to the message.
    const [reason] = errorText(cause).split('\n');
    // The module loader keeps only the text of some system errors.
    if (reason?.includes('too many open files')) {
      const message = 'cannot load libsecp256k1: too many open files';
      throw new BzzzError('INTERNAL', message, { hint: 'try again later', cause });
    }
    throw new BzzzError('INTERNAL', 'failed to load libsecp256k1 from the bzzz installation', {
      why: `an upgrade may have replaced or deleted its files: ${reason}`,
      hint: 'restart the daemon; if this persists, reinstall bzzz',
      cause,
    });
  }
  return library;
}
