/**
 * Rebuilds `dist/` from the current sources. Daemons start several times faster from the bundle.
 */
import { execFileSync } from 'node:child_process';
import { join, resolve } from 'node:path';

let built = false;

export default function bundle(): void {
  if (built) return;
  const root = resolve(import.meta.dirname, '../..');
  execFileSync(process.execPath, [join(root, 'scripts/build.mjs')], { stdio: 'inherit' });
  built = true;
}
