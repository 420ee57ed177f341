/**
 * Finds installed npm packages and their transitive runtime dependencies.
 * @module
 */
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { root } from '../root.ts';

export interface Installed {
  readonly name: string;
  readonly version: string;
  readonly license: string;
  readonly dir: string;
  readonly dependencies: readonly string[];
}

/** Reads the package in a folder. */
export function packageAt(dir: string): Installed {
  const { name, version, license, dependencies } = JSON.parse(
    readFileSync(join(dir, 'package.json'), 'utf8'),
  );
  return {
    name,
    version,
    license: String(license),
    dir,
    dependencies: Object.keys(dependencies ?? {}),
  };
}

/** Searches the `node_modules` of each parent folder, as Node does. */
function find(name: string, from: string): string | undefined {
  for (let dir = from; ; dir = dirname(dir)) {
    const found = join(dir, 'node_modules', name);
    if (existsSync(join(found, 'package.json'))) return found;
    if (dir === dirname(dir)) return undefined;
  }
}

/** @returns the named packages and their dependencies, deduplicated and sorted by name. */
export function packagesBelow(names: readonly string[], from: string): readonly Installed[] {
  const found = new Map<string, Installed>();
  const visit = (name: string, by: string): void => {
    const dir = find(name, by);
    if (dir === undefined) throw new Error(`${name} is not installed, which ${by} needs`);
    if (found.has(dir)) return;
    const installed = packageAt(dir);
    found.set(dir, { ...installed, name });
    for (const next of installed.dependencies) visit(next, dir);
  };
  for (const name of names) visit(name, from);
  return [...found.values()].sort((a, b) => (a.name < b.name ? -1 : 1));
}

/** Returns the packages whose code is bundled in the `dist` folder of a built program. */
export function bundledPackages(program: string): readonly Installed[] {
  const paths: string[] = JSON.parse(readFileSync(join(program, 'dist/bundled.json'), 'utf8'));
  return paths.map((path) => packageAt(join(root, 'node_modules', path)));
}

/** Returns a package's licence text, or the licence's name if it has no licence file. */
export function licenceText({ dir, license }: Installed): string {
  const file = readdirSync(dir)
    .sort()
    .find((name) => /^licen[cs]e/i.test(name));
  return file === undefined ? license : readFileSync(join(dir, file), 'utf8').trim();
}

/** Replaces the text of the Apache License by a reference (Debian Policy, section 12.5). */
export const withoutApacheText = (text: string): string =>
  text.replaceAll(
    /Apache License\s+Version 2\.0, January 2004[\s\S]*?END OF TERMS AND CONDITIONS/g,
    'Apache License, Version 2.0: see /usr/share/common-licenses/Apache-2.0',
  );
