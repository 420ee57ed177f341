/**
 * Bundles the command line and the age plugin of the client package. There is no list of commands.
 * Commands load the daemon's code with `import()`, and each such chunk is replaced by one that
 * throws an error.
 * @module
 */
import { join, relative } from 'node:path';
import { type OutputChunk, type Plugin, rolldown } from 'rolldown';
import { programOutput, withoutNativeSodium } from '../client-bundle.mjs';
import { root } from '../root.ts';

/** The sources that run a daemon, or open, create or examine its data directory. */
const DAEMON_SOURCES = [
  'src/daemon/daemon.ts',
  'src/storage/store.ts',
  'src/storage/setup.ts',
  'src/cli/local-cluster/cluster.ts',
  'src/cli/doctor/examine.ts',
  // `bzzz help prometheus` would add the code that reads the daemon's metrics.
  'src/status/metric-catalog.ts',
  // Offline use of backups needs the daemon's protocols.
  'src/cli/offline/share-set.ts',
].map((name) => join(root, name));
const STUB = 'needs-daemon';
const AGE_PLUGIN = 'age-plugin/main';

/** Returns a plugin that bundles `code` in place of the source file at `path`. */
const replaceModule = (path: string, code: string): Plugin => ({
  name: `replace ${path}`,
  load: (id) => (id === join(root, path) ? code : null),
});

interface ClientProgram {
  /** The code of each file, by its path below `dist`. */
  readonly files: ReadonlyMap<string, string>;
  /** The source files whose code is included. */
  readonly sources: readonly string[];
  /** The main source files of the chunks that need the daemon. */
  readonly leftOut: readonly string[];
}

export async function bundleClientProgram(): Promise<ClientProgram> {
  const entry = join(root, 'src/cli/main.ts');
  const bundle = await rolldown({
    input: {
      main: entry,
      [AGE_PLUGIN]: join(root, 'src/cli/age-plugin.ts'),
      [STUB]: join(root, `src/cli/${STUB}.ts`),
    },
    platform: 'node',
    plugins: [
      // The sources load libsecp256k1 from node_modules, but this package has no dependencies.
      replaceModule(
        'src/threshold/groups/libsecp256k1.ts',
        "import * as library from 'tiny-secp256k1'; export const libsecp256k1 = () => library;",
      ),
      withoutNativeSodium,
    ],
    external: ['level'],
  });
  // Names are kept, so that stack traces stay readable.
  const minify = { mangle: false, compress: { keepNames: { function: true, class: true } } };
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

  const files = new Map<string, string>();
  const leftOut: string[] = [];
  const sources: string[] = [];
  const reachable = new Set(chunksOf(['main', AGE_PLUGIN, STUB].map((name) => `${name}.js`)));
  for (const chunk of reachable) {
    if (!needsDaemon(chunk)) {
      files.set(chunk.fileName, chunk.code);
      sources.push(...chunk.moduleIds);
      for (const next of chunksOf([...chunk.imports, ...chunk.dynamicImports])) reachable.add(next);
    } else if (chunk.isEntry) {
      throw new Error("a command imports the daemon's code statically; load it with import()");
    } else {
      files.set(chunk.fileName, `import './${STUB}.js';\n`);
      leftOut.push(relative(root, chunk.facadeModuleId ?? chunk.name));
    }
  }
  return { files, sources, leftOut };
}
