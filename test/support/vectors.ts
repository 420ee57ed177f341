/** Locates the public test vectors, which are not part of the repository (test/README.md). */
import { existsSync } from 'node:fs';
import { resolve } from 'node:path';

export const VECTORS =
  process.env.TEST_VECTORS ?? resolve(import.meta.dirname, '../../../shared/vectors');

export const hasVectors = (folder = ''): boolean => existsSync(resolve(VECTORS, folder));

/** Whether the vectors, or one folder of them, are missing. If so, prints why tests are skipped. */
export function lacksVectors(folder = ''): boolean {
  const isMissing = !hasVectors(folder);
  if (isMissing) console.warn(`skipped: there are no test vectors in ${resolve(VECTORS, folder)}`);
  return isMissing;
}
