/** Keeps the black-box checker independent of the source, and in step with its documentation. */
import { globSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect, it } from 'vitest';
import { root } from '../../scripts/root.ts';
import { FAULTS } from '../blackbox/faults.ts';
import { PROPERTIES } from '../blackbox/properties.ts';
import { WORKLOADS } from '../blackbox/workloads.ts';

const read = (path: string): string => readFileSync(join(root, path), 'utf8');

/** Follows all imports, including dynamic ones and those of types. Packages are returned by name. */
function reachableFrom(files: readonly string[]): string[] {
  const found = new Set(files);
  for (const file of found) {
    if (!/^(?:test|scripts|bench)\//.test(file)) continue;
    for (const [, target = ''] of read(file).matchAll(/\b(?:from |import[ (]\s*)'([^']+)'/g)) {
      found.add(target.startsWith('.') ? join(dirname(file), target) : target);
    }
  }
  return [...found];
}

const isProduct = (path: string): boolean => /^(?:src|bootstrap|dist|bzzz)\//.test(path);

it('the checker imports nothing from the product, even indirectly', () => {
  const reachable = reachableFrom(globSync('test/blackbox/**/*.{ts,mjs}', { cwd: root }));
  expect(reachable).toContain('scripts/subcommands.ts');
  expect(reachable.filter(isProduct)).toEqual([]);
  expect(reachableFrom(['test/support/world.ts']).some(isProduct)).toBe(true);
});

it('invariants.md lists the properties of each E, S, A and P invariant, or says why it has none', () => {
  const page = read('src/INVARIANTS.md');
  const ids = page.match(/(?<=^\| )[ESAP]\d+(?= \|)/gm)!;
  const rows = [...page.matchAll(/^\| \*\*(\w+)\*\* \|(.*)\|(.*)\|$/gm)];
  expect(rows.map(([, id]) => id)).toEqual(ids);
  expect(ids).toEqual(
    expect.arrayContaining(Object.values(PROPERTIES).flatMap((one) => one.invariants)),
  );
  for (const [, id = '', listed = '', reason = ''] of rows) {
    const names = Object.keys(PROPERTIES).filter((name) =>
      PROPERTIES[name]!.invariants.includes(id),
    );
    expect(listed.match(/[a-z-]+/g) ?? [], id).toEqual(names);
    if (names.length === 0) expect(reason.trim(), id).not.toBe('');
  }
});

it("the checker's README describes every workload, fault and property", () => {
  const described = read('test/blackbox/README.md').match(/(?<=^\| `)[a-z-]+(?=`)/gm);
  expect(described).toEqual([WORKLOADS, FAULTS, PROPERTIES].flatMap(Object.keys));
});
