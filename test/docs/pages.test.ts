/** Checks the links between documentation pages. */
import { existsSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect, it } from 'vitest';
import { pages, readPage } from '../support/pages.ts';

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

it('every link to a heading has a target', () => {
  const read = [...pages(), 'SECURITY.md', 'CONTRIBUTING.md', 'ARCHITECTURE.md', 'CHANGELOG.md'];
  const broken = read.flatMap((page) =>
    [...withoutBlocks(page).matchAll(/\]\((?!https?:)([^)#]*)#([^)]+)\)/g)]
      .filter(([, file = '', anchor = '']) => {
        const target = file === '' ? page : join(dirname(page), file);
        return !existsSync(target) || !anchorsOf(target).includes(anchor);
      })
      .map(([link]) => `${page}: ${link}`),
  );
  expect(broken).toEqual([]);
});
