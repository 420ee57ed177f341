import { describe, expect, it } from 'vitest';
import { createList } from '../../../src/access/list.ts';
import { BzzzError } from '../../../src/base/errors.ts';
import {
  addUser,
  applyFile,
  cosign,
  editUser,
  removeUsers,
  setQuorum,
} from '../../../src/cli/commands/users/edits.ts';
import { reviewLines } from '../../../src/cli/commands/users/run-change.ts';
import { admin, firstList, signedBy, user } from '../../access/support.ts';
import { exported, FIRST, lab, minus, namesIn, plus } from './lab.ts';

const unconfirmedBy = (name: string) => ({
  exit: 6,
  message: expect.stringContaining(`${name} did not confirm`),
});
const stall = () => new Promise<never>(() => undefined);

describe('confirmations', () => {
  it.each([
    ['a user', removeUsers(['bob'])],
    ['a permission', editUser('bob', { remove: { may: ['write'] } })],
    ['an administrator', editUser('max', { admin: false })],
    ['time', editUser('bob', { expires: 5_000 })],
    ["an administrator's sole control", setQuorum(2)],
  ])('withdrawing %s exits with 6 until a repetition reaches every host', async (_, edit) => {
    const { ada, attic, shed } = lab();
    shed.isOnline = false;
    await expect(ada.run(edit)).rejects.toMatchObject(unconfirmedBy('shed'));
    await expect(ada.run(edit)).rejects.toMatchObject(unconfirmedBy('shed'));
    shed.isOnline = true;
    expect(await ada.run(edit)).toMatchObject({ status: 'unchanged', unconfirmed: [] });
    expect([shed.head.hash, shed.head.list.serial]).toEqual([attic.head.hash, 2]);
  });

  it('still exits with 6 when a repeated --ttl gives a later time', async () => {
    const { ada, shed } = lab();
    shed.isOnline = false;
    for (const expires of [5_000, 6_000])
      await expect(ada.run(editUser('bob', { expires }))).rejects.toMatchObject({ exit: 6 });
  });

  it('only warns if a host misses a grant, but fails if all do', async () => {
    const { ada, shed, hosts } = lab();
    shed.isOnline = false;
    expect((await ada.run(addUser(user('cy')))).warnings.join()).toContain('shed did not confirm');
    for (const host of hosts) host.submit = stall;
    await expect(ada.run(addUser(user('di')))).rejects.toMatchObject({ exit: 6 });
  });

  it('needs a member that only one host reports', async () => {
    const { ada, cellar } = lab();
    cellar.members = [cellar, { peerId: 'peer-office', name: 'office' }];
    await expect(ada.run(removeUsers(['bob']))).rejects.toMatchObject(unconfirmedBy('office'));
  });

  it('lets administrators finish their own removal', async () => {
    const { ada, shed, hosts, users } = lab();
    shed.isOnline = false;
    await expect(ada.run(removeUsers(['ada']))).rejects.toMatchObject({ exit: 6 });
    shed.isOnline = true;
    for (const host of hosts)
      host.state = () => Promise.reject(new BzzzError('UNAUTHORISED', 'no'));
    await ada.run(removeUsers(['ada']));
    expect(users()).toBe('bob,max');
    await expect(ada.run(removeUsers(['bob']))).rejects.toMatchObject({ exit: 7 });
  });

  it.each([
    ['claims a conflict', { submit: () => Promise.reject(new BzzzError('CONFLICT', 'no')) }],
    ['stalls the change', { submit: stall }],
    ['stalls everything', { submit: stall, state: stall, keys: stall }],
  ])('removes the user elsewhere if the first host %s', async (_, lies) => {
    const { ada, attic, cellar, shed } = lab();
    Object.assign(attic, lies);
    await expect(ada.run(removeUsers(['bob']))).rejects.toMatchObject(unconfirmedBy('attic'));
    expect([cellar.head, shed.head].map(namesIn)).toEqual(['ada,max', 'ada,max']);
    expect(ada.reviewed).toHaveLength(1);
  });

  it.each(['review', 'onSigned'])('submits nothing if %s fails', async (hook) => {
    const { ada, users } = lab();
    const failing = { [hook]: () => Promise.reject(new Error('declined')) };
    await expect(ada.run(addUser(user('cy')), failing)).rejects.toThrow('declined');
    expect(users()).toBe('ada,bob,max');
  });
});

describe('concurrent changes', () => {
  it('submits in the order of the peer IDs', async () => {
    const { confirmed } = await lab().ada.run(addUser(user('cy')));
    expect(confirmed.map(({ name }) => name)).toEqual(['attic', 'cellar', 'shed']);
  });

  it('keeps both, whatever the order of the hosts in each link', async () => {
    const { ada, client, hosts, users } = lab();
    await Promise.all([
      ada.run(addUser(user('cy'))),
      client('max').run(addUser(user('di')), { hosts: hosts.toReversed() }),
    ]);
    expect(users()).toBe('ada,bob,cy,di,max');
  });

  it('retries although the first host falsely confirmed', async () => {
    const { ada, attic, cellar, shed } = lab();
    attic.submit = async () => undefined;
    const review = async () => {
      for (const host of [cellar, shed]) await host.submit(plus(FIRST, user('cy')));
    };
    await ada.run(removeUsers(['bob']), { review });
    expect([cellar.head, shed.head].map(namesIn)).toEqual(['ada,cy,max', 'ada,cy,max']);
  });
});

describe('a quorum of two', () => {
  const first = firstList([...FIRST.list.users, user('di')], { quorum: 2 });

  it('waits for a second administrator', async () => {
    const { ada, client, users } = lab(first);
    const { list, status } = await ada.run(addUser(user('cy')));
    expect([status, users()]).toEqual(['pending', 'ada,bob,di,max']);
    expect(await ada.run(cosign(list))).toMatchObject({ status: 'pending', list });
    await expect(client('bob').run(cosign(list))).rejects.toThrow('you cannot sign');
    const max = client('max');
    await max.run(cosign(list));
    expect(users()).toBe('ada,bob,cy,di,max');
    expect(max.reviewed.flatMap(reviewLines).join()).toMatch(/add user cy.*already signed by ada/);
    expect((await max.run(cosign(list))).status).toBe('unchanged');
  });

  it('removes an ordinary user with one signature, also through a reordered file', async () => {
    const { ada, users } = lab(first);
    const rest = [user('bob', { may: ['write', 'read'] }), admin('max'), admin('ada')];
    await ada.run(applyFile(await exported(firstList(rest, { quorum: 2 }))));
    await ada.run(removeUsers(['bob']));
    expect(users()).toBe('ada,max');
  });

  it('refuses a change that is unsigned, outdated or has a hidden parent', async () => {
    const { ada } = lab(first);
    const change = plus(first, user('cy'));
    await expect(ada.run(cosign(signedBy(change, 'eve')))).rejects.toThrow(
      'no administrator has signed',
    );
    const hidden = createList({ ...change.list, parents: [first.hash, FIRST.hash] });
    await expect(ada.run(cosign(signedBy(hidden, 'max')))).rejects.toThrow('not based on');
    await ada.run(removeUsers(['bob']));
    await expect(ada.run(cosign(change))).rejects.toThrow('not based on');
  });
});

describe('a merge', () => {
  const [left, right] = [plus(FIRST, user('cy')), minus(FIRST, 'bob')];

  it('shows each branch, and calls out a user whom one of them removed', async () => {
    const { ada, attic, cellar, shed, users } = lab();
    attic.reset(FIRST, left);
    cellar.reset(FIRST, right);
    await expect(ada.run(applyFile(await exported(left), { merge: true }))).rejects.toMatchObject({
      why: expect.stringContaining('user bob was removed on the branch'),
    });
    await ada.run(applyFile(await exported(minus(left, 'bob')), { merge: true }));
    expect(users()).toBe('ada,cy,max');
    expect(shed.head.list.parents).toEqual([left.hash, right.hash].sort());
    const shown = ada.reviewed.flatMap(reviewLines).join('\n');
    expect(shown).toContain(`(${left.hash.slice(0, 8)}):\n  remove user bob`);
    expect(shown).toContain(`(${right.hash.slice(0, 8)}):\n  add user cy`);
  });

  it('leaves out a forged branch', async () => {
    const { ada, attic, cellar, shed } = lab();
    attic.reset(FIRST, left);
    cellar.reset(FIRST, right);
    shed.reset(plus(FIRST, admin('eve'), 'eve'));
    const merge = applyFile(await exported(right), { merge: true });
    await expect(ada.run(merge)).rejects.toMatchObject(unconfirmedBy('shed'));
    expect(attic.head.list.parents).toEqual([left.hash, right.hash].sort());
  });

  it("does not wait for the signatures of a removed administrator's branch", async () => {
    const { ada, attic, cellar, shed } = lab();
    const removal = minus(FIRST, 'max');
    attic.reset(FIRST, minus(FIRST, 'ada', 'max'));
    cellar.reset(FIRST, removal);
    const merge = applyFile(await exported(removal), { merge: true, restore: ['ada'] });
    await expect(ada.run(merge)).rejects.toMatchObject(unconfirmedBy('attic'));
    expect([cellar, shed].map(({ head }) => head.list.serial)).toEqual([3, 3]);
  });
});
