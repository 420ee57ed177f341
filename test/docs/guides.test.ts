/** Checks the promises of the README and SECURITY.md against the guides and their tests. */
import { globSync } from 'node:fs';
import { expect, it } from 'vitest';
import { setupGuide } from '../support/guide-procedures.ts';
import { blocksOf, guide, promptedLines, readPage } from '../support/pages.ts';

it('the README has the bzzz commands of the production guide, and at most thirteen', () => {
  const readme = promptedLines(guide('package:setup'));
  const production = promptedLines(setupGuide());
  expect(readme).toEqual(production.filter(({ command }) => /\bbzzz /.test(command)));
  expect(readme.length).toBeLessThanOrEqual(13);
  expect(readme.at(-1)?.command).toMatch(/^bzzz sign /);
});

it('every "No" for a hardened cluster in SECURITY.md has a test with the title of its row', () => {
  const table = /^\| The attacker tries to .* Hardened cluster \|\n(?:\|.*\n)+/m;
  const rows = table.exec(readPage('SECURITY.md'))?.[0].matchAll(/^\| (.*?) \|.*\| (.*) \|$/gm);
  const denied = [...(rows ?? [])].filter(([, , hardened = '']) => /^\W*No\b/.test(hardened));
  const tests = readPage('test/cluster/compromised-host.test.ts').matchAll(/^it\((['"])(.*?)\1/gm);
  expect(denied.length).toBeGreaterThan(0);
  expect([...tests].map(([, , title]) => title)).toEqual(
    denied.map(([, goal = '']) => `cannot ${goal.replace(/^./, (c) => c.toLowerCase())}`),
  );
});

it('"Build an application" shows every source file of the example unchanged', () => {
  const shown = blocksOf('docs/how-to/build-an-application.md').flatMap(({ name, text }) =>
    name?.startsWith('examples/') ? [[name, text]] : [],
  );
  const files = globSync('examples/wallet/*.{js,py}').map((file) => [file, readPage(file)]);
  expect(files).not.toEqual([]);
  expect(Object.fromEntries(shown)).toEqual(Object.fromEntries(files));
});

it("the example pins the project's version of viem", () => {
  const { viem } = JSON.parse(readPage('package.json')).devDependencies;
  expect(JSON.parse(readPage('examples/wallet/package.json')).dependencies).toEqual({ viem });
});
