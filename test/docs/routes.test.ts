/** Checks the generated table of routes in docs/reference/http-api.md. */
import { expect, it } from 'vitest';
import { ALL_ROUTES } from '../../scripts/generate/all-routes.ts';
import {
  currentPage,
  generatedPage,
  generatedTrustPage,
  TRUST_PAGE,
} from '../../scripts/generate/routes.ts';
import { PAGE_PATHS } from '../../src/frontends/http/page-files.ts';

it('the table of routes is current; `npm run generate routes` updates it', () => {
  expect(currentPage()).toBe(generatedPage());
});

it('the table lists every route with its scope, except the static files', () => {
  const rows = generatedPage().split('\n');
  const missing = ALL_ROUTES.filter(({ name, operation }) => {
    const [method, path] = name.replaceAll(/:(\w+)/g, '{$1}').split(' ');
    return !rows.some(
      (row) =>
        row.startsWith(`| \`${operation.scope}\` |`) && row.includes(`\`${method} ${path}\``),
    );
  });
  expect(missing.map(({ path }) => path).sort()).toEqual([...PAGE_PATHS, '/openapi.json'].sort());
});

it('exactly the routes with the scope `owner` trust one host for that reason', () => {
  const wrong = ALL_ROUTES.filter(
    ({ operation: { scope, trust } }) =>
      (scope === 'owner') !== (typeof trust !== 'string' && trust.oneHost === 'owner'),
  );
  expect(wrong.map(({ name }) => name)).toEqual([]);
});

it('the list of routes that trust one host is up to date (`npm run generate routes`)', () => {
  expect(currentPage(TRUST_PAGE)).toBe(generatedTrustPage());
});
