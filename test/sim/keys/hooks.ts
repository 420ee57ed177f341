/**
 * A module loader hook that speeds up the key simulator. Import it before the code under test. It
 * memoizes pure functions that the six hosts call repeatedly with the same arguments, and that
 * would otherwise dominate the run time. Errors are not cached, and every caller gets its own copy
 * of the result.
 */
import { registerHooks } from 'node:module';
import type { KeyConfig } from '../../../src/mpc/types.ts';

const CACHED_RESULTS = 8_192;

const text = (bytes: Uint8Array): string =>
  Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString('latin1');

function memoizer<Args extends unknown[], Result>(
  keyOf: (...args: Args) => string,
  copy: (result: Result) => Result,
) {
  return (real: (...args: Args) => Result) => {
    const results = new Map<string, Result>();
    return (...args: Args): Result => {
      const key = keyOf(...args);
      let result = results.get(key);
      if (result === undefined) {
        result = real(...args);
        if (results.size === CACHED_RESULTS) results.clear();
        results.set(key, result);
      }
      return copy(result);
    };
  };
}

const copyBytes = (bytes: Uint8Array): Uint8Array => bytes.slice();

/** For functions whose other arguments are the same in every call. */
const byBytes = memoizer(text, (result: object) => ({ ...result }));

/** The wrappers, by module and function name. */
export const WRAPPERS = {
  'certificate/link.ts': { openLink: byBytes },
  'certificate/consents.ts': { decodeChange: byBytes, openConsent: byBytes },
  'keys/sharefile.ts': {
    decodeRecord: byBytes,
    // The header names the host, and so its encryption key.
    openShare: memoizer(
      (_kek: unknown, header: object, record: Uint8Array) => JSON.stringify(header) + text(record),
      copyBytes,
    ),
  },
  'key-config.ts': {
    keyConfigHash: memoizer(
      (
        number: number,
        { threshold, parties, requesters, policy, limits, allow, guard, ca }: KeyConfig,
      ) =>
        JSON.stringify([number, threshold, parties, requesters, policy, limits, allow, guard, ca]),
      copyBytes,
    ),
  },
};

registerHooks({
  load(url, context, next) {
    const loaded = next(url, context);
    const found = Object.entries(WRAPPERS).find(([path]) => url.endsWith(`/src/mpc/${path}`));
    if (found === undefined || loaded.source == null) return loaded;
    const [path, wrappers] = found;
    const { source: bytes } = loaded;
    let source = typeof bytes === 'string' ? bytes : new TextDecoder().decode(bytes);
    source += `\nimport { WRAPPERS } from '${import.meta.url}';`;
    for (const name of Object.keys(wrappers)) {
      source = source.replace(`export const ${name} =`, `export let ${name} =`);
      source += `\n${name} = WRAPPERS['${path}'].${name}(${name});`;
    }
    return { ...loaded, source };
  },
});
