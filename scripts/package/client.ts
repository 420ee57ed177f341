/**
 * Builds the npm package `bzzz-client`: `npm run pack:client -- [--out DIR]`. It prints the path of
 * the tarball, which is in build/ by default.
 *
 * The package has the client library and the whole command line, bundled without any
 * dependencies. The libraries of the wallet adapters are optional peer dependencies.
 * @module
 */
import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, posix, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { CLIENT_PACKAGE } from '../../src/system/version.ts';
import {
  SUBPATHS,
  sourcesOf,
  writeBundledList,
  writeLibrary,
  writeLibraryTypes,
  writePage,
} from '../client-bundle.mjs';
import { bundleClientProgram } from './client-program.ts';
import { bundledPackages, licenceText } from './packages.ts';
import { Stage } from './stage.ts';

const root = resolve(import.meta.dirname, '../..');
const manifest = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));

/** tiny-secp256k1 reads this file from the folder of its own code. */
const SECP256K1 = join(root, 'node_modules/tiny-secp256k1/lib');

/**
 * Adds the command line and the age plugin.
 * @returns the source files whose code is included.
 */
async function addProgram(stage: Stage): Promise<readonly string[]> {
  const { files, sources, leftOut } = await bundleClientProgram();
  for (const [name, code] of files) stage.write(`dist/${name}`, code);
  for (const name of leftOut) process.stderr.write(`left out ${name}\n`);
  if (sources.some((id) => id.startsWith(SECP256K1))) {
    stage.copy(join(SECP256K1, 'secp256k1.wasm'), 'dist/secp256k1.wasm');
  }
  // The other executables are shell scripts that run the `bzzz` next to them.
  for (const file of Object.values<string>(manifest.bin)) stage.copy(join(root, file), file);
  stage.write('bin/bzzz', readFileSync(join(root, 'packaging/client/launcher.mjs')), 0o755);
  return sources;
}

/**
 * Bundles the library and the web UI.
 * @returns the source files whose code is included.
 */
async function addLibrary(stage: Stage): Promise<readonly string[]> {
  const page = await writePage(join(stage.dir, 'dist/page'));
  return sourcesOf([page, ...(await writeLibrary(join(stage.dir, 'dist/client')))]);
}

/** Adds the library's type declarations, and only those that they import. */
function addTypes(stage: Stage, scratch: string): void {
  const entries = writeLibraryTypes(join(scratch, 'dist/client'));
  const files = new Set([...entries, 'types/package.json'].map((name) => `dist/client/${name}`));
  for (const file of files) {
    const text = readFileSync(join(scratch, file), 'utf8');
    stage.write(file, text);
    for (const [, path] of text.matchAll(/(?:from |import\()['"](\.[^'"]+)\.[jt]s['"]/g)) {
      files.add(posix.join(posix.dirname(file), `${path}.d.ts`));
    }
  }
}

/** Returns the licenses of the bundled npm packages. */
function thirdPartyLicenses(stage: Stage): string {
  return bundledPackages(stage.dir)
    .map((one) => `${one.name} ${one.version} (${one.license})\n\n${licenceText(one)}\n`)
    .join(`\n${'-'.repeat(72)}\n`);
}

function addManifest(stage: Stage): void {
  const { version, type, license, bin, exports, peerDependencies, peerDependenciesMeta } = manifest;
  const subpaths = SUBPATHS.map((name) => [name, exports[`./client/${name}`]] as const);
  const own = {
    name: CLIENT_PACKAGE,
    version,
    description:
      'The command line and JavaScript library for bzzz, a libp2p daemon for threshold signing and decryption without a coordinator.',
    type,
    license,
    bin,
    exports: {
      '.': exports['./client'],
      ...Object.fromEntries(subpaths.map(([name, files]) => [`./${name}`, files])),
      './openapi.json': exports['./openapi.json'],
      './package.json': './package.json',
    },
    peerDependencies,
    peerDependenciesMeta,
    engines: manifest.engines,
  };
  stage.write('package.json', `${JSON.stringify(own, undefined, 2)}\n`);
  stage.copy(join(root, 'packaging/client/README.md'), 'README.md');
  stage.copy(join(root, 'packaging/bzzz-agent.service'), 'bzzz-agent.service');
  for (const suffix of ['', '.service', '.timer']) {
    const file = `packaging/bzzz-ssh-revoked${suffix}`;
    stage.copy(join(root, file), file);
  }
  for (const name of ['LICENSE-APACHE', 'LICENSE-MIT']) stage.copy(join(root, name), name);
}

const { values } = parseArgs({
  options: { out: { type: 'string', default: join(root, 'build') } },
});
const out = resolve(values.out);
const scratch = mkdtempSync(join(tmpdir(), 'bzzz-client-'));
try {
  const stage = new Stage(join(scratch, 'package'));
  const sources = [...(await addProgram(stage)), ...(await addLibrary(stage))];
  addTypes(stage, scratch);
  const openApi = join(stage.dir, manifest.exports['./openapi.json']);
  execFileSync(process.execPath, [join(root, 'scripts/package/openapi.ts'), openApi]);
  addManifest(stage);
  writeBundledList(join(stage.dir, 'dist'), sources);
  stage.write('THIRD-PARTY-LICENSES', thirdPartyLicenses(stage));
  stage.normalize();
  mkdirSync(out, { recursive: true });
  const args = ['pack', '--json', `--pack-destination=${out}`, stage.dir];
  const [packed] = JSON.parse(execFileSync('npm', args, { cwd: scratch, encoding: 'utf8' }));
  process.stderr.write(`installed size: ${(packed.unpackedSize / 1e6).toFixed(2)} MB\n`);
  process.stdout.write(`${join(out, packed.filename)}\n`);
} finally {
  rmSync(scratch, { recursive: true, force: true });
}
