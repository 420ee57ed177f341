/** Checks the links between documentation pages, and the references to them from other files. */
import { existsSync, globSync, statSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect, it } from 'vitest';
import { pages, readPage } from '../support/pages.ts';

const filesMatching = (pattern: string): readonly string[] =>
  globSync(pattern, { exclude: ['node_modules', 'build', 'coverage', 'dist'] }).filter((file) =>
    statSync(file).isFile(),
  );

const withoutBlocks = (page: string): string =>
  readPage(page).replaceAll(/^ *```[\s\S]*?^ *```$/gm, '');

/** Returns the anchors that GitHub generates for a page's headings. */
const anchorsOf = (page: string): readonly string[] =>
  [...withoutBlocks(page).matchAll(/^#+ (.*)$/gm)].map(([, heading = '']) =>
    heading
      .toLowerCase()
      .replaceAll(/[^\p{L}\p{N}\s_-]/gu, '')
      .replaceAll(' ', '-'),
  );

/** Returns a page's relative links, with paths relative to the project root. */
const linksOf = (page: string) =>
  [...withoutBlocks(page).matchAll(/\]\((?!https?:)([^)#\s]*)(?:#([^)]+))?\)/g)].map(
    ([, file = '', anchor]) => ({ file: file === '' ? page : join(dirname(page), file), anchor }),
  );

const exists = (file: string, anchor: string | undefined): boolean =>
  existsSync(file) && (anchor === undefined || anchorsOf(file).includes(anchor));

it('every link has a target', () => {
  const broken = filesMatching('**/*.md').flatMap((page) =>
    linksOf(page)
      .filter(({ file, anchor }) => !exists(file, anchor))
      .map(({ file, anchor = '' }) => `${page}: ${file}#${anchor}`),
  );
  expect(broken).toEqual([]);
});

it('every page that the source or a deployment file mentions exists', () => {
  const broken = filesMatching('{src,bootstrap,deploy,packaging,scripts}/**').flatMap((source) =>
    [...readPage(source).matchAll(/(docs\/[\w/-]+\.md)(?:#([\w-]+))?/g)]
      .filter(([, file = '', anchor]) => !exists(file, anchor))
      .map(([mention]) => `${source}: ${mention}`),
  );
  expect(broken).toEqual([]);
});

it('the index links to every page of the manual', () => {
  const linked = new Set(linksOf('docs/README.md').map(({ file }) => file));
  expect(pages().filter((page) => !linked.has(page))).toEqual(['README.md', 'docs/README.md']);
});
