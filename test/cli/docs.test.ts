/** Checks that docs/reference/settings.md lists every setting. */
import { expect, it } from 'vitest';
import { currentPage, generatedPage } from '../../scripts/generate/settings.ts';
import { SETTING_LIST } from '../../src/config/config.ts';

it('docs/reference/settings.md lists the current settings; `npm run generate settings` updates it', () => {
  expect(currentPage()).toBe(generatedPage());
  const variables = [...currentPage().matchAll(/^\| `((?:BZZZ|RUSTLE)_\w+)` \|/gm)];
  expect(variables.length).toBeGreaterThan(25);
  expect(variables.map(([, name]) => name)).toEqual(SETTING_LIST.map(([, { env }]) => env));
});
