/** The thief's steps. It copies disks at any time, and uses them once the key is protected. */
import { decodeChange } from '../../../src/mpc/certificate/consents.ts';
import { configHashAfter, RETIRED_HASH } from '../../../src/mpc/certificate/history.ts';
import { proofsCodec } from '../../../src/mpc/certificate/state-proof.ts';
import { CHANGE_TOPIC, encodeChanges } from '../../../src/mpc/changes/wire.ts';
import { keyConfigOf } from '../../../src/mpc/key-config.ts';
import { createEntry, isHolder, type KeyEntry } from '../../../src/mpc/keys/key-entry.ts';
import type { Rng } from '../random.ts';
import type { Host } from '../sessions/host.ts';
import { shareOf } from './census.ts';
import { command, doctor, isSoundGroup, refreshKey, repairKey, reshareKey } from './commands.ts';
import { FORGED_RULES, forgeChange, forgeLink, forgeProofs } from './forgery.ts';
import { recover, refresh, repair, restore, swap } from './operators.ts';
import { recoverKey } from './remedies.ts';
import type { Step } from './steps.ts';
import type { Claim } from './thief.ts';
import type { World } from './world.ts';

/** Only in the toy suite does every use of a share go through the suite. */
export const steal: Step = (world, rng) => {
  if (world.plan.suite !== 'ed25519') return;
  const hosts = rng.shuffled(world.honest).filter(({ staysDown }) => !staysDown);
  for (const host of hosts.slice(0, rng.pick([1, 2, hosts.length, hosts.length])))
    world.thief.copy(host);
};

interface Scene {
  /** An honest host that the impostors can reach, and its state of the key. */
  readonly target: Host;
  readonly entry: KeyEntry;
  readonly impostor: Host;
}

/** Defines a step in which the thief poses as `whom`, if it can, with one of these claims. */
const raid =
  (
    whom: 'a holder' | 'an outsider' | 'everyone',
    claims: readonly Claim[],
    run: (world: World, rng: Rng, scene: Scene) => Promise<unknown>,
  ): Step =>
  async (world, rng) => {
    const { thief } = world;
    const [target] = rng.shuffled(world.online);
    const entry = target && world.entryOf(target);
    if (!target || !entry || !world.recovery.isInForce) return;
    const hasShareOf = (host: Host): boolean =>
      world.census.links.some((link) => thief.shares.has(shareOf(host, link)));
    const rank = (host: Host): number =>
      2 * Number(isHolder(entry.key, host.id) === (whom === 'a holder')) +
      Number(hasShareOf(host) && entry.isRestored);
    const victims = rng
      .shuffled(thief.victims)
      .filter((host) => host !== target && (!thief.isExposed(host) || toleratesExposed(world)))
      .sort((a, b) => rank(b) - rank(a))
      .slice(0, whom === 'everyone' ? Infinity : 1);
    if (victims.length === 0) return;
    await thief.impersonate(rng, victims, rng.pick(claims), () =>
      run(world, rng, { target, entry, impostor: rng.pick(thief.impostors) }),
    );
  };

/** With a current share, the thief is a faulty holder, so the budget for holders applies to it. */
const isSoundWithExposed = (world: World, threshold: number, holders: readonly Host[]): boolean =>
  isSoundGroup(
    world,
    threshold,
    holders,
    (host) => world.isFaulty(host) || world.thief.isExposed(host),
  );

const toleratesExposed = (world: World): boolean =>
  world.online.every((host) => {
    const { threshold = 0, changes } = world.viewOf(host) ?? {};
    return !changes && isSoundWithExposed(world, threshold, world.holdersOn(host));
  });

const ANY_CLAIM: readonly Claim[] = ['old shares', 'current shares', 'no share'];
const SOME_SHARES: readonly Claim[] = ['old shares', 'current shares', 'current shares'];

export const askRepair = raid('a holder', ['old shares', 'no share'], (world, _rng, { impostor }) =>
  repairKey(world, impostor, impostor),
);

export const joinRefresh = raid('a holder', ANY_CLAIM, (world, rng, { target, impostor }) =>
  refreshKey(world, rng.pick([target, target, impostor])),
);

export const joinReshare = raid(
  'an outsider',
  ANY_CLAIM,
  async (world, rng, { target, entry, impostor }) => {
    const { threshold } = entry.key;
    const others = rng.shuffled(world.list).filter((host) => world.reaches(target, host));
    const holders = [...others.slice(0, threshold), ...world.hostsOf([impostor.id])];
    if (isSoundWithExposed(world, threshold, holders))
      await reshareKey(world, target, threshold, holders);
  },
);

export const joinRecovery = raid('a holder', ANY_CLAIM, async (world, _rng, { target }) => {
  const hosts = world
    .holdersOn(target)
    .map((host) => world.thief.impostorOf(host.id) ?? host)
    .filter((host) => world.reaches(target, host));
  await world.recovery.unlock(hosts);
  await recoverKey(world, hosts);
});

/** Sends receipts, also for a snapshot, and to hosts that are restored meanwhile. */
export const vouch = raid('everyone', SOME_SHARES, async (world, rng, { target }) => {
  await restore(world, rng);
  await (rng.chance(0.5) ? doctor(world, target) : world.snapshots.save(target));
});

/** The impostors consent to looser rules, or to the key's retirement. */
export const outvote = raid('everyone', SOME_SHARES, async (world, rng) => {
  const { keyId: key, thief } = world;
  const retires = rng.chance(0.3);
  for (const host of thief.impostors) {
    await command(world, host, retires ? 'key retire' : 'key rules', (party, signal) =>
      retires ? party.retireKey({ key }) : party.changeRules({ key, ...FORGED_RULES }, signal),
    );
  }
});

/** Sends the consents of all stolen identities to looser rules, or to the removal of a holder. */
export const stuffBallot = raid(
  'a holder',
  SOME_SHARES,
  async (world, rng, { target, entry, impostor }) => {
    const { thief, adversary } = world;
    const { key, changeCount } = entry;
    const removed = rng.pick(key.parties);
    const parties = key.parties
      .filter((party) => party !== removed)
      .map((party, i) => ({ ...party, index: i + 1 }));
    const removes = rng.chance(0.6) && parties.length >= key.threshold;
    const requesters = key.requesters.filter((peer) => peer !== removed.peerId);
    const config = { ...key, ...FORGED_RULES, ...(removes && { parties, requesters }) };
    const change = forgeChange(
      world,
      [...thief.victims, ...adversary.hosts],
      key,
      changeCount,
      config,
    );
    const proofs = forgeProofs(world, entry, configHashAfter(decodeChange(change.body)));
    const body = encodeChanges([{ ...change, denials: [], proofs: proofsCodec.encode(proofs) }]);
    world.say(`the thief forges consents to looser rules${removes ? ' and other holders' : ''}`);
    for (const host of world.online) adversary.send(impostor, host, CHANGE_TOPIC, body);
    // The impostor's own service then proposes the reshare, when it is its turn.
    adversary.send(target, impostor, CHANGE_TOPIC, body);
    if (removes) await world.pass(120_000);
  },
);

/** Signs a change, a retirement or a link with every stolen identity. The impostors then adopt it. */
export const counterfeit = raid('everyone', SOME_SHARES, async (world, rng, { entry }) => {
  const { thief, adversary } = world;
  const { key, state, changeCount } = entry;
  const signers = [...thief.impostors, ...thief.victims, ...adversary.hosts];
  const forgers = world
    .holdersOf(key)
    .flatMap(({ id }) => signers.find((one) => one.id === id) ?? []);
  if (forgers.length < key.threshold || entry.retirement !== undefined) return;
  const kind = rng.pick(['change', 'retirement', 'link', 'link']);
  const config = kind === 'change' ? keyConfigOf({ ...key, ...FORGED_RULES }) : null;
  const change = forgeChange(world, forgers, key, changeCount, config);
  const forged =
    kind === 'link'
      ? forgeLink(world, forgers, entry, key.epoch + 1)
      : createEntry(
          { ...state, changes: [...state.changes, change], config: config ?? state.config },
          entry,
        );
  if (forged === undefined) return;
  world.say(`the thief forges a ${kind}`);
  if (kind === 'link') thief.forgedLinks.add(forged.key.sid);
  const proofs = forgeProofs(
    world,
    forged,
    kind === 'retirement' ? RETIRED_HASH : forged.configHash,
  );
  for (const host of [...world.online, ...thief.impostors])
    adversary.offer(host, forged, thief.impostors, proofs);
  if (kind === 'retirement') return;
  for (const host of thief.impostors) {
    await command(world, host, 'adopt the forgery', async () => {
      await host.process?.deps?.keyring.trust(forged.state);
    });
  }
});

/** Operators drop a holder from their lists for a while, and the thief strikes meanwhile. */
export const exploitOmission: Step = async (world, rng) => {
  const { recovery, online } = world;
  const [holder] = rng.shuffled(online.flatMap((host) => world.holdersOn(host)));
  const isAgreed = new Set(online.map((host) => world.entryOf(host)?.configHash)).size === 1;
  if (holder === undefined || !isAgreed || !recovery.isInForce) return;
  const list = recovery.list.filter(({ peerId }) => peerId !== holder.id);
  for (const host of online)
    await command(world, host, `recovery set without ${holder.name}`, (party) =>
      party.setRecoveryList(list),
    );
  await rng.pick([askRepair, joinRefresh, counterfeit])(world, rng);
  await recovery.set(online);
};

/** With the identity keys of both ends, the thief can relay and read a connection. */
export const wiretap: Step = async (world, rng) => {
  const { thief } = world;
  if (!world.recovery.isInForce || thief.victims.length < 2) return;
  world.say("the thief relays its victims' connections during the next command");
  thief.tapped = thief.victims;
  await rng.pick([refresh, repair, repair, swap, recover])(world, rng);
  thief.tapped = [];
};
