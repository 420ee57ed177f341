/** Generates the list of routes that trust one host: `npm run generate routes`. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { ONE_HOST_REASONS, type Trust } from '../../src/api/core/trust.ts';
import { root } from '../root.ts';
import { ALL_ROUTES } from './all-routes.ts';
import { replaceSection } from './section.ts';

export const PAGE = 'docs/reference/client-trust.md';

const routesWith = (matches: (trust: Trust) => boolean): string =>
  ALL_ROUTES.filter(({ operation }) => matches(operation.trust))
    .map(({ name }) => `\`${name.replaceAll(/:(\w+)/g, '{$1}')}\``)
    .join(', ');

/** The largest groups are described instead of listed. */
function oneHostTable(): string {
  const { files, action, owner, ownState, ...listed } = ONE_HOST_REASONS;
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
    `| ${files} | Those for files and channels |`,
    `| ${action} | The other routes that change something, such as \`POST /v1/jobs\` |`,
    `| ${owner} | Those with the [scope](http-api.md#scopes) \`owner\` |`,
    `| ${ownState} | All others |`,
  ].join('\n');
}

export const currentPage = (): string => readFileSync(join(root, PAGE), 'utf8');

export const generatedPage = (): string => replaceSection(currentPage(), 'trust', oneHostTable());
