/**
 * Builds all packages of a release into one new folder, with an SBOM for each and SHA256SUMS:
 * `npm run release -- [--out DIR] [--maintainer 'NAME <ADDRESS>'] [--uncompressed] [amd64 | arm64]`.
 * By default it builds both architectures into build/release-VERSION. It prints the folder's path.
 *
 * It first asks npm's registry for updates, and refuses an outdated Node.js or runtime package.
 * `--allow-outdated REASON` overrides that, and records the reason in the file OUTDATED.txt.
 * @module
 */
import { spawnSync } from 'node:child_process';
import { hash } from 'node:crypto';
import {
  chmodSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { programVersion } from '../../src/system/version.ts';
import { progress, runMain } from '../program.ts';
import { root } from '../root.ts';
import { sbomOf } from './sbom.ts';
import { bulletList, checkUpdates } from './updates.ts';

/**
 * @param reason the maintainer's reason to release despite a failed check.
 * @returns the record of that override, if it was needed.
 */
function requireCurrentPackages(reason: string | undefined): string | undefined {
  if (reason?.trim() === '') throw new Error('--allow-outdated needs a reason');
  progress('checking for updates of Node.js and the runtime packages');
  const { blocking } = checkUpdates(root);
  if (blocking.length === 0) return undefined;
  const list = `outdated or unchecked dependencies:\n\n${bulletList(blocking)}\n`;
  if (reason === undefined) {
    throw new Error(
      `refusing to release with ${list}Resolve this as scripts/release/README.md describes, ` +
        'or use --allow-outdated REASON.',
    );
  }
  const record = `This release was built with ${list}Reason: ${reason.trim()}\n`;
  progress(record);
  return record;
}

function build(name: string, program: string, args: readonly string[]): void {
  progress(`building ${name}`);
  const { status, signal, error } = spawnSync(program, args, {
    cwd: root,
    stdio: ['ignore', 2, 2],
  });
  if (status !== 0) {
    throw new Error(
      `failed to build ${name}: ${error?.message ?? signal ?? `exit code ${status}`}`,
    );
  }
}

function buildRelease(dir: string, debianOptions: readonly string[]): void {
  const out = `--out=${dir}`;
  build('the Debian packages', process.execPath, ['scripts/package/deb.ts', out, ...debianOptions]);
  // The `prepare` script adds the type declarations, so it must run whatever npm's settings are.
  build('the npm package', 'npm', [
    'pack',
    '--ignore-scripts=false',
    '--loglevel=warn',
    `--pack-destination=${dir}`,
  ]);
  build('the client package', process.execPath, ['scripts/package/client.ts', out]);
  progress('writing the SBOMs');
  for (const name of readdirSync(dir)) {
    const sbom = JSON.stringify(sbomOf(join(dir, name)), undefined, 2);
    writeFileSync(join(dir, `${name}.cdx.json`), `${sbom}\n`);
  }
}

function writeChecksums(dir: string): void {
  const sums = readdirSync(dir)
    .sort()
    .map((name) => `${hash('sha256', readFileSync(join(dir, name)))}  ${name}\n`);
  writeFileSync(join(dir, 'SHA256SUMS'), sums.join(''));
}

await runMain(import.meta, () => {
  const { values, positionals: architectures } = parseArgs({
    allowPositionals: true,
    options: {
      out: { type: 'string', default: join(root, `build/release-${programVersion()}`) },
      maintainer: { type: 'string' },
      uncompressed: { type: 'boolean' },
      'allow-outdated': { type: 'string' },
    },
  });
  const out = resolve(values.out);
  if (existsSync(out)) throw new Error(`${out} already exists; delete it, or use --out DIR`);
  const override = requireCurrentPackages(values['allow-outdated']);
  // Ctrl-C also reaches the running builder, whose failure then leads to the cleanup below.
  process.on('SIGINT', () => {});
  mkdirSync(dirname(out), { recursive: true });
  // The folder gets its name only when it is complete.
  const partial = mkdtempSync(join(dirname(out), '.partial-'));
  try {
    buildRelease(partial, [
      ...(architectures.length > 0 ? architectures : ['--all']),
      ...(values.maintainer === undefined ? [] : [`--maintainer=${values.maintainer}`]),
      ...(values.uncompressed ? ['--uncompressed'] : []),
    ]);
    if (override !== undefined) writeFileSync(join(partial, 'OUTDATED.txt'), override);
    writeChecksums(partial);
    chmodSync(partial, 0o755);
    renameSync(partial, out);
  } finally {
    rmSync(partial, { recursive: true, force: true });
  }
  process.stdout.write(`${out}\n`);
});
