import { describe, expect, it } from 'vitest';
import { createList, nextList } from '../../../src/access/list.ts';
import { addUser, removeUsers } from '../../../src/cli/commands/users/edits.ts';
import { forkWarnings, survey } from '../../../src/client/admin/survey.ts';
import { admin, firstList, signedBy, user } from '../../access/support.ts';
import { FIRST, lab, minus, namesIn, plus } from './lab.ts';

const FORGED = plus(FIRST, admin('eve'), 'eve');

describe('finding the current list', () => {
  it('ignores a successor that no administrator signed', async () => {
    const { ada, attic } = lab();
    attic.reset(FORGED);
    const found = await survey(ada);
    expect([found.base, found.branches, found.past]).toEqual([FIRST, [FIRST], [FIRST]]);
    expect(forkWarnings(found)).toEqual([expect.stringMatching(/^attic .* cannot be verified/)]);
  });

  it('advises finishing a replacement by the owners before it mentions the old history', async () => {
    const { ada, attic } = lab();
    attic.reset(firstList([admin('max')]));
    expect(forkWarnings(await survey(ada)).join()).toMatch(
      /owners.*stolen key; otherwise.*--history/,
    );
  });

  it('refuses a tie between two hosts, unless its own history decides', async () => {
    const { ada, attic, shed, client } = lab();
    await survey(ada);
    attic.reset(FORGED);
    shed.isOnline = false;
    await expect(survey(client('max'))).rejects.toMatchObject({ code: 'NO_QUORUM' });
    expect((await survey(ada)).base).toEqual(FIRST);
  });

  it('does not choose between two signed rivals', async () => {
    const { ada, attic, cellar, shed } = lab();
    attic.reset(FIRST, plus(FIRST, admin('eve')));
    cellar.reset(FIRST, minus(FIRST, 'max'));
    shed.isOnline = false;
    expect((await survey(ada)).base).toEqual(FIRST);
    await expect(ada.run(addUser(user('cy')))).rejects.toThrow('conflicting access lists');
  });

  it("follows the majority against a removed administrator's longer branch", async () => {
    const { ada, attic, hosts } = lab();
    await survey(ada);
    const removal = minus(FIRST, 'max');
    for (const host of hosts) host.reset(FIRST, removal);
    const users = [...FIRST.list.users, admin('eve')];
    attic.reset(FIRST, signedBy(nextList([FIRST, removal], { users }), 'max'));
    expect(await survey(ada)).toMatchObject({ base: removal, isContested: false });
  });

  it('does not offer a branch that would use up the serials', async () => {
    const { ada, attic } = lab();
    const parents = [FIRST.hash, FORGED.hash];
    await ada.run(removeUsers(['max']));
    const leap = signedBy(createList({ ...FIRST.list, parents, serial: 1_000_001 }), 'max');
    attic.reset(FIRST, leap, plus(leap, user('cy'), 'max'));
    expect((await survey(ada)).branches.map(namesIn)).toEqual(['ada,bob']);
  });

  it('brings lagging hosts up to date, and reports no fork', async () => {
    const { ada, cellar, shed, users } = lab();
    const second = minus(FIRST, 'bob');
    cellar.reset(FIRST, second);
    shed.reset(FIRST, second, plus(second, user('cy')));
    expect((await ada.run(addUser(user('di')))).warnings).toEqual([]);
    expect(users()).toBe('ada,cy,di,max');
  });

  it('never goes back behind a list that it has seen', async () => {
    const { ada, hosts, users } = lab();
    await ada.run(removeUsers(['bob']));
    for (const host of hosts) host.reset(FIRST);
    await ada.run(addUser(user('cy')));
    expect(users()).toBe('ada,cy,max');
  });

  it('demands a merge if the majority bypassed its own change', async () => {
    const { ada, attic, cellar } = lab();
    await ada.run(removeUsers(['max']));
    for (const host of [attic, cellar]) host.reset(FIRST, plus(FIRST, admin('eve')));
    await expect(ada.run(addUser(user('cy')))).rejects.toMatchObject({
      hint: expect.stringContaining('--merge'),
    });
  });

  it('follows a new chain from the owners, but never returns to an earlier one', async () => {
    const { ada, attic, cellar, hosts, client } = lab();
    const newcomer = client('ada');
    await survey(ada);
    const replacement = firstList([admin('ada')], { serial: 2 });
    for (const host of hosts) host.reset(replacement);
    for (const one of [ada, newcomer]) expect((await survey(one)).base).toEqual(replacement);
    for (const host of [attic, cellar]) host.reset(FIRST);
    expect(await survey(newcomer)).toMatchObject({ base: replacement, isContested: true });
    for (const host of hosts) host.reset(FIRST);
    expect(await survey(ada)).toMatchObject({ base: replacement, isContested: true });
  });

  it('keeps every list with its signatures, and has them while all hosts are down', async () => {
    const { ada, hosts, shed } = lab();
    const second = minus(FIRST, 'bob');
    const third = plus(second, user('cy'));
    for (const host of hosts) host.reset(FIRST, second, third);
    shed.reset({ ...third, signatures: [] });
    await survey(ada);
    for (const host of hosts) host.isOnline = false;
    expect((await survey(ada)).past).toEqual([FIRST, second, third]);
  });

  it('gives one slow host only one timeout', async () => {
    const { ada, attic } = lab();
    attic.reset(FORGED);
    let calls = 0;
    attic.history = async () => (++calls % 2 === 0 ? new Promise(() => {}) : [FIRST]);
    expect([(await survey(ada)).base, calls]).toEqual([FIRST, 2]);
  });

  it('stops reading an endless history', async () => {
    const { ada, attic } = lab();
    attic.reset(FORGED);
    attic.history = async () => [FIRST];
    expect((await survey(ada)).base).toEqual(FIRST);
  });
});
