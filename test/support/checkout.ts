/**
 * Copies the checkout for tests that build it. A build deletes `dist/` first, which would break the
 * daemons that other test files run from there.
 */
import { cpSync, readdirSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { projectRoot } from './cluster.ts';

const NOT_BUILD_INPUTS = /^(?:\.(?!npmrc$).*|bench|build|coverage|node_modules|test)$/;

/**
 * Copies the sources and the current `dist/`, and links to the installed packages.
 * @param root a folder that does not exist yet, or is empty.
 * @returns `root`.
 */
export function copyCheckout(root: string): string {
  for (const name of readdirSync(projectRoot)) {
    if (NOT_BUILD_INPUTS.test(name)) continue;
    cpSync(join(projectRoot, name), join(root, name), { recursive: true, verbatimSymlinks: true });
  }
  symlinkSync(join(projectRoot, 'node_modules'), join(root, 'node_modules'));
  return root;
}
