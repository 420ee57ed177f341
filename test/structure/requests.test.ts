/** Checks that test/budget/README.md lists every peer request, each with a test. */
import { existsSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { describe, expect, it } from 'vitest';
import { TOPIC_BUDGETS } from '../../src/base/budgets.ts';

const root = resolve(import.meta.dirname, '../..');
const read = (path: string): string => readFileSync(join(root, path), 'utf8');

const rows = read('test/budget/README.md')
  .split('\n')
  .filter((line) => line.startsWith('| ') && !/^\| (?:---|Protocol|Topic) \|/.test(line));

describe('the table of peer requests', () => {
  it('has a row for every topic', () => {
    const named = rows.map((row) => row.split('|')[1]).join();
    expect(Object.keys(TOPIC_BUDGETS).filter((topic) => !named.includes(`\`${topic}\``))).toEqual(
      [],
    );
  });

  it('links each row to an existing test title', () => {
    const broken = rows.filter((row) => {
      const [, path, title] = /\]\(\.\.\/(\S+) "(.+)"\) \|$/.exec(row) ?? [];
      if (title === undefined || !existsSync(join(root, `test/${path}`))) return true;
      return !read(`test/${path}`).includes(title);
    });
    expect(broken).toEqual([]);
  });
});
