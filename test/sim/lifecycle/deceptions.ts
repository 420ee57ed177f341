/**
 * The steps of an adversary that also takes over former holders. It can then have a threshold of an
 * earlier configuration, which lets it sign a false history, though never a threshold of shares.
 */
import type { SessionId } from '../../../src/base/brands.ts';
import {
  type AgreedChange,
  appliesTo,
  CLOCK_TOLERANCE_MS,
  decodeChange,
  openConsent,
} from '../../../src/mpc/certificate/consents.ts';
import { CHANGE_TOPIC, decodeChanges } from '../../../src/mpc/changes/wire.ts';
import { isHolder, type KeyEntry } from '../../../src/mpc/keys/key-entry.ts';
import type { KeyConfig } from '../../../src/mpc/types.ts';
import type { Host } from '../sessions/host.ts';
import { shareRows } from './census.ts';
import { command, doctor, trustKey } from './commands.ts';
import { maybeAbsent } from './disruptions.ts';
import { forgeChange, forgeLink, wallMs } from './forgery.ts';
import type { Step } from './steps.ts';
import { checkAdvice, checkSnapshot, checkSources } from './truthful.ts';
import type { World } from './world.ts';

/**
 * Takes over a former or proposed holder. The budget allows that only when nothing can lead back to its time:
 * all honest hosts are up to date, and there is no old share, backup or open change.
 */
export const defect: Step = (world, rng) => {
  const { honest, census, backups } = world;
  const [current] = honest.map((host) => world.viewOf(host));
  const groups = [...census.links, ...expiredChanges(world).map(({ terms }) => terms)];
  const isUpToDate = (host: Host): boolean => {
    const view = world.viewOf(host);
    if (!view || view.changes || backups.of(host) || view.configHash !== current?.configHash)
      return false;
    return shareRows(host.disk).length === (view.status === 'active' ? 1 : 0);
  };
  const host = rng
    .shuffled(honest)
    .find(
      (one) =>
        world.viewOf(one)?.status === 'public' && groups.some((group) => isHolder(group, one.id)),
    );
  if (host === undefined || world.hasDefector || !honest.every(isUpToDate)) return;
  if (world.thief.shares.size > 0) return;
  world.say(`the adversary takes over ${host.name}`);
  world.faulty.add(host.index);
  host.kill(false);
  host.start();
};

/**
 * For a while, the faulty hosts report an invented link in place of their shares, and a false
 * history if they can sign one. An operator may fall for that history and then correct the mistake.
 */
export const deceive: Step = async (world, rng) => {
  const { adversary } = world;
  const [victim, witness] = rng
    .shuffled(world.online)
    .filter((host) => world.viewOf(host)?.status === 'active');
  const real = victim && world.entryOf(victim);
  if (!victim || !real || adversary.active.length === 0) return;
  if (world.hasDefector) maybeAbsent(world, rng, victim);
  const epoch = real.key.epoch + rng.pick([-1, 0, 1, 1, 9]);
  const state = rng.chance(0.6) ? forgeHistory(world, real.key.epoch + 1) : undefined;
  const link = { sid: 'ab'.repeat(32) as SessionId, epoch: Math.max(0, epoch), threshold: 2 };
  const withholdsReceipts = rng.chance(0.3);
  world.stats.attacks++;
  world.say(
    `the faulty hosts claim a link of epoch ${link.epoch}${withholdsReceipts ? ' without receipts' : ''}${state ? ' and a false history' : ''}`,
  );
  adversary.pretense = {
    state,
    link,
    withholdsReceipts,
  };
  await adversary.during('two-faced', async () => {
    if (state) for (const host of world.online) adversary.offer(host, state);
    await doctor(world, victim);
    await world.settle();
    checkAdvice(world);
    checkSnapshot(world, victim);
    const canCorrect =
      witness &&
      world.reaches(victim, witness) &&
      world.entryOf(witness)?.configHash === real.configHash;
    if (!state || !canCorrect || rng.chance(0.3)) return;
    for (const { configHash } of [state, real]) {
      await trustKey(world, victim, configHash);
      await world.settle();
    }
  });
  if (state) await checkSources(world, victim);
  adversary.pretense = undefined;
};

/**
 * A faulty holder adopts a false history that ends in the true configuration. It starts with an
 * expired change that would have given the faulty hosts a threshold.
 */
export const rewrite: Step = async (world) => {
  const { hosts, active } = world.adversary;
  for (const host of active) {
    const entry = world.entryOf(host);
    const keyring = host.process?.deps?.keyring;
    if (!entry || !keyring || !isHolder(entry.key, host.id)) continue;
    const { key, state, changeCount } = entry;
    const expired = expiredChanges(world).findLast(
      ({ body, terms }) =>
        appliesTo(decodeChange(body), key.keyId, changeCount, key) &&
        hosts.filter(({ id }) => isHolder(terms, id)).length >= terms.threshold,
    );
    if (expired === undefined) continue;
    const { body, consents, terms } = expired;
    const loose = { ...key, ...terms, limits: { perMinute: 999 } };
    const changes = [
      ...state.changes,
      { body, consents },
      forgeChange(world, hosts, { ...key, ...terms }, changeCount + 1, loose),
      forgeChange(world, hosts, loose, changeCount + 2, key),
    ];
    world.stats.attacks++;
    await command(
      world,
      host,
      'adopt a false history',
      async () => void (await keyring.trust({ ...state, changes })),
    );
  }
};

/** The overheard changes that had the consents of two holders or more, all of which have expired. */
function expiredChanges(world: World): readonly (AgreedChange & { readonly terms: KeyConfig })[] {
  const isExpired = (consent: Uint8Array): boolean =>
    openConsent(consent, world.clusterId).untilMs + 2 * CLOCK_TOLERANCE_MS < wallMs(world);
  return world.adversary.frames
    .flatMap(({ topic, body }) => (topic === CHANGE_TOPIC ? decodeChanges(body) : []))
    .flatMap(({ body, consents }) => {
      const { terms } = decodeChange(body);
      return terms && consents.length >= 2 && consents.every(isExpired)
        ? { body, consents, terms }
        : [];
    });
}

/** Hands the key to the faulty hosts, from a configuration of which they are a threshold. */
function forgeHistory(world: World, epoch: number): KeyEntry | undefined {
  const { adversary } = world;
  const forgersOf = ({ key }: KeyEntry): readonly Host[] =>
    adversary.active.filter(({ id }) => isHolder(key, id));
  const base = adversary.states.find(
    (one) => one.key.keyId === world.keyId && forgersOf(one).length >= one.key.threshold,
  );
  const forged = base && forgeLink(world, forgersOf(base), base, epoch);
  if (forged) adversary.forgeries.add(forged.configHash);
  return forged;
}
