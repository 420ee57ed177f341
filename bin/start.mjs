/**
 * Enables the compile cache and starts the program. This file is JavaScript because it is loaded
 * before the cache is on, and stripping types would cost more than the rest of a short command.
 *
 * The cache holds executable code, so other users must not be able to write to it. That rules out
 * the default in /tmp. It is stored next to the installed code, or else in the home directory. /usr
 * belongs to the package manager, so even root does not write there.
 */

// An `import` would evaluate every export of the module, and some of them load a lot of code.
const { lstatSync, mkdirSync } = process.getBuiltinModule('node:fs');
const { constants, enableCompileCache, registerHooks } = process.getBuiltinModule('node:module');
const { fileURLToPath } = process.getBuiltinModule('node:url');

const root = new URL('..', import.meta.url);

/**
 * Creates `dir` if needed, and checks that this user owns it and that nobody else can write to it.
 */
function isOurs(dir) {
  try {
    mkdirSync(dir, { recursive: true, mode: 0o700 });
    const info = lstatSync(dir);
    return info.isDirectory() && info.uid === process.getuid() && (info.mode & 0o022) === 0;
  } catch {
    // Try the next location. Without a cache the program only starts more slowly.
    return false;
  }
}

const { HOME, XDG_CACHE_HOME } = process.env;
const beside = fileURLToPath(new URL('node_modules/.cache/bzzz', root));
const places = beside.startsWith('/usr/') ? [] : [beside];
if (XDG_CACHE_HOME?.startsWith('/')) places.push(`${XDG_CACHE_HOME}/bzzz`);
else if (HOME?.startsWith('/')) places.push(`${HOME}/.cache/bzzz`);

for (const place of places) {
  if (!isOurs(place)) continue;
  const { status } = enableCompileCache(place);
  if (status !== constants.compileCacheStatus.FAILED) break;
}

// Node searches the file system for the real path and the package.json of every import. The bundle's
// chunks import each other many times, and all are ES modules in the importer's own folder.
const dist = new URL('dist/', root).href;
registerHooks({
  resolve: (specifier, context, next) =>
    specifier.startsWith('./') && context.parentURL?.startsWith(dist)
      ? { url: new URL(specifier, context.parentURL).href, format: 'module', shortCircuit: true }
      : next(specifier, context),
});

// bin/bzzz passes the entry point: the bundle or the sources.
const [entry] = process.argv.splice(2, 1);
await import(new URL(entry, root).href);
