/** The runtimes, bundlers and test runners of `.ci/runtimes`, which `.ci/run` installs. */
import { existsSync } from 'node:fs';
import { join, resolve } from 'node:path';

export const TOOLS = resolve(import.meta.dirname, '../../.ci/runtimes/node_modules');

/** Node 20 is 20.11.0, the oldest version that the client package supports. */
export const NODES = {
  20: join(TOOLS, `node20-${process.arch}/bin/node`),
  22: join(TOOLS, `node22-${process.arch}/bin/node`),
  24: process.execPath,
};
export type NodeVersion = keyof typeof NODES;

/** Whether they are missing. If so, prints why the tests that need them are skipped. */
export function lacksRuntimes(): boolean {
  const isMissing = !existsSync(NODES[20]);
  if (isMissing) console.warn('skipped: needs Linux, and `npm ci --prefix .ci/runtimes`');
  return isMissing;
}
