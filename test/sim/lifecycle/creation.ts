/** Generates or imports the key. The first attempt may be disrupted, and the operators then retry. */
import type { KeyId } from '../../../src/base/brands.ts';
import type { KeyView } from '../../../src/mpc/api/responses.ts';
import { keyToJson, publicToJson } from '../../../src/mpc/keys/key-package.ts';
import { dealToyKey } from '../../support/toy-suite.ts';
import { testRandom } from '../../support/world.ts';
import type { Rng } from '../random.ts';
import type { Host } from '../sessions/host.ts';
import { shareRows } from './census.ts';
import { command } from './commands.ts';
import { maybeDisrupt } from './disruptions.ts';
import { ids, type World } from './world.ts';

const rulesOf = ({ plan: { guard, isCreatedGuarded } }: World) =>
  ({
    policy: 'auto',
    limits: { perMinute: 100 },
    ...(isCreatedGuarded && guard && { guard }),
  }) as const;

type Attempt = () => Promise<unknown>;

export async function createKey(world: World, rng: Rng): Promise<void> {
  const { plan, authority, recovery } = world;
  const holders = world.list.slice(0, plan.holders);
  const by = world.honest[0] as Host;
  const attempt = plan.isImported ? importing(world, holders) : generating(world, by, holders);
  const startAll = async (): Promise<KeyView | undefined> => {
    world.adversary.stance = 'cooperative';
    for (const host of world.list) host.start();
    await world.settle();
    return by.process?.party?.keys().find(({ status }) => status === 'active');
  };
  authority.requestRules(rulesOf(world));
  authority.requestHolders(plan.threshold, holders);
  await startAll();
  if (plan.protection !== 'never') {
    // A spare host may be forgotten, unless it could become a holder before the lists are set.
    const isListed = (host: Host): boolean =>
      holders.includes(host) || plan.protection === 'host by host' || rng.chance(0.7);
    for (const host of world.list.filter(isListed)) recovery.generate(host);
  }
  if (plan.protection === 'before creation') await recovery.set(world.list);
  if (plan.protection === 'before creation' && plan.steps.some(({ kind }) => kind === 'predate')) {
    await world.settle();
    await world.snapshots.saveInitial(by);
  }
  await maybeDisrupt(world, rng, attempt, plan.isImported ? 0.8 : plan.disruption);
  let key = await startAll();
  if (key === undefined) {
    await world.pass(60_000);
    key = (await startAll()) ?? (await attempt().then(startAll));
  }
  if (key === undefined) world.fail('ANSWER', 'the key cannot be created without faults');
  world.keyId = key.keyId as KeyId;
  if (plan.isCreatedGuarded) authority.bindHolders(holders);
  for (const row of world.list.flatMap(({ disk }) => shareRows(disk))) {
    if (!row.endsWith(key.keyId) && !row.endsWith(`${key.sessionId}`)) world.unrelatedRows.add(row);
  }
  // Without gossip, the other members would not learn of the key until they reconnect.
  for (const { process } of world.list.slice(plan.holders)) process?.party?.peerConnected(by.id);
  if (plan.protection === 'after creation') await recovery.set(world.list);
}

function generating(world: World, by: Host, holders: readonly Host[]): Attempt {
  const { suite, threshold } = world.plan;
  const request = {
    name: 'vault',
    suite,
    threshold,
    participants: ids(holders),
    ...rulesOf(world),
  };
  return () =>
    command(world, by, 'key create', (party, signal) => party.createKey(request, signal));
}

function importing(world: World, holders: readonly Host[]): Attempt {
  const { threshold, seed } = world.plan;
  const { groupKey, shares, verifyingShares } = dealToyKey(
    threshold,
    holders.length,
    testRandom(`${seed}`),
  );
  world.knowledge.addKey(groupKey, threshold, shares);
  const common = { suite: 'ed25519', verifyingKey: groupKey, minSigners: threshold } as const;
  const publicKeyPackage = publicToJson({
    ...common,
    verifyingShares: new Map(verifyingShares.map((point, i) => [i + 1, point])),
  });
  return async () => {
    for (const share of shares) {
      const host = holders[share.index - 1] as Host;
      if (world.isFaulty(host)) world.knowledge.expose(share);
      const keyPackage = keyToJson({
        ...common,
        ...share,
        verifyingShare: world.suite.verifyingShareOf(share),
      });
      const request = {
        name: 'vault',
        keyPackage,
        publicKeyPackage,
        participants: ids(holders),
        ...rulesOf(world),
      };
      await command(world, host, 'key import', (party, signal) => party.importKey(request, signal));
    }
  };
}
