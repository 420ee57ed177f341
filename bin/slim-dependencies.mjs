/**
 * A bundler plugin that replaces parts of libp2p with equivalents that need less memory. Each patch
 * fails the build if its package has changed so that it no longer applies.
 */

/** `localeCompare` loads ICU's collation tables, 3 MB. These callers only need some fixed order. */
function sortByCodeUnits(code) {
  const patched = code.replaceAll(/([\w.]+(?:\(\))?)\.localeCompare\(/g, 'byCodeUnits($1, ');
  if (patched === code) return code;
  return `${patched}\nfunction byCodeUnits(a, b) { return a < b ? -1 : a > b ? 1 : 0; }\n`;
}

/** V8 keeps an array literal three times: as text, as a template and as the array. */
function packNumbers(code) {
  return code.replace(/^export default (\[[\d,\s]+\]);/m, (_, list) => {
    const bytes = Buffer.from(Uint32Array.from(JSON.parse(list)).buffer).toString('base64');
    // The bundle runs on the byte order that it was built on: x64 and arm64 are little-endian.
    return `export default new Uint32Array(new Uint8Array(Buffer.from('${bytes}', 'base64')).buffer);`;
  });
}

/** Noise hashes with `node:crypto`, but also instantiates a WebAssembly SHA-256 that it never calls. */
const hashWithNode = (code) =>
  code.replace(
    "import { digest } from '@chainsafe/as-sha256';",
    "const digest = (data) => crypto.hash('sha256', data, 'buffer');",
  );

/** The patch for each file in node_modules. */
const PATCHES = {
  '@chainsafe/libp2p-noise/dist/src/crypto/index.js': hashWithNode,
  '@libp2p/kad-dht/dist/src/routing-table/generated-prefix-list.js': packNumbers,
  '@libp2p/peer-record/dist/src/peer-record/utils.js': sortByCodeUnits,
  '@libp2p/peer-store/dist/src/utils/dedupe-addresses.js': sortByCodeUnits,
  '@libp2p/peer-store/dist/src/utils/to-peer-pb.js': sortByCodeUnits,
};

export function slimDependencies() {
  const pending = new Set(Object.keys(PATCHES));
  return {
    name: 'slim-dependencies',
    transform: {
      filter: { id: /node_modules\/@(chainsafe|libp2p)\// },
      handler(code, id) {
        const file = id.split('/node_modules/').at(-1);
        const patched = PATCHES[file]?.(code) ?? code;
        if (patched === code) return null;
        pending.delete(file);
        return patched;
      },
    },
    buildEnd(error) {
      if (error !== undefined || pending.size === 0) return;
      throw new Error(`bin/slim-dependencies.mjs no longer applies to ${[...pending].join(', ')}`);
    },
  };
}
