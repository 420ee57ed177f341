/** Checks that docs/reference/errors.md lists every message in the source. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { messagesPage, PAGE } from '../../scripts/generate/messages/page.ts';
import { root } from '../../scripts/root.ts';

it('docs/reference/errors.md is up to date; if not: npm run generate messages', () => {
  const page = readFileSync(join(root, PAGE), 'utf8').split('\n');
  const wanted = messagesPage().split('\n');
  const [there, needed] = [new Set(page), new Set(wanted)];
  expect({
    missing: wanted.filter((line) => !there.has(line)),
    outdated: page.filter((line) => !needed.has(line)),
  }).toEqual({ missing: [], outdated: [] });
  expect(wanted.length).toBeGreaterThan(500);
});
