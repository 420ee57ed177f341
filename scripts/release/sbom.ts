/**
 * Describes a built package as a CycloneDX 1.6 software bill of materials (SBOM).
 *
 * The components come from the package itself: its `node_modules` and the bundler's list in
 * `dist/bundled.json`. Their licenses and hashes come from package-lock.json. The SBOM has no
 * timestamp or serial number, so that it is reproducible.
 * @module
 */
import { execFileSync } from 'node:child_process';
import { hash } from 'node:crypto';
import { globSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, dirname, join } from 'node:path';
import { bundledPackages, type Installed, packageAt, packagesBelow } from '../package/packages.ts';
import { isRuntime } from '../package/runtime.ts';
import { root } from '../root.ts';

/** How a component reaches the user: inside `dist`, as files of the package, or through npm. */
type Delivery = 'bundled' | 'included' | 'installed-by-npm';
type Named = Pick<Installed, 'name' | 'version'>;

interface Component extends Named {
  readonly type: 'application' | 'library' | 'platform';
  readonly 'bom-ref': string;
  readonly purl: string;
  readonly cpe?: string;
  readonly licenses: readonly [{ readonly expression: string }];
  readonly hashes: readonly { readonly alg: string; readonly content: string }[];
  readonly properties?: readonly { readonly name: 'bzzz:delivery'; readonly value: Delivery }[];
}

export interface Sbom {
  readonly bomFormat: 'CycloneDX';
  readonly specVersion: '1.6';
  readonly version: 1;
  readonly metadata: { readonly component: Component };
  readonly components: readonly Component[];
  readonly dependencies: readonly { readonly ref: string; readonly dependsOn: readonly string[] }[];
}

const LOCKED = Object.entries<{ version: string; license?: string; integrity?: string }>(
  JSON.parse(readFileSync(join(root, 'package-lock.json'), 'utf8')).packages,
);

const npmPurl = ({ name, version }: Named): string =>
  `pkg:npm/${name.replace('@', '%40')}@${encodeURIComponent(version)}`;

function componentOf({ name, version }: Named, deliveries: readonly Delivery[]): Component {
  const locked = LOCKED.find(
    ([path, entry]) => path.endsWith(`node_modules/${name}`) && entry.version === version,
  )?.[1];
  const sha512 = locked?.integrity?.match(/sha512-(\S+)/)?.[1];
  if (locked?.license === undefined || sha512 === undefined) {
    throw new Error(`package-lock.json lacks the license or the hash of ${name} ${version}`);
  }
  const purl = npmPurl({ name, version });
  return {
    type: isRuntime(name) ? 'platform' : 'library',
    'bom-ref': purl,
    name,
    version,
    purl,
    // Advisories for Node.js name its CPE, not the npm package that carries the binary.
    ...(isRuntime(name) && { cpe: `cpe:2.3:a:nodejs:node.js:${version}:*:*:*:*:*:*:*` }),
    licenses: [{ expression: locked.license }],
    hashes: [{ alg: 'SHA-512', content: Buffer.from(sha512, 'base64').toString('hex') }],
    properties: deliveries.map((value) => ({ name: 'bzzz:delivery', value })),
  };
}

/** Lists each package once, with all the ways in which it is delivered. */
function componentsOf(groups: readonly (readonly [Delivery, readonly Named[]])[]): Component[] {
  const all = new Map(groups.flatMap(([, group]) => group.map((one) => [npmPurl(one), one])));
  return [...all]
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([purl, one]) => {
      const containing = groups.filter(([, group]) => group.map(npmPurl).includes(purl));
      return componentOf(
        one,
        containing.map(([delivery]) => delivery),
      );
    });
}

const includedPackages = (program: string): readonly Named[] =>
  globSync('node_modules/{*,@*/*}/package.json', { cwd: program }).map((file) =>
    packageAt(join(program, dirname(file))),
  );

/** The packages that the program loads and that npm installs beside it, in their locked versions. */
function installedByNpm(program: string): readonly Named[] {
  const manifest = JSON.parse(readFileSync(join(program, 'package.json'), 'utf8'));
  const runtimes = Object.entries<string>(manifest.optionalDependencies ?? {});
  return [
    ...packagesBelow(manifest.unbundled ?? [], root),
    ...runtimes.map(([name, version]) => ({ name, version })),
  ];
}

/** @param file the path of a Debian package or an npm tarball. */
export function sbomOf(file: string): Sbom {
  const architecture = /_([^_]+)\.deb$/.exec(basename(file))?.[1];
  const isDebian = architecture !== undefined;
  const scratch = mkdtempSync(join(tmpdir(), 'bzzz-sbom-'));
  try {
    if (isDebian) execFileSync('dpkg-deb', ['--extract', file, scratch]);
    else execFileSync('tar', ['-xzf', file, '-C', scratch]);
    const program = join(scratch, isDebian ? 'usr/lib/bzzz' : 'package');
    const { name, version, license } = packageAt(program);
    const purl = isDebian
      ? `pkg:deb/bzzz/${name}@${encodeURIComponent(version)}?arch=${architecture}`
      : npmPurl({ name, version });
    const components = componentsOf([
      ['bundled', bundledPackages(program)],
      ['included', includedPackages(program)],
      ['installed-by-npm', isDebian ? [] : installedByNpm(program)],
    ]);
    return {
      bomFormat: 'CycloneDX',
      specVersion: '1.6',
      version: 1,
      metadata: {
        component: {
          type: 'application',
          'bom-ref': purl,
          name,
          version,
          purl,
          licenses: [{ expression: license }],
          hashes: [{ alg: 'SHA-256', content: hash('sha256', readFileSync(file)) }],
        },
      },
      components,
      dependencies: [{ ref: purl, dependsOn: components.map((one) => one['bom-ref']) }],
    };
  } finally {
    rmSync(scratch, { recursive: true, force: true });
  }
}
