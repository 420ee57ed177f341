/** A name refers to the key that the access list gives it, whichever key a host received first. */
import { expect, it, onTestFinished } from 'vitest';
import type { KeyId } from '../../../src/base/brands.ts';
import { refreshReminders } from '../../../src/mpc/keys/key-age.ts';
import { maxAgeWarnings } from '../../../src/mpc/policy/max-age.ts';
import { admin, firstList, user } from '../../access/support.ts';
import { forever, restoreDisk, TestCluster, type TestNode, until } from './cluster.ts';
import { idsOf } from './key-fixture.ts';
import { listsOf, withAccessLists } from './users-fixture.ts';

const create = async (name: string, ...holders: TestNode[]): Promise<KeyId> => {
  const request = { name, suite: 'tdh2', threshold: 2, participants: idsOf(holders) } as const;
  return (await holders[0]!.party.createKey(request, forever())).keyId as KeyId;
};

async function giveName(keyId: KeyId, ...nodes: TestNode[]): Promise<void> {
  const users = [admin('root'), user('ada', { may: ['decrypt:files'] })];
  // `install` also waits ten seconds for the hosts that are offline.
  for (const node of nodes)
    void listsOf(node).install(firstList(users, { keys: [['files', keyId]] }));
  await until('the list is installed', () => nodes.every((node) => listsOf(node).current));
}

const received = (keyId: KeyId, ...nodes: TestNode[]) =>
  until('the key has arrived', () => nodes.every(({ deps }) => deps.keyring.byId(keyId)), 20_000);

/** Creates the key `files` while shed is offline. */
async function start() {
  const cluster = await TestCluster.start(4, {
    patchDeps: (_, deps) => withAccessLists(deps, undefined),
  });
  onTestFinished(() => cluster.stop());
  const [attic, cellar, office, shed] = cluster.nodes as [TestNode, TestNode, TestNode, TestNode];
  const holders = [attic, cellar, office];
  await cluster.kill(shed);
  const earlier = new Map(attic.disk);
  const real = await create('files', ...holders);
  await received(real, ...holders);
  /** Lets shed reach only attic, which pretends not to know the key. */
  async function isolate(): Promise<void> {
    for (const node of holders) await cluster.kill(node);
    restoreDisk(attic, earlier);
    for (const node of [attic, shed]) await cluster.boot(node);
  }
  return { cluster, attic, cellar, shed, holders, real, isolate };
}

it('takes the name from a key that an isolated host knew first', async () => {
  const { cluster, attic, cellar, shed, real, isolate } = await start();
  await isolate();
  // A host's own key keeps its name without the wait of ten minutes.
  const twin = await create('files', shed, attic);
  expect(shed.party.key('files').keyId).toBe(twin);
  const advice = () =>
    [...maxAgeWarnings(shed.party.keyAges(), 0), ...refreshReminders(shed.party.keyAges(), 0)].map(
      ({ command }) => command,
    );
  expect(advice()).toEqual(Array(2).fill('bzzz key refresh files'));

  await giveName(real, shed);
  expect(() => shed.party.key('files')).toThrow('key "files" not found');
  expect(advice()).toEqual(Array(2).fill(`bzzz key refresh ${twin}`));

  await cluster.boot(cellar);
  shed.party.peerConnected(cellar.peerId);
  await received(real, shed);
  expect(shed.party.findKey('files').keyId).toBe(real);
  expect(shed.party.key('files').shadowed).toBeUndefined();
  expect(shed.party.key(twin).shadowed).toBe(true);

  await shed.party.retireKey({ key: twin, wipe: true });
  expect(shed.party.key('files').status).not.toBe('retired');
});

it('does not help to create a key under a listed name', async () => {
  const { attic, shed, real, isolate } = await start();
  await isolate();
  await giveName(real, shed);
  await create('other', attic, shed);
  await expect(create('files', shed, attic)).rejects.toMatchObject({ code: 'CONFLICT' });
  await expect(create('files', attic, shed)).rejects.toThrow('a key named files already exists');
});

it('frees the name of a forgotten key that is still listed, also on a host that never had it', async () => {
  const { cluster, attic, shed, holders, real } = await start();
  await giveName(real, ...holders);
  for (const { party } of holders) await party.retireKey({ key: 'files' });
  await until('the key is retired', () =>
    holders.every(({ deps }) => deps.keyring.get(real).retirement),
  );
  for (const { party } of holders) {
    await party.retireKey({ key: 'files', wipe: true });
    await party.forgetKeys({ key: 'files' });
  }
  const next = await create('files', ...holders);
  expect(attic.party.key('files').keyId).toBe(next);

  await cluster.boot(shed);
  await received(next, shed);
  await giveName(real, shed);
  await until('the name is free', () => shed.deps.keyring.byName('files').length > 0, 20_000);
  expect(shed.party.key('files').keyId).toBe(next);

  for (const node of cluster.nodes) await cluster.kill(node);
  await cluster.boot(shed);
  if (listsOf(shed).current === undefined) await giveName(real, shed);
  expect(shed.party.key('files').keyId).toBe(next);
});

it('does not redirect a name to a key with a different name', async () => {
  const { attic, holders, real } = await start();
  await giveName(await create('files-2', ...holders), attic);
  expect(attic.party.key('files').keyId).toBe(real);
});
