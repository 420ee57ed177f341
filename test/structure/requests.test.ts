/** Checks that docs/internals/peer-requests.md lists every peer request, each with a test. */
import { existsSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { describe, expect, it } from 'vitest';
import { currentPage, generatedPage } from '../../scripts/generate/budgets.ts';
import { TOPIC_BUDGETS } from '../../src/base/budgets.ts';

const root = resolve(import.meta.dirname, '../..');
const read = (path: string): string => readFileSync(join(root, path), 'utf8');

const rows = currentPage()
  .split('\n## ')
  .filter((section) => section.startsWith('Cost of peer requests'))
  .flatMap((section) => section.split('\n'))
  .filter((line) => line.startsWith('| ') && !/^\| (?:---|Protocol|Topic) \|/.test(line));

it('docs/internals/peer-requests.md lists the current budgets; `npm run generate budgets` updates it', () => {
  expect(currentPage()).toBe(generatedPage());
});

describe('the table of peer requests', () => {
  it('has a row for every topic', () => {
    const named = rows.map((row) => row.split('|')[1]).join();
    expect(Object.keys(TOPIC_BUDGETS).filter((topic) => !named.includes(`\`${topic}\``))).toEqual(
      [],
    );
  });

  it('links each row to an existing test title', () => {
    const broken = rows.filter((row) => {
      const [, path, title] = /\]\(\.\.\/\.\.\/(test\/\S+) "(.+)"\) \|$/.exec(row) ?? [];
      if (title === undefined || path === undefined || !existsSync(join(root, path))) return true;
      return !read(path).includes(title);
    });
    expect(broken).toEqual([]);
  });
});
