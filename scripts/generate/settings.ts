/** Generates the tables in docs/reference/settings.md: `npm run generate settings`. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Setting } from '../../src/base/setting.ts';
import { SETTING_LIST } from '../../src/config/config.ts';
import { root } from '../root.ts';
import { replaceSection } from './section.ts';

export const PAGE = 'docs/reference/settings.md';

function row({ env, yaml, defaultText, doc }: Setting<unknown>): string {
  const isCode = /[<=/]/.test(defaultText);
  const shown = defaultText === 'none' ? '' : isCode ? `\`${defaultText}\`` : defaultText;
  return `| \`${env}\` | \`${yaml}\` | ${shown} | ${doc} |`.replaceAll('  ', ' ');
}

/** @throws if the page lacks the markers. */
function withTable(page: string, kind: 'daemon' | 'client'): string {
  const rows = SETTING_LIST.map(([, setting]) => setting)
    .filter(({ clientOnly }) => (clientOnly ? 'client' : 'daemon') === kind)
    .map(row);
  const header = [
    '| Variable | Key in the file | Default | Description |',
    '| --- | --- | --- | --- |',
  ];
  return replaceSection(page, `${kind} settings`, [...header, ...rows].join('\n'));
}

export const currentPage = (): string => readFileSync(join(root, PAGE), 'utf8');

export const generatedPage = (): string => withTable(withTable(currentPage(), 'daemon'), 'client');
