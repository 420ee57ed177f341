/** Which access lists a host gets from a backup, a snapshot, history files or an invitation. */
import { describe, expect, it } from 'vitest';
import { encodeSignedList, nextList, type SignedList } from '../../src/access/list.ts';
import { ACCESS_TABLE } from '../../src/access/replication/store.ts';
import { recentLists, SAVED_LISTS, suspendedRows } from '../../src/backup/access-lists.ts';
import { planAccess } from '../../src/backup/snapshot/restore-access.ts';
import type { PeerId } from '../../src/base/brands.ts';
import { laterLists } from '../../src/cli/commands/resume-history.ts';
import { listToInherit } from '../../src/node/users/lists.ts';
import { admin, CLUSTER, firstList, signedBy } from '../access/support.ts';
import { memoryKeyValue } from '../support/world.ts';
import { edited, openLists } from './lists.ts';

const first = firstList([admin('lead')]);
const second = edited(first, 'ann');
const third = edited(second, 'ben');
const rival = edited(second, 'cat');
const planted = firstList([admin('mallory')]);
const forged = edited(second, 'mallory', 'mallory');

const hashes = (lists: readonly SignedList[]): string[] => lists.map(({ hash }) => hash);

async function restored(chain: readonly SignedList[]) {
  const root = memoryKeyValue();
  for (const row of suspendedRows(chain)) await root.sub(ACCESS_TABLE).put(...row);
  return openLists(root);
}

it('saves only the end of a long history, and nothing that the owner has replaced', async () => {
  const chain = [first];
  while (chain.length < SAVED_LISTS + 5) chain.push(edited(chain.at(-1)!, 'ann'));
  const lists = await restored(chain);
  const saved = await recentLists(lists);
  expect(hashes(saved)).toEqual(hashes(chain.slice(5)));
  expect(await recentLists(await restored(saved))).toEqual(saved);
  await lists.install(planted);
  expect(hashes(await recentLists(lists))).toEqual([planted.hash]);
});

it('refuses users after a restore, until the owner resumes the list that was shown', async () => {
  const lists = await restored([first, second]);
  await lists.catchUp([third]);
  await expect(lists.resume(second.hash)).rejects.toThrow('has changed since it was reviewed');
  expect(() => lists.serving()).toThrow('this host was restored');
  await lists.resume(third.hash);
  expect(lists.serving()).toEqual(third.list);
});

it('takes the list of an invitation only if it has none', async () => {
  const invitation = { hash: planted.hash, inviter: 'inviter' as PeerId };
  expect(listToInherit(await openLists(memoryKeyValue(), invitation))).toBe(planted.hash);
  const root = memoryKeyValue();
  await (await openLists(root)).install(first);
  expect(listToInherit(await openLists(root, invitation))).toBe(first.hash);
});

describe('a snapshot restore', () => {
  const GAP = ['does not continue'];
  it.each([
    ['follows signed changes', second, [first, second, third], [first, second, third], []],
    ['keeps a list that is newer than the snapshot', second, [first], [first, second], []],
    ['keeps a list that the writer withheld', second, [], [second], []],
    ['ignores a forged successor', second, [second, forged], [second], GAP],
    ['ignores a planted chain', second, [planted], [second], GAP],
    ['stops at a gap', first, [third], [first], GAP],
    ['takes no list that the seal does not vouch for', undefined, [planted], [], ['not restored']],
    ['says nothing in a cluster without users', undefined, [], [], []],
  ])('%s', (_, sealed, accessLists, chain, warnings) => {
    const state = sealed ? { accessList: encodeSignedList(sealed) } : {};
    const plan = planAccess({ manifest: { clusterId: CLUSTER }, accessLists }, state);
    expect(hashes(plan.chain)).toEqual(hashes(chain));
    expect(plan.warnings).toEqual(warnings.map((text) => expect.stringContaining(text)));
  });
});

describe('history files', () => {
  const isPast = async (hash: string): Promise<boolean> => hash === first.hash;
  const later = (current: SignedList, files: Record<string, SignedList[]>): Promise<string[]> =>
    laterLists(current, new Map(Object.entries(files)), isPast).then(hashes);

  it('complement each other in any order, and may be outdated', async () => {
    expect(await later(first, { a: [third], b: [first, second] })).toEqual(hashes([second, third]));
    expect(await later(third, { a: [third], b: [first] })).toEqual([]);
  });

  it.each([
    ['have a gap', first, third],
    ['are on a rival branch', third, rival],
    ['are on a shorter rival branch', edited(third, 'dan'), rival],
    ['are forged', second, forged],
  ])('are refused if they %s', async (_, current, list) => {
    await expect(later(current, { a: [current], b: [list] })).rejects.toThrow(
      'b does not continue',
    );
  });

  it('are refused if they conflict, unless one has the merge', async () => {
    await expect(later(second, { a: [third], b: [rival] })).rejects.toThrow(
      'version 3 in a and version 3 in b',
    );
    const merge = signedBy(nextList([third, rival], {}), 'lead');
    expect(await later(second, { a: [third, merge], b: [rival] })).toEqual(hashes([third, merge]));
  });
});
