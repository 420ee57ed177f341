/**
 * Bundles the connector, `bzzz/client`: for Node, and for browsers, where every kilobyte counts.
 */
import { fileURLToPath } from 'node:url';

const path = (name) => fileURLToPath(new URL(`../${name}`, import.meta.url));

const ENTRIES = { node: 'src/daemon/connector.ts', browser: 'src/client/browser/connect.ts' };

/** Browsers do without the texts of the error catalogue. */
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
  // The library runs on the Node of the program that imports it, not on the pinned one.
  const transform = platform === 'node' ? { target: 'node20' } : {};
  return rolldown({ input: { [platform]: path(ENTRIES[platform]) }, platform, plugins, transform });
}

/** How it is written. */
export const clientOutput = (platform) => ({
  format: 'esm',
  minify: platform === 'browser',
  entryFileNames: '[name].js',
  chunkFileNames: `${platform}-[name].js`,
});

/** The page that a host serves. */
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
