/** The keys of users with `keys:PREFIX`, against a compromised host. */

import { expect, it, vi } from 'vitest';
import { completeRequest } from '../../src/mpc/protocols/dkg/ownership.ts';
import { admin, firstList, user } from '../access/support.ts';
import { forever, type TestNode, until } from '../mpc/service/cluster.ts';
import { idsOf } from '../mpc/service/key-fixture.ts';
import { listsOf } from '../mpc/service/users-fixture.ts';
import { FORGERIES, World } from './owned/world.ts';

const name = 'customer-1';

it('creates only the key that the user requested', async () => {
  const world = await World.start(3);
  for (const [what, forgery] of Object.entries(FORGERIES))
    expect(new Set(await world.forge({ name }, forgery)), what).toEqual(new Set(['owner']));
  expect(await world.forge({ name }, {})).toEqual(['accepted', 'accepted']);
});

it('does not give the name to an aborted key that is completed later', async () => {
  const world = await World.start(3);
  const { nodes } = world.cluster;
  const certificate = await world.completeInSecret({ name });
  const [twin] = await Promise.all(nodes.map(({ deps }) => deps.keyring.add(certificate)));
  const twinId = twin!.entry.key.keyId;
  // Another holder may have confirmed it to the user, so the honest shares must suffice for its ID.
  await until('the shares are active', () =>
    world.honest.every(({ party }) => party.key(twinId).status === 'active'),
  );
  const { keyId } = await world.create(world.honest[0]!, { name });
  expect(keyId).not.toBe(twinId);
  await until('all have the key', () => nodes.every(({ deps }) => deps.keyring.size === 2));
  await world.restart(world.honest[0]!);
  for (const { party } of world.honest) expect(party.key(name).keyId).toBe(keyId);
  expect(await world.misuse(name, 'shop', twinId)).toEqual(['evidence', 'evidence']);
  expect(await world.misuse('customer-2', 'shop', keyId)).toEqual(['evidence', 'evidence']);
  expect(await world.misuse(name, 'shop')).toEqual(['accepted', 'accepted']);
});

it('gives the name to an aborted key if no retry has taken it for ten minutes', async () => {
  const world = await World.start(3);
  const [a, b] = world.honest as readonly [TestNode, TestNode];
  const certificate = await world.completeInSecret({ name });
  const silent = await world.join();
  const retry = await world.interrupt(a, { name, participants: idsOf([a, b, silent]) }, silent);
  await world.cluster.kill(silent);
  const { keyId } = (await a.deps.keyring.add(certificate)).entry.key;
  await b.deps.keyring.add(certificate);
  const namedLater = ({ clock, deps }: TestNode) => {
    const later = vi.spyOn(clock, 'wallMs').mockReturnValue(clock.wallMs() + 660_000);
    const named = deps.keyring.byName(name).map(({ key }) => key.keyId);
    later.mockRestore();
    return named;
  };
  // The silent holder may have completed the retry.
  expect([a, b].map(namedLater)).toEqual([[], []]);
  await a.party.sessions.cancel(retry);
  await until('it has the name', () => [a, b].every((node) => namedLater(node)[0] === keyId));
  expect(a.deps.keyring.byName(name)).toEqual([]);
});

it('does not let a forged ordinary key take the name from such a key', async () => {
  const world = await World.start(3);
  const { faulty, cluster } = world;
  const { deps, clock } = world.honest[0]!;
  const owned = await world.completeInSecret({ name });
  const mole = await world.join();
  const participants = idsOf([faulty, mole]);
  cluster.net.tamper = ({ from, to }) =>
    participants.includes(from!) === participants.includes(to!) ? 'pass' : 'drop';
  // The two hosts ignore the prefix.
  for (const node of [faulty, mole]) {
    const current = listsOf(node).current!;
    const users = current.list.users.filter((user) => user.name !== 'shop');
    const list = { ...current.list, users };
    vi.spyOn(listsOf(node), 'current', 'get').mockReturnValue({ ...current, list });
  }
  const request = { name, suite: 'ed25519', threshold: 2, participants };
  const forged = await faulty.party.createKey(request, forever());
  const { keyId } = (await deps.keyring.add(owned)).entry.key;
  vi.spyOn(clock, 'wallMs').mockReturnValue(clock.wallMs() + 660_000);
  await deps.keyring.add(faulty.deps.keyring.get(forged.keyId).certificate);
  const named = deps.keyring.byName(name).map(({ key }) => key.keyId);
  vi.restoreAllMocks();
  expect(named).toEqual([keyId]);
});

it('creates an interrupted name once its silent holder is removed', async () => {
  const world = await World.start(3);
  const [via, other] = world.honest;
  const silent = await world.join();
  await world.interrupt(via!, { name }, silent);
  await expect(world.create(via!, { name, timeoutMs: 200 })).rejects.toThrow('still being created');
  await world.remove(silent);
  const { keyId, parties } = await world.create(via!, { name });
  expect(parties).toHaveLength(3);
  expect(await world.create(other!, { name })).toMatchObject({ keyId });
});

it('keeps the guard, and reserves the prefix', async () => {
  const world = await World.start(3);
  const { party } = world.faulty;
  await world.create(world.faulty, { name });
  const unsigned = party.sign({ key: name, message: new Uint8Array(1), fresh: false }, forever());
  await expect(unsigned).rejects.toThrow('is guarded');
  const change = party.changeRules({ key: name, guard: null }, forever());
  await expect(change).rejects.toThrow('cannot be unguarded');
  const ordinary = { name: 'customer-2', suite: 'ed25519', threshold: 2, parties: 3 };
  await expect(party.createKey(ordinary, forever())).rejects.toThrow('is reserved');
});

it('accepts a key from a host and a removed one only when a second host sends it', async () => {
  const world = await World.start(4);
  const { cluster, faulty } = world;
  const [removed, witness, late] = world.honest;
  await cluster.kill(late!);
  await world.create(faulty, { name, participants: idsOf([faulty, removed!]) });
  const { certificate } = faulty.deps.keyring.get(name);
  cluster.removed.add(removed!.peerId);
  const { keyring } = late!.deps;
  await expect(keyring.add(certificate, { from: faulty.peerId })).rejects.toThrow('a second host');
  expect(await keyring.add(certificate, { from: witness!.peerId })).toMatchObject({ added: true });
});

it('reports the keys that one host could have created before the hardening', async () => {
  const world = await World.start(5);
  const { cluster, faulty } = world;
  const [b, c, mole, otherMole] = world.honest as readonly [TestNode, TestNode, TestNode, TestNode];
  const create = (suffix: string, threshold: number, ...holders: TestNode[]) =>
    world.create(faulty, { name: name + suffix, threshold, participants: idsOf(holders) });
  await create('-honest', 2, faulty, b, c);
  await create('-outvoted', 3, faulty, b, mole);
  await create('-pair', 2, faulty, mole);
  await create('-two-members', 2, faulty, b, mole);
  await create('-two-moles', 2, faulty, mole, otherMole);
  const ordinary = { name: 'release', suite: 'ed25519', threshold: 2 };
  await faulty.party.createKey({ ...ordinary, participants: idsOf([faulty, mole]) }, forever());
  // The first holders still have their shares after a reshare.
  const reshare = { key: `${name}-pair`, threshold: 2, participants: idsOf([faulty, b, c]) };
  await faulty.party.changeKey(reshare, forever());
  await until('the reshare', () => c.party.key(reshare.key).parties.length === 3);
  await until('all keys', () => c.deps.keyring.size === 6);

  for (const { peerId } of [mole, otherMole]) cluster.removed.add(peerId);
  const listed = () => c.party.unverifiedKeys().map((key) => key.name.replace(name, ''));
  const forged = ['-pair', '-two-members', '-two-moles', 'release'];
  expect(listed()).toEqual(forged);
  cluster.endorsedHosts = new Set(idsOf([faulty, b, c]));
  // Hosts that are replaced after the hardening stay trusted.
  for (const { peerId } of [faulty, b]) cluster.removed.add(peerId);
  expect(listed()).toEqual(forged);
  expect(c.party.key(reshare.key).unverifiedHolders).toEqual([mole.peerId]);
  expect(c.party.key(`${name}-honest`)).not.toHaveProperty('unverifiedHolders');
});

it('reports a name with two keys as ambiguous, unless it helped to create both', async () => {
  const world = await World.start(4);
  const [b, c, other] = world.honest as readonly [TestNode, TestNode, TestNode];
  const options = { name, participants: idsOf([world.faulty, b]) };
  const participants = [...options.participants, c.peerId];
  const certificate = await world.completeInSecret({ name, participants });
  const twinId = (await other.deps.keyring.add(certificate)).entry.key.keyId;
  // An ordinary key would keep its name after this time.
  vi.spyOn(other.clock, 'wallMs').mockReturnValue(other.clock.wallMs() + 660_000);
  const { keyId } = await world.create(b, options);
  for (const { deps } of [b, c]) await deps.keyring.add(certificate);
  await until('both keys', () => [c, other].every(({ deps }) => deps.keyring.size === 2));
  vi.mocked(other.clock.wallMs).mockRestore();
  expect(b.party.key(name).keyId).toBe(keyId);
  const ambiguous = { code: 'CONFLICT', details: { keyIds: [keyId, twinId].sort() } };
  for (const { party } of [c, other])
    await expect(party.exportKey(name, 'pem')).rejects.toMatchObject(ambiguous);
  await expect(world.create(other, options)).rejects.toMatchObject(ambiguous);
  for (const id of [keyId, twinId]) expect(other.party.key(id).keyId).toBe(id);
  await world.faulty.deps.keyring.add(certificate);
  await until('active shares', () =>
    [b, c].every(({ party }) => party.key(twinId).status === 'active'),
  );
  expect(await world.misuse(twinId, 'shop')).toEqual(['accepted', 'accepted']);
  await other.deps.keyring.forget([twinId], twinId);
  expect(other.party.key(name).keyId).toBe(keyId);
});

it('chooses three holders among four fixed hosts, of which one may be offline', async () => {
  const world = await World.start(5);
  const { cluster, faulty } = world;
  const candidatesOf = (one: string) =>
    completeRequest({ name: one, parties: 3 }, cluster.roster()).candidates;
  const names = Array.from({ length: 99 }, (_, i) => `customer-${i}`);
  const options = {
    name: names.find((one) => !candidatesOf(one).includes(faulty.peerId))!,
    parties: 3,
  };
  expect(await world.forge(options, {})).toEqual(['owner', 'owner']);
  await cluster.kill(world.honest[0]!);
  const { parties } = await world.create(faulty, options);
  expect(parties.map(({ peerId }) => peerId).sort()).toEqual(
    [...idsOf(world.honest.slice(1))].sort(),
  );
});

it.each([
  ['keys:customer', 'overlap'],
  ['keys:customer-eu-', 'overlap'],
  ['keys:client-*', 'invalid permission'],
  ['keys:', 'invalid permission'],
])('rejects %s beside keys:customer-', (permission, error) => {
  const shop = user('shop', { may: ['keys:customer-'] });
  expect(() => firstList([admin('root', { may: [permission] }), shop])).toThrow(error);
});
