/** Checks the promises of the README and SECURITY.md against the guides and their tests. */
import { globSync } from 'node:fs';
import { expect, it } from 'vitest';
import { setupGuide } from '../support/guide-procedures.ts';
import { guide, promptedLines, readPage } from '../support/pages.ts';

it('the README has the bzzz commands of the production guide, and at most thirteen', () => {
  const readme = promptedLines(guide('package:setup'));
  const production = promptedLines(setupGuide());
  expect(readme).toEqual(production.filter(({ command }) => /\bbzzz /.test(command)));
  expect(readme.length).toBeLessThanOrEqual(13);
  expect(readme.at(-1)?.command).toMatch(/^bzzz sign /);
});

it('every "No" in SECURITY.md has a test with the title of its row', () => {
  const table = /^\| The attacker tries to .*\n(?:\|.*\n)+/m;
  const rows = table.exec(readPage('SECURITY.md'))?.[0].matchAll(/^\| (.*?) \| (.*) \|$/gm);
  const denied = [...(rows ?? [])].filter(([, , outcome = '']) => /^\W*No\b/.test(outcome));
  const tests = readPage('test/cluster/compromised-host.test.ts').matchAll(/^it\((['"])(.*?)\1/gm);
  expect(denied.length).toBeGreaterThan(0);
  expect([...tests].map(([, , title]) => title)).toEqual(
    denied.map(([, goal = '']) => `cannot ${goal.replace(/^./, (c) => c.toLowerCase())}`),
  );
});

it('the example and its guide pin the versions that the tests use', () => {
  const manifestOf = (folder: string) => JSON.parse(readPage(`${folder}/package.json`));
  const { dependencies, devDependencies } = manifestOf('.');
  const tested = {
    ...manifestOf('.ci/runtimes').dependencies,
    ...dependencies,
    ...devDependencies,
  };
  expect(tested).toMatchObject(manifestOf('examples/wallet').dependencies);
  expect(guide('app:install')).toContain(`viem@${tested.viem})`);
});

it('the fleet example has at most 120 lines', () => {
  const files = globSync('examples/fleet/*.{mjs,py}', { cwd: `${import.meta.dirname}/../..` });
  expect(files).toHaveLength(4);
  expect(files.map(readPage).join('').match(/\n/g)?.length).toBeLessThanOrEqual(120);
});
