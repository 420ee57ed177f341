/** Locates the public test vectors, which are not part of the repository (test/README.md). */
import { existsSync } from 'node:fs';
import { resolve } from 'node:path';

export const VECTORS =
  process.env.TEST_VECTORS ?? resolve(import.meta.dirname, '../../../shared/vectors');

export const hasVectors = existsSync(VECTORS);

/** Whether the vectors are missing. If so, prints why the tests that need them are skipped. */
export function lacksVectors(): boolean {
  if (!hasVectors) console.warn(`skipped: there are no test vectors in ${VECTORS}`);
  return !hasVectors;
}
