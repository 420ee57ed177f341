/**
 * Bundles the client library, `bzzz/client`, for Node and for browsers. The browser bundle is
 * optimized for size.
 */
import { fileURLToPath } from 'node:url';

const path = (name) => fileURLToPath(new URL(`../${name}`, import.meta.url));

const ENTRIES = { node: 'src/daemon/connector.ts', browser: 'src/client/browser/connect.ts' };

/** A plugin that leaves the error catalogue's texts out of the browser bundle. */
const plainErrors = {
  name: 'plain-errors',
  resolveId: (source) =>
    source.endsWith('/base/errors.ts') || source === './errors.ts'
      ? path('src/client/browser/plain-errors.ts')
      : null,
};

/** @param platform `node` or `browser`. */
export async function clientBundle(platform) {
  const { rolldown } = await import('rolldown');
  const plugins = platform === 'browser' ? [plainErrors] : [];
  // The library runs on the importing program's Node version, which may be older than the pinned
  // one.
  const transform = platform === 'node' ? { target: 'node20' } : {};
  return rolldown({ input: { [platform]: path(ENTRIES[platform]) }, platform, plugins, transform });
}

/** Output options for the client bundle. */
export const clientOutput = (platform) => ({
  format: 'esm',
  minify: platform === 'browser',
  entryFileNames: '[name].js',
  chunkFileNames: `${platform}-[name].js`,
});

/** Bundles the web page that a host serves. */
export async function pageBundle() {
  const { rolldown } = await import('rolldown');
  return rolldown({
    input: { page: path('src/page/main.tsx') },
    platform: 'browser',
    plugins: [plainErrors],
  });
}

export const pageOutput = {
  format: 'esm',
  minify: true,
  entryFileNames: '[name].js',
  chunkFileNames: 'part-[name].js',
};
