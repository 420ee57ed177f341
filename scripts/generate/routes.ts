/**
 * Generates the table of routes, and the list of those that trust one host: `npm run generate routes`.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { ONE_HOST_REASONS, type Trust } from '../../src/api/core/trust.ts';
import { ROUTES } from '../../src/api/routes.ts';
import { compareText } from '../../src/base/bytes.ts';
import { openApiDocument } from '../../src/frontends/http/openapi.ts';
import { root } from '../root.ts';
import { ALL_ROUTES } from './all-routes.ts';
import { replaceSection } from './section.ts';

export const PAGE = 'docs/reference/http-api.md';
export const TRUST_PAGE = 'docs/reference/client-trust.md';

interface OpenApi {
  readonly paths: Record<string, Record<string, Record<`x-${'scope' | 'retry'}`, string>>>;
}

/** Uses the OpenAPI document, which adds the streams, downloads and probes to `ROUTES`. */
function table(): string {
  const { paths } = openApiDocument(ROUTES, '') as OpenApi;
  const routes = Object.entries(paths)
    .sort(([a], [b]) => compareText(a, b))
    .flatMap(([path, methods]) =>
      Object.entries(methods).map(([method, one]) => ({
        name: `\`${method.toUpperCase()} ${path}\``,
        group: `\`${one['x-scope']}\` | \`${one['x-retry']}\``,
      })),
    );
  const namesOf = (list: typeof routes): string => list.map(({ name }) => name).join(', ');
  const rows = [...Map.groupBy(routes, ({ group }) => group)]
    .sort(([a], [b]) => compareText(a, b))
    .map(([group, list]) => `| ${group} | ${namesOf(list)} |`);
  return ['| Scope | Retry | Routes |', '| --- | --- | --- |', ...rows].join('\n');
}

const routesWith = (matches: (trust: Trust) => boolean): string =>
  ALL_ROUTES.filter(({ operation }) => matches(operation.trust))
    .map(({ name }) => `\`${name.replaceAll(/:(\w+)/g, '{$1}')}\``)
    .join(', ');

/** The two largest groups are described instead of listed. */
function oneHostTable(): string {
  const { owner, ownState, ...listed } = ONE_HOST_REASONS;
  const rows = Object.entries(listed).map(([id, reason]) => {
    const routes = routesWith((trust) => typeof trust !== 'string' && trust.oneHost === id);
    return `| ${reason} | ${routes} |`;
  });
  const checked = routesWith((trust) => typeof trust === 'string');
  return [
    `A login verifies or confirms only ${checked}. It trusts one host for the rest:`,
    '',
    '| Reason | Routes |',
    '| --- | --- |',
    ...rows,
    `| ${owner} | Those with the [scope](http-api.md#routes) \`owner\` |`,
    `| ${ownState} | All others |`,
  ].join('\n');
}

export const currentPage = (page = PAGE): string => readFileSync(join(root, page), 'utf8');

export const generatedPage = (): string => replaceSection(currentPage(), 'routes', table());

export const generatedTrustPage = (): string =>
  replaceSection(currentPage(TRUST_PAGE), 'trust', oneHostTable());
