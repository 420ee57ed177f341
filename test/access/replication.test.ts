/** Single scenarios on the simulator's hosts. test/sim/access combines them at random. */
import { expect, it, vi } from 'vitest';
import { encodeSignedList, nextList, type SignedList } from '../../src/access/list.ts';
import { syncRpc } from '../../src/access/replication/wire.ts';
import { type Host, World } from '../sim/access/world.ts';
import { createRng } from '../sim/random.ts';
import { admin, firstList, signedBy, user } from './support.ts';

const first = firstList([admin('lead1')]);
const withUser = (parent: SignedList, name: string) =>
  signedBy(nextList([parent], { users: [admin('lead1'), user(name)] }), 'lead1');
const stateOf = ({ lists }: Host) => [lists!.mode, lists!.current?.hash];

async function cluster(initialized = 3) {
  const world = new World(createRng(1));
  const [a, b, c] = [world.newHost(), world.newHost(), world.newHost()];
  world.hosts = [a, b, c];
  const install = (host: Host, list: SignedList) =>
    Promise.all([host.lists!.install(list), world.deliver()]);
  await world.heal();
  for (const host of world.hosts.slice(0, initialized)) await install(host, first);
  return { world, a, b, c, install };
}

it('takes its first list only from its owner or its invitation', async () => {
  const { world, a, b, c } = await cluster(1);
  const planted = firstList([admin('intruder')]);
  b.handler = async () =>
    syncRpc.response.encode({
      head: planted.hash,
      isSuspended: false,
      address: null,
      lists: [encodeSignedList(planted)],
    });
  world.announce(b, 'changed');
  await world.deliver();
  await expect(c.lists!.submit(signedBy(first, 'lead1'))).rejects.toThrow('has no access list');
  expect(stateOf(c)).toEqual(['none', undefined]);
  await world.start(c, { hash: first.hash, inviter: a.id });
  // The invitation file is gone by the next start.
  await world.start(c);
  await world.deliver();
  expect(stateOf(c)).toEqual(['serving', first.hash]);
});

it('fetches a long history in pages', async () => {
  const { world, a, b, c } = await cluster();
  await world.stop(c);
  let last = first;
  for (let i = 0; i < 300; i++) {
    last = withUser(last, `user${i}`);
    await a.lists!.submit(last);
  }
  await world.deliver();
  await world.start(c);
  const served: unknown[] = [];
  c.lists!.onChange(() => c.lists!.mode === 'serving' && served.push(c.lists!.current!.hash));
  await world.deliver();
  expect(served).toEqual([last.hash]);
  expect(stateOf(b)).toEqual(['serving', last.hash]);
});

it('lets no majority choose between rival histories', async () => {
  const { world, a, b, c } = await cluster();
  await world.stop(b);
  await world.stop(c);
  await a.lists!.submit(signedBy(nextList([first], { users: [admin('lead2')] }), 'lead1'));
  const rival = withUser(first, 'intruder');
  const report = { head: rival.hash, isSuspended: false, address: null };
  world.hosts.push(world.newHost(), world.newHost());
  for (const host of [b, ...world.hosts.slice(3)])
    host.handler = async () =>
      syncRpc.response.encode({ ...report, lists: [encodeSignedList(rival)] });
  await world.start(c);
  await world.deliver();
  expect(stateOf(c)).toEqual(['forked', first.hash]);
});

it('waits ten seconds for a member that is down', async () => {
  const { world, a, b } = await cluster();
  await world.stop(b);
  await world.start(a);
  await world.deliver();
  expect(() => a.lists!.serving()).toThrow('still fetching');
  await world.wait();
  expect(a.lists!.serving()).toEqual(first.list);
});

it('lets owners replace a list whose administrator was stolen', async () => {
  const { world, a, b, c, install } = await cluster();
  const stolen = withUser(first, 'thief');
  await a.lists!.submit(stolen);
  await world.deliver();
  await expect(a.lists!.install(first)).rejects.toThrow('already replaced');
  const fresh = firstList([admin('lead2')], { serial: 3 });
  await install(a, fresh);
  await install(b, fresh);
  expect([a, c].map(stateOf)).toEqual([
    ['serving', fresh.hash],
    ['forked', stolen.hash],
  ]);
  await expect(a.lists!.submit(stolen)).rejects.toMatchObject({ code: 'CONFLICT' });
});

it('stays suspended after a site restore until owners resume', async () => {
  const { world, a, b, c } = await cluster();
  const later = withUser(first, 'dev1');
  for (const host of world.hosts) await world.stop(host);
  for (const host of world.hosts) await world.restore(host, host.disk);
  await world.heal();
  expect(() => a.lists!.serving()).toThrow('was restored');
  await expect(a.lists!.submit(later)).rejects.toThrow('was restored');
  await a.lists!.catchUp([first, later, signedBy(withUser(later, 'intruder'), 'dev1')]);
  await a.lists!.resume(a.lists!.current!.hash);
  await world.deliver();
  expect(stateOf(c)).toEqual(['suspended', later.hash]);
  await b.lists!.resume(b.lists!.current!.hash);
  await world.deliver();
  expect(stateOf(c)).toEqual(['serving', later.hash]);
});

it.each(['admitting', 'removing'])('is not resumed by a voter %s members', async (change) => {
  const { world, a, b, c } = await cluster();
  await world.stop(b);
  await world.restore(c, c.disk);
  if (change === 'removing') world.hosts = [a, c];
  else {
    const puppet = world.newHost();
    world.hosts.push(puppet);
    await world.start(puppet, { hash: first.hash, inviter: a.id });
  }
  world.membersChanged();
  await world.deliver();
  await world.start(c);
  await world.deliver();
  await world.wait();
  expect(stateOf(c)).toEqual(['suspended', first.hash]);
});

it('keeps a removal that it cannot store, whatever the removed administrator sends', async () => {
  const { world, a, b, c } = await cluster();
  const answerWith = (host: Host, list: SignedList) => {
    const report = { head: list.hash, isSuspended: false, address: null };
    host.handler = async () =>
      syncRpc.response.encode({ ...report, lists: [encodeSignedList(list)] });
    world.announce(host, 'changed');
    return world.deliver();
  };
  const removal = signedBy(nextList([first], { users: [admin('lead2')] }), 'lead1');
  const rival = withUser(first, 'intruder');
  for (const host of [a, b]) await world.stop(host);
  world.excused = c;
  const changed = vi.fn();
  c.lists!.onChange(changed);
  const write = vi.spyOn(c.disk, 'set').mockImplementation(() => {
    throw new Error('disk full');
  });
  await answerWith(a, removal);
  await world.stop(a);
  await answerWith(b, rival);
  await world.stop(b);
  expect(() => c.lists!.serving()).toThrow('cannot store');
  write.mockRestore();
  await expect(c.lists!.submit(rival)).rejects.toMatchObject({ code: 'CONFLICT' });
  await world.wait();
  expect(stateOf(c)).toEqual(['serving', removal.hash]);
  // The first call cancels the requests that are running under the outdated list.
  expect(changed.mock.calls).toMatchObject([[{ adopted: [] }], [{ adopted: [{}] }]]);
});
