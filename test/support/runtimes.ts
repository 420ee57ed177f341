/** The bundlers, test runners and chain simulators of `.ci/runtimes`, which `.ci/run` installs. */
import { existsSync } from 'node:fs';
import { resolve } from 'node:path';

export const TOOLS = resolve(import.meta.dirname, '../../.ci/runtimes/node_modules');

/** Whether they are missing. If so, prints why the tests that need them are skipped. */
export function lacksRuntimes(): boolean {
  const isMissing = !existsSync(TOOLS);
  if (isMissing) console.warn('skipped: needs Linux, and `npm ci --prefix .ci/runtimes`');
  return isMissing;
}
