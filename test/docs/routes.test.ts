/** Checks that the OpenAPI document and docs/reference/client-trust.md describe every route. */
import { expect, it } from 'vitest';
import { ALL_ROUTES } from '../../scripts/generate/all-routes.ts';
import { currentPage, generatedPage } from '../../scripts/generate/routes.ts';
import { ROUTES } from '../../src/api/routes.ts';
import { openApiDocument } from '../../src/frontends/http/openapi.ts';
import { PAGE_PATHS } from '../../src/frontends/http/page-files.ts';

it('the OpenAPI document has every route with its scope, except the static files', () => {
  const { paths } = openApiDocument(ROUTES, '') as {
    paths: Record<string, Record<string, Record<string, unknown>>>;
  };
  const missing = ALL_ROUTES.filter(({ name, operation }) => {
    const [method = '', path = ''] = name.replaceAll(/:(\w+)/g, '{$1}').split(' ');
    return paths[path]?.[method.toLowerCase()]?.['x-scope'] !== operation.scope;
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
  expect(currentPage()).toBe(generatedPage());
});
