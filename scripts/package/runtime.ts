/**
 * Gets the pinned Node runtime for an architecture, from this checkout or else from npm.
 * @module
 */
import { execFileSync } from 'node:child_process';
import { existsSync, mkdtempSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

/** Whether an npm package contains the Node runtime. */
export const isRuntime = (name: string): boolean => name.startsWith('node-linux-');

/**
 * @param cpu the npm CPU name.
 * @param scratch a folder for downloads.
 * @returns the folder of the npm package, which contains `bin/node` and `LICENSE`.
 */
export function runtimeFor(cpu: string, root: string, scratch: string): string {
  const name = `node-linux-${cpu}`;
  const installed = join(root, 'node_modules', name);
  if (existsSync(join(installed, 'bin/node'))) return installed;
  const { packages } = JSON.parse(readFileSync(join(root, 'package-lock.json'), 'utf8'));
  const { version, integrity } = packages[`node_modules/${name}`];
  const dir = mkdtempSync(join(scratch, 'runtime-'));
  const args = ['pack', `${name}@${version}`, '--json', `--pack-destination=${dir}`];
  const [packed] = JSON.parse(execFileSync('npm', args, { cwd: dir, encoding: 'utf8' }));
  if (packed.integrity !== integrity) {
    throw new Error(
      `${name}@${version} does not match package-lock.json: its hash is ${packed.integrity}`,
    );
  }
  const files = ['package/bin/node', 'package/LICENSE', 'package/package.json'];
  execFileSync('tar', ['-xzf', join(dir, packed.filename), '-C', dir, ...files]);
  return join(dir, 'package');
}
