/**
 * Copies the program, so that restarted daemons run the same build even if the checkout changes.
 */
import { cpSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import bundle from '../../test/support/bundle.ts';
import { bzzzPath, projectRoot } from '../../test/support/cluster.ts';

/** @returns the path of the copied `bzzz`. */
export function copyProgram(to: string): string {
  bundle();
  for (const part of ['bin', 'dist', 'package.json']) {
    cpSync(join(projectRoot, part), join(to, part), { recursive: true });
  }
  symlinkSync(join(projectRoot, 'node_modules'), join(to, 'node_modules'));
  return join(to, bzzzPath.slice(projectRoot.length));
}
