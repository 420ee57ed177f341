/** The history of the access list after twenty years with a change every day. */
import { expect, it } from 'vitest';
import { formatHistory, HISTORY_FILE_BYTES } from '../../../src/access/history-file.ts';
import { nextList } from '../../../src/access/list.ts';
import { survey } from '../../../src/client/admin/survey.ts';
import { admin, firstList, signedBy, user } from '../../access/support.ts';
import { lab } from './lab.ts';

const DAYS = 7_305;

it('verifies a daily change to 100 users, even if that takes several timeouts', async () => {
  const lists = [firstList([admin('ada'), ...Array.from({ length: 99 }, (_, i) => user(`u${i}`))])];
  while (lists.length < DAYS) lists.push(signedBy(nextList([lists.at(-1)!], {}), 'ada'));
  const { ada, hosts } = lab(lists.at(-1));
  for (const host of hosts) {
    let calls = 0;
    host.history = async (after) => {
      if (++calls % 50 === 0) return new Promise(() => {});
      const from = lists.findIndex(({ hash }) => hash === after) + 1;
      return lists.slice(from, from + 40);
    };
  }
  const { past } = await survey(ada);
  expect(past.length).toBe(DAYS);
  expect(formatHistory(past).length).toBeLessThan(HISTORY_FILE_BYTES);
}, 300_000);
