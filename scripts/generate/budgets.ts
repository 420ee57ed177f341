/** Generates the tables of budgets in docs/internals/peer-requests.md: `npm run generate budgets`. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { AGENT_BUDGETS, type Budget, type Size, TOPIC_BUDGETS } from '../../src/base/budgets.ts';
import { root } from '../root.ts';
import { ALL_ROUTES } from './all-routes.ts';
import { replaceSection } from './section.ts';

export const PAGE = 'docs/internals/peer-requests.md';

const count = (n: number): string => n.toLocaleString('en-US');

function bytesText(bytes: number): string {
  if (bytes % 1_048_576 === 0) return `${count(bytes / 1_048_576)} MiB`;
  return bytes % 1_024 === 0 ? `${count(bytes / 1_024)} KiB` : `${count(bytes)} bytes`;
}

function sizeText({ bytes, items }: Size): string {
  if (bytes === 0) return 'None';
  return items >= bytes ? bytesText(bytes) : `${bytesText(bytes)}, ${count(items)} items`;
}

/** Names with equal budgets share a row. */
function table(title: string, budgets: Readonly<Record<string, Budget>>): string {
  const groups = Map.groupBy(Object.entries(budgets), ([, { request, response, rate }]) =>
    [sizeText(request), sizeText(response), count(rate.burst), count(1_000 / rate.everyMs)].join(
      ' | ',
    ),
  );
  return [
    `| ${title} | Request | Response | Burst | Per second |`,
    '| --- | --- | --- | --- | --- |',
    ...[...groups].map(
      ([limits, rows]) => `| ${rows.map(([name]) => `\`${name}\``).join(', ')} | ${limits} |`,
    ),
  ].join('\n');
}

export const currentPage = (): string => readFileSync(join(root, PAGE), 'utf8');

/** @throws if the page lacks the markers. */
export function generatedPage(): string {
  const tables = [
    table('Topic', TOPIC_BUDGETS),
    table(
      'API route',
      Object.fromEntries(ALL_ROUTES.map(({ name, operation }) => [name, operation.budget])),
    ),
    table('ssh-agent request', AGENT_BUDGETS),
  ];
  return replaceSection(currentPage(), 'budgets', tables.join('\n\n'));
}
