/**
 * Bundles the program into dist/: a daemon of 1,500 modules takes a second of a core to load from
 * their files, and a quarter of that from one. `npm ci` runs it; without it the sources run as they
 * are, and start more slowly.
 */
import { execFileSync } from 'node:child_process';
import { copyFileSync, existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { clientBundle, clientOutput, pageBundle, pageOutput } from './client-bundle.mjs';

const root = new URL('..', import.meta.url);
const path = (name) => fileURLToPath(new URL(name, root));
const isPacking = process.env.npm_command === 'pack' || process.env.npm_command === 'publish';

const rolldown = await import('rolldown').catch(() => undefined);
if (rolldown === undefined || !existsSync(path('src'))) {
  const advice = isPacking ? '; run `npm ci` first' : '';
  process.stderr.write(
    `bzzz: not bundled: there is no bundler, or there are no sources${advice}\n`,
  );
  // A package without the bundle would have no program.
  process.exit(isPacking ? 1 : 0);
}

/**
 * Takes from each built-in module only what is used. An import reads every export, and some of them
 * load much more: the standard streams, file streams, a WebSocket.
 */
const builtins = {
  name: 'builtins',
  renderChunk: (code) =>
    code.replace(
      /^import (?:(?:\* as )?([\w$]+),? )?(?:\{([^}]*)\} )?from "(node:[^"]+)";$/gm,
      (_, whole, parts, id) => {
        const module = `process.getBuiltinModule("${id}")`;
        const lines = [];
        // Commander has it for subcommands that are programs of their own; bzzz has none.
        if (whole === 'childProcess')
          lines.push(`const ${whole} = { get spawn() { return ${module}.spawn; } };`);
        else if (whole !== undefined) lines.push(`const ${whole} = ${module};`);
        if (parts !== undefined)
          lines.push(`const {${parts.replaceAll(' as ', ': ')}} = ${module};`);
        return lines.join(' ');
      },
    ),
};

/**
 * The modules that every command loads. They go into one file, because each further file costs a
 * short command as much as the code in it. The entry itself stays outside: it waits for the command,
 * and a command's own files wait for what they import.
 */
function modulesOf(entry, graph) {
  const modules = new Set(graph.getModuleInfo(entry).importedIds);
  for (const id of modules) {
    for (const next of graph.getModuleInfo(id)?.importedIds ?? []) modules.add(next);
  }
  return modules;
}
const entry = path('src/cli/main.ts');
let always;
function chunkOf(id, graph) {
  always ??= modulesOf(entry, graph);
  return always.has(id) ? 'always' : null;
}

const { unbundled } = JSON.parse(readFileSync(path('package.json'), 'utf8'));
rmSync(path('dist'), { recursive: true, force: true });
const bundle = await rolldown.rolldown({
  input: { main: entry },
  platform: 'node',
  plugins: [builtins],
  // A native addon finds its binary beside its own package; WebAssembly is read as it is. They are
  // direct dependencies, because some ways to install let a package import no others.
  external: unbundled,
});
await bundle.write({
  dir: path('dist'),
  format: 'esm',
  entryFileNames: '[name].js',
  chunkFileNames: '[name]-[hash].js',
  codeSplitting: {
    groups: [{ debugName: 'always', name: chunkOf }],
  },
});
await bundle.close();

/** The connector, for programs that import `bzzz/client`. */
for (const platform of ['node', 'browser']) {
  const client = await clientBundle(platform);
  await client.write({ dir: path('dist/client'), ...clientOutput(platform) });
  await client.close();
}
/** The page, with the connector in it. */
const page = await pageBundle();
await page.write({ dir: path('dist/page'), ...pageOutput });
await page.close();
for (const name of ['index.html', 'style.css']) {
  copyFileSync(path(`src/page/${name}`), path(`dist/page/${name}`));
}
// Their types take the compiler some seconds, and only other projects need them.
if (isPacking) {
  const compiler = path('node_modules/typescript/bin/tsc');
  execFileSync(process.execPath, [compiler, '-p', path('packaging/client-types.json')], {
    stdio: 'inherit',
  });
}
writeFileSync(path('dist/stamp'), '');
