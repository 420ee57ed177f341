/**
 * Environment for child processes that run TypeScript sources. Stripping types takes most of their
 * start-up time, and Node's compile cache keeps the result. Entries are validated against the source
 * text, so an edited or mutated file is compiled again.
 *
 * Node writes the cache on exit. A child that will be killed must call `flushCompileCache()` first.
 */
import { resolve } from 'node:path';

export const COMPILE_CACHE = {
  NODE_COMPILE_CACHE: resolve(import.meta.dirname, '../../node_modules/.cache/tests'),
} as const;
