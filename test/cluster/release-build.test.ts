/** Runs `npm run release` for this machine, in a copy of the checkout. */
import { execFileSync } from 'node:child_process';
import { hash } from 'node:crypto';
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { Sbom } from '../../scripts/release/sbom.ts';
import { copyCheckout } from '../support/checkout.ts';
import { projectRoot, run } from '../support/cluster.ts';
import { isMissing } from '../support/signing-tools.ts';

const lock = JSON.parse(readFileSync(join(projectRoot, 'package-lock.json'), 'utf8'));
const DEBIAN = `bzzz_${lock.version}_${process.arch === 'x64' ? 'amd64' : process.arch}.deb`;
const NPM = `bzzz-${lock.version}.tgz`;
const CLIENT = `bzzz-client-${lock.version}.tgz`;
const RUNTIME = `node-linux-${process.arch}`;

let checkout: string;
const release = (out: string, env: NodeJS.ProcessEnv = {}) =>
  run(
    process.execPath,
    ['scripts/release/build.ts', `--out=${out}`, '--uncompressed', process.arch],
    { env, cwd: checkout },
  );

describe.skipIf(isMissing('dpkg-deb'))('a release', () => {
  let home: string;
  let out: string;
  beforeAll(async () => {
    home = mkdtempSync(join(tmpdir(), 'bzzz-release-'));
    checkout = copyCheckout(join(home, 'checkout'));
    out = join(home, 'release');
    const { code, stderr } = await release(out);
    expect(code, stderr).toBe(0);
  });
  afterAll(() => rmSync(home, { recursive: true, force: true }));

  const shell = (script: string): string =>
    execFileSync('bash', ['--norc', '-o', 'pipefail', '-c', script], {
      cwd: out,
      encoding: 'utf8',
    });
  const sbomOf = (file: string): Sbom =>
    JSON.parse(readFileSync(join(out, `${file}.cdx.json`), 'utf8'));
  const listed = (file: string, delivery: string): string[] =>
    sbomOf(file)
      .components.filter(({ properties }) => properties?.some(({ value }) => value === delivery))
      .map(({ name }) => name);
  const packagesIn = (paths: string): Set<string | undefined> =>
    new Set(
      [...paths.matchAll(/.*node_modules\/((?:@[\w.-]+\/)?[\w.-]+)\//g)].map(([, name]) => name),
    );

  it('has three packages with SBOMs, and checksums of all six files', () => {
    const files = [DEBIAN, NPM, CLIENT].flatMap((file) => [file, `${file}.cdx.json`]).sort();
    expect(readdirSync(out).sort()).toEqual(['SHA256SUMS', ...files]);
    expect(shell('LC_ALL=C sha256sum --strict -c SHA256SUMS')).toBe(
      files.map((file) => `${file}: OK\n`).join(''),
    );
    expect(shell(`tar -tzf ${NPM}`)).toContain('dist/client/types/daemon/connector.d.ts');
  });

  it.each([DEBIAN, NPM, CLIENT])(
    'identifies %s and its components without URLs or paths',
    (file) => {
      const sbom = sbomOf(file);
      const content = hash('sha256', readFileSync(join(out, file)));
      expect(sbom.metadata.component.hashes).toEqual([{ alg: 'SHA-256', content }]);
      const { version, integrity } = lock.packages['node_modules/@noble/curves'];
      const sha512 = Buffer.from(integrity.replace('sha512-', ''), 'base64').toString('hex');
      const curves = sbom.components.filter(
        ({ purl }) => purl === `pkg:npm/%40noble/curves@${version}`,
      );
      expect(curves).toMatchObject([
        {
          version,
          licenses: [{ expression: 'MIT' }],
          hashes: [{ alg: 'SHA-512', content: sha512 }],
        },
      ]);
      expect(JSON.stringify(sbom)).not.toMatch(/:\/\/|node_modules/);
    },
  );

  it.each([DEBIAN, NPM])('lists the dependencies whose code is in the bundles of %s', (file) => {
    const manifest = JSON.parse(readFileSync(join(projectRoot, 'package.json'), 'utf8'));
    const bundled = listed(file, 'bundled');
    const others = Object.keys(manifest.dependencies).filter((name) => !bundled.includes(name));
    // The client library has its own copy of libsodium, which the daemon loads from node_modules.
    expect(new Set([...others, 'libsodium-wrappers-sumo'])).toEqual(new Set(manifest.unbundled));
    // An indirect dependency, and a development dependency that is part of the web UI.
    expect(bundled).toEqual(expect.arrayContaining(['cborg', 'preact']));
    expect(bundled).not.toContain('vitest');
  });

  it('lists the unbundled dependencies and the runtime', () => {
    const included = packagesIn(shell(`dpkg-deb --contents ${DEBIAN}`));
    expect([...included]).toEqual(expect.arrayContaining([RUNTIME, 'classic-level']));
    expect(new Set(listed(DEBIAN, 'included'))).toEqual(included);
    expect(listed(NPM, 'installed-by-npm')).toEqual(expect.arrayContaining([...included]));
  });

  it("lists none of the daemon's dependencies for the client package", () => {
    const names = sbomOf(CLIENT).components.map(({ name }) => name);
    expect(names).toEqual(expect.arrayContaining(['commander', 'tiny-secp256k1']));
    for (const name of ['libp2p', 'level', RUNTIME]) expect(names).not.toContain(name);
  });

  it('is not overwritten', async () => {
    expect(await release(out)).toMatchObject({
      code: 1,
      stderr: expect.stringContaining('already exists'),
    });
  });

  it('leaves nothing behind if the second package fails', async () => {
    const bin = join(home, 'bin');
    mkdirSync(bin);
    writeFileSync(join(bin, 'npm'), '#!/bin/sh\nexit 3\n', { mode: 0o755 });
    const ran = await release(join(home, 'failed/release'), { PATH: `${bin}:${process.env.PATH}` });
    expect(ran.code).toBe(1);
    expect(ran.stderr).toContain('error: failed to build the npm package: exit code 3');
    expect(readdirSync(join(home, 'failed'))).toEqual([]);
  });
});
