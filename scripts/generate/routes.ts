/**
 * Generates the table of routes, and the list of those that trust one host: `npm run generate routes`.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { ONE_HOST_REASONS } from '../../src/api/core/trust.ts';
import { ROUTES } from '../../src/api/routes.ts';
import { compareText } from '../../src/base/bytes.ts';
import { openApiDocument } from '../../src/frontends/http/openapi.ts';
import { root } from '../root.ts';
import { ALL_ROUTES } from './all-routes.ts';
import { replaceSection } from './section.ts';

export const PAGE = 'docs/reference/http-api.md';
export const TRUST_PAGE = 'docs/reference/client-trust.md';

interface OpenApi {
  readonly paths: Record<
    string,
    Record<string, Record<`x-${'scope' | 'retry' | 'trust'}`, string>>
  >;
}

/** Uses the OpenAPI document, which adds the streams, downloads and probes to `ROUTES`. */
function table(): string {
  const { paths } = openApiDocument(ROUTES, '') as OpenApi;
  const rows = Object.entries(paths)
    .sort(([a], [b]) => compareText(a, b))
    .flatMap(([path, methods]) =>
      Object.entries(methods).map(([method, one]) => [
        `\`${method.toUpperCase()} ${path}\``,
        ...[one['x-scope'], one['x-retry'], one['x-trust']].map((value) => `\`${value}\``),
      ]),
    );
  return [['Route', 'Scope', 'Retry', 'Trust'], ['---', '---', '---', '---'], ...rows]
    .map((cells) => `| ${cells.join(' | ')} |`)
    .join('\n');
}

function oneHostTable(): string {
  const rows = Object.entries(ONE_HOST_REASONS).map(([id, reason]) => {
    const routes = ALL_ROUTES.filter(
      ({ operation: { trust } }) => typeof trust !== 'string' && trust.oneHost === id,
    ).map(({ name }) => `\`${name.replaceAll(/:(\w+)/g, '{$1}')}\``);
    return `| ${reason} | ${routes.join(', ')} |`;
  });
  return ['| Reason | Routes |', '| --- | --- |', ...rows].join('\n');
}

export const currentPage = (page = PAGE): string => readFileSync(join(root, page), 'utf8');

export const generatedPage = (): string => replaceSection(currentPage(), 'routes', table());

export const generatedTrustPage = (): string =>
  replaceSection(currentPage(TRUST_PAGE), 'trust', oneHostTable());
