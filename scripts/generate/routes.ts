/** Generates the table of routes in docs/reference/http-api.md: `npm run generate routes`. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { ROUTES } from '../../src/api/routes.ts';
import { compareText } from '../../src/base/bytes.ts';
import { openApiDocument } from '../../src/frontends/http/openapi.ts';
import { root } from '../root.ts';
import { replaceSection } from './section.ts';

export const PAGE = 'docs/reference/http-api.md';

interface OpenApi {
  readonly paths: Record<string, Record<string, { 'x-scope': string }>>;
}

/** Uses the OpenAPI document, which adds the streams, downloads and probes to `ROUTES`. */
function table(): string {
  const { paths } = openApiDocument(ROUTES, '') as OpenApi;
  const rows = Object.entries(paths)
    .sort(([a], [b]) => compareText(a, b))
    .flatMap(([path, methods]) =>
      Object.entries(methods).map(([method, { 'x-scope': scope }]) => [
        `\`${method.toUpperCase()} ${path}\``,
        `\`${scope}\``,
      ]),
    );
  return [['Route', 'Scope'], ['---', '---'], ...rows]
    .map((cells) => `| ${cells.join(' | ')} |`)
    .join('\n');
}

export const currentPage = (): string => readFileSync(join(root, PAGE), 'utf8');

export const generatedPage = (): string => replaceSection(currentPage(), 'routes', table());
