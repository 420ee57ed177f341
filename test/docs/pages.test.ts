/** Checks the links between documentation pages, and the references to them from other files. */
import { execFileSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect, it } from 'vitest';
import { pages, readPage } from '../support/pages.ts';

const trackedFiles = (...patterns: readonly string[]): readonly string[] =>
  execFileSync('git', ['ls-files', '--', ...patterns], { encoding: 'utf8' })
    .split('\n')
    .filter((file) => existsSync(file));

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
  const broken = [...new Set([...pages(), ...trackedFiles('*.md')])].flatMap((page) =>
    linksOf(page)
      .filter(({ file, anchor }) => !exists(file, anchor))
      .map(({ file, anchor = '' }) => `${page}: ${file}#${anchor}`),
  );
  expect(broken).toEqual([]);
});

it('every page that the source or a deployment file mentions exists', () => {
  const broken = trackedFiles('src', 'bootstrap', 'deploy', 'packaging', 'scripts').flatMap(
    (source) =>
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
