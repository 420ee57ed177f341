/**
 * Type-checks the client package against Node 20.11, the oldest runtime that it supports. The
 * library may use only the API of that version, and the commands also their polyfills.
 *
 * The compiler follows imports into the daemon's code, which may use newer APIs. Only the errors
 * in bundled files count.
 * @module
 */
import { spawnSync } from 'node:child_process';
import { resolve } from 'node:path';
import { clientBundle, clientOutput, sourcesOf } from './client-bundle.mjs';
import { bundleClientProgram } from './package/client-program.ts';
import { root } from './root.ts';

/** Returns the errors in `sources`, and all errors outside the daemon's source folders. */
function errorsOf(project: string, sources: readonly string[]): readonly string[] {
  const compiler = resolve(root, 'node_modules/typescript/bin/tsc');
  const args = [compiler, '-p', `packaging/client/${project}`, '--pretty', 'false'];
  const ran = spawnSync(process.execPath, args, {
    cwd: root,
    encoding: 'utf8',
    maxBuffer: 2 ** 26,
  });
  if (ran.status === null || ran.stderr !== '') {
    throw new Error(`the compiler failed: ${ran.error ?? ran.signal ?? ran.stderr}`);
  }
  const bundled = new Set(sources);
  // The further lines of an error are indented.
  return (ran.stdout.match(/^\S.*\n(?: .*\n)*/gm) ?? []).filter((error) => {
    const file = /^(?:src|bootstrap)\/[^(]+/.exec(error)?.[0];
    return file === undefined || bundled.has(resolve(root, file));
  });
}

async function librarySources(): Promise<readonly string[]> {
  await using bundle = await clientBundle('node');
  return sourcesOf([await bundle.generate(clientOutput('node'))]);
}

const errors = new Set([
  ...errorsOf('tsconfig.library.json', await librarySources()),
  ...errorsOf('tsconfig.json', (await bundleClientProgram()).sources),
]);
if (errors.size > 0) {
  process.stderr.write(
    `${[...errors].join('')}\nThe client package must run on Node 20.11. ` +
      'See "The client package" in scripts/release/README.md.\n',
  );
  process.exitCode = 1;
}
