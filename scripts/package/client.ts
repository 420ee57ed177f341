/**
 * Builds the npm package `bzzz-client`: `npm run pack:client -- [--out DIR]`. It prints the path of
 * the tarball, which is in build/ by default.
 *
 * The package has the client library and the whole command line, bundled for Node 20 without any
 * dependencies. There is no list of commands. Commands load the daemon's code with `import()`, and
 * each such chunk is replaced by one that throws an error.
 * @module
 */
import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, posix, relative, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { type OutputChunk, type Plugin, rolldown } from 'rolldown';
import { CLIENT_PACKAGE } from '../../src/system/version.ts';
import {
  clientBundle,
  clientOutput,
  programOutput,
  sourcesOf,
  writeBundledList,
  writePage,
} from '../client-bundle.mjs';
import { bundledPackages, licenceText } from './packages.ts';
import { Stage } from './stage.ts';

const root = resolve(import.meta.dirname, '../..');
const manifest = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));

/** The sources that run a daemon, or open, create or examine its data directory. */
const DAEMON_SOURCES = [
  'src/daemon/daemon.ts',
  'src/storage/store.ts',
  'src/storage/setup.ts',
  'src/cli/local-cluster/cluster.ts',
  'src/cli/doctor/examine.ts',
  // Offline use of backups needs the daemon's protocols, and the Argon2 of its Node runtime.
  'src/cli/offline/share-set.ts',
].map((name) => join(root, name));
const STUB = 'needs-daemon';
const AGE_PLUGIN = 'age-plugin/main';
/** tiny-secp256k1 reads this file from the folder of its own code. */
const SECP256K1 = join(root, 'node_modules/tiny-secp256k1/lib');

/** Returns a plugin that bundles `code` in place of the source file at `path`. */
const replaceModule = (path: string, code: string): Plugin => ({
  name: `replace ${path}`,
  load: (id) => (id === join(root, path) ? code : null),
});

/**
 * Bundles the command line and the age plugin.
 * @returns the source files whose code is included.
 */
async function addProgram(stage: Stage): Promise<readonly string[]> {
  const entry = join(root, 'src/cli/main.ts');
  const bundle = await rolldown({
    input: {
      main: entry,
      [AGE_PLUGIN]: join(root, 'src/cli/age-plugin.ts'),
      [STUB]: join(root, `src/cli/${STUB}.ts`),
    },
    platform: 'node',
    transform: { target: 'node20' },
    plugins: [
      // The sources load libsecp256k1 from node_modules, but this package has no dependencies.
      replaceModule(
        'src/threshold/groups/libsecp256k1.ts',
        "import * as library from 'tiny-secp256k1'; export const libsecp256k1 = () => library;",
      ),
      // This package has no native code.
      replaceModule('src/base/native-sodium.ts', 'export const nativeSodium = () => ({});'),
    ],
    external: ['level'],
  });
  // Names are kept, so that stack traces stay readable.
  const minify = { mangle: false, compress: false };
  const { output } = await bundle.generate({ ...programOutput(entry), minify });
  await bundle.close();
  const chunks = new Map(
    output.flatMap((one) => (one.type === 'chunk' ? [[one.fileName, one]] : [])),
  );
  const chunksOf = (names: readonly string[]): OutputChunk[] =>
    names.flatMap((name) => chunks.get(name) ?? []);
  const needsDaemon = (chunk: OutputChunk): boolean => {
    const loaded = new Set([chunk]);
    for (const { imports, moduleIds } of loaded) {
      if (imports.includes('level') || moduleIds.some((id) => DAEMON_SOURCES.includes(id))) {
        return true;
      }
      for (const next of chunksOf(imports)) loaded.add(next);
    }
    return false;
  };

  const sources: string[] = [];
  const reachable = new Set(chunksOf(['main.js', `${AGE_PLUGIN}.js`, `${STUB}.js`]));
  for (const chunk of reachable) {
    if (!needsDaemon(chunk)) {
      stage.write(`dist/${chunk.fileName}`, chunk.code);
      sources.push(...chunk.moduleIds);
      for (const next of chunksOf([...chunk.imports, ...chunk.dynamicImports])) reachable.add(next);
    } else if (chunk.isEntry) {
      throw new Error("a command imports the daemon's code statically; load it with import()");
    } else {
      stage.write(`dist/${chunk.fileName}`, `import './${STUB}.js';\n`);
      process.stderr.write(`left out ${relative(root, chunk.facadeModuleId ?? chunk.name)}\n`);
    }
  }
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
  const outputs = [await writePage(join(stage.dir, 'dist/page'))];
  for (const platform of ['node', 'browser'] as const) {
    const bundle = await clientBundle(platform);
    const dir = join(stage.dir, 'dist/client');
    outputs.push(await bundle.write({ dir, ...clientOutput(platform) }));
    await bundle.close();
  }
  return sourcesOf(outputs);
}

/** Adds the library's type declarations, and only those that they import. */
function addTypes(stage: Stage, scratch: string): void {
  const compiler = join(root, 'node_modules/typescript/bin/tsc');
  const project = join(root, 'packaging/client-types.json');
  const outDir = join(scratch, 'dist/client/types');
  execFileSync(process.execPath, [compiler, '-p', project, '--outDir', outDir], {
    stdio: ['ignore', 2, 2],
  });
  const files = new Set<string>([posix.normalize(manifest.exports['./client'].types)]);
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
  const { version, type, license, bin, exports } = manifest;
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
      './openapi.json': exports['./openapi.json'],
      './package.json': './package.json',
    },
    // For import.meta.dirname.
    engines: { node: '>=20.11' },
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
