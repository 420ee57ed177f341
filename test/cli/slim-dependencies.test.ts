/** Tests that the parts of libp2p that the bundler replaces behave like the originals. */
import { createHash } from 'node:crypto';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { multiaddr } from '@multiformats/multiaddr';
import { rolldown } from 'rolldown';
import { afterAll, expect, it } from 'vitest';
import { slimDependencies } from '../../bin/slim-dependencies.mjs';

const inPackages = (file: string): string =>
  resolve(import.meta.dirname, '../../node_modules', file);
const PREFIXES = inPackages('@libp2p/kad-dht/dist/src/routing-table/generated-prefix-list.js');
const EXPORTS = {
  'default as prefixes': PREFIXES,
  asCrypto: inPackages('@chainsafe/libp2p-noise/dist/src/crypto/index.js'),
  arrayEquals: inPackages('@libp2p/peer-record/dist/src/peer-record/utils.js'),
  dedupeFilterAndSortAddresses: inPackages('@libp2p/peer-store/dist/src/utils/dedupe-addresses.js'),
  toPeerPB: inPackages('@libp2p/peer-store/dist/src/utils/to-peer-pb.js'),
};

const dir = mkdtempSync(join(tmpdir(), 'bzzz-slim-'));
afterAll(() => rmSync(dir, { recursive: true, force: true }));

/** Bundles the given exports. @returns the path of the bundle. */
async function bundle(exports: Record<string, string>): Promise<string> {
  const [input, file] = [join(dir, 'input.mjs'), join(dir, 'bundle.mjs')];
  const lines = Object.entries(exports).map(
    ([name, from]) => `export { ${name} } from ${JSON.stringify(from)};`,
  );
  writeFileSync(input, lines.join('\n'));
  const build = await rolldown({ input, platform: 'node', plugins: [slimDependencies()] });
  await build.write({ file }).finally(() => build.close());
  return file;
}

it('the replacements compute the same results', async () => {
  const slim = await import(await bundle(EXPORTS));
  expect(slim.prefixes).toBeInstanceOf(Uint32Array);
  expect([...slim.prefixes].join()).toBe((await import(PREFIXES)).default.join());
  const data = Buffer.from('data');
  expect(slim.asCrypto.hashSHA256(data)).toEqual(createHash('sha256').update(data).digest());
  const addresses = ['/dns4/attic/tcp/1', '/ip4/10.0.0.1/tcp/1', '/ip4/10.0.0.2/tcp/1'];
  const sorted: { multiaddr: Uint8Array }[] = await slim.dedupeFilterAndSortAddresses(
    { equals: () => false },
    () => true,
    addresses.toReversed().map((address) => ({ multiaddr: multiaddr(address) })),
  );
  expect(sorted.map((entry) => multiaddr(entry.multiaddr).toString())).toEqual(addresses);
});

it('the build fails if a replacement no longer applies', async () => {
  await expect(bundle({ 'default as prefixes': PREFIXES })).rejects.toThrow(/no longer applies/);
});
