/** Bursts of requests for one key, which form sessions with several items, and the faults that hit them. */
import type { KeyInfo } from '../../../../src/mpc/types.ts';
import { IS_ECDSA } from '../mode.ts';
import type { Bursts } from '../plan.ts';
import type { Process } from '../process.ts';
import { messageOf, PER_MINUTE, requestSignature, requestSizeLimit } from '../requests.ts';
import type { World } from '../world.ts';
import { itemMessage, MESSAGE_BYTES } from './programs.ts';

/** What makes requests equal. */
export interface Ask {
  readonly message: Uint8Array;
  readonly path: string | undefined;
}

/** The simulator's ECDSA suite has no derivation. */
export const randomPath = ({ rng }: World): string | undefined =>
  IS_ECDSA || rng.chance(0.4) ? undefined : `m/${rng.below(3)}`;

export function scheduleBursts(world: World, bursts: Bursts): void {
  const { plan, rng } = world;
  // Bursts draw from one small pool, so that their sessions overlap.
  const pool = Array.from({ length: bursts.size + 2 }, (_, n) => randomAsk(world, n));
  const [first] = pool;
  if (first !== undefined && !IS_ECDSA) pool.push({ ...first, path: 'm/7' });
  let at = rng.between(0, plan.chaosMs / 2);
  if (bursts.changesRules)
    world.at(Math.max(0, at - rng.between(-5, 10) * plan.delay), () => limitSize(world));
  for (let i = 0; i < bursts.count; i++) {
    world.at(at, () => burst(world, rng.shuffled(pool).slice(0, 2 + rng.below(bursts.size - 1))));
    at += rng.between(0, rng.chance(0.6) ? 3 * plan.delay : plan.chaosMs / 5);
  }
}

function randomAsk(world: World, n: number): Ask {
  const { rng, plan, programs } = world;
  if (rng.chance(0.1)) return { message: messageOf(rng.below(plan.messages)), path: undefined };
  const some = (p: number) => (rng.chance(p) ? programs.hosts.filter(() => rng.chance(0.7)) : []);
  const isLong = plan.bursts?.changesRules === true && rng.chance(0.4);
  const message = itemMessage(n, {
    deniedBy: some(0.3),
    // The new rule should often arrive while a program is deciding on an item that it forbids.
    slowOn: isLong ? programs.hosts : some(0.3),
    slowMs: rng.pick([20, 200, 1_000]),
    isLong,
  });
  return { message, path: randomPath(world) };
}

/** Returns a random running holder of the initial key, preferably one that can form groups. */
function pickHolder(world: World): { process: Process; key: KeyInfo } | undefined {
  const { rng, programs, list } = world;
  const all = list.flatMap(({ process, id }) => {
    const [entry] = process?.deps?.keyring.list() ?? [];
    const isHolder = entry?.key.parties.some(({ peerId }) => peerId === id);
    return process?.party && process.runs && entry && isHolder ? [{ process, key: entry.key }] : [];
  });
  const grouping = all.filter(({ process }) => !programs.runsOn(process.host));
  const from = grouping.length > 0 && rng.chance(0.9) ? grouping : all;
  return from.length === 0 ? undefined : rng.pick(from);
}

function limitSize(world: World): void {
  const holder = pickHolder(world);
  if (holder !== undefined) requestSizeLimit(world, holder.process, holder.key, MESSAGE_BYTES);
}

function burst(world: World, asks: readonly Ask[]): void {
  const { rng, plan } = world;
  const holder = pickHolder(world);
  if (holder === undefined || world.peaceful) return;
  const { process, key } = holder;
  if (rng.chance(0.15)) exhaustRate(world, process, key, rng.below(asks.length));
  const fresh = rng.chance(0.1);
  const calls = asks.map(({ message, path }) => {
    // Only requests with close deadlines share a session.
    const timeoutMs = Math.round(plan.ttlMs * rng.pick([1, 1, 1, 1, 0.97, 0.93, 0.5, 0.1]));
    return requestSignature(world, process, key, message, { path, fresh, timeoutMs });
  });
  const midway = (): number => rng.between(0, rng.chance(0.8) ? 4 * plan.delay : 400);
  if (rng.chance(0.3)) world.at(midway(), () => rng.pick(calls).abort.abort());
  if (rng.chance(0.4)) world.at(midway(), () => interrupt(world, process));
}

/** Leaves some holders only a few tokens, which the requesters' shared count does not show. */
function exhaustRate(world: World, { host }: Process, { keyId }: KeyInfo, left: number): void {
  for (const { process } of world.list) {
    if (process?.party === undefined || process.host === host || world.rng.chance(0.3)) continue;
    const { rates } = process.party.kinds.sign.context;
    world.trace(process.host, `has ${left} tokens left`);
    rates.take(keyId, PER_MINUTE, process.clock().now(), PER_MINUTE - left);
  }
}

/** Stops the coordinator of a burst, or another host. */
function interrupt(world: World, coordinator: Process): void {
  const { rng, list } = world;
  if (world.peaceful) return;
  const host = rng.chance(0.7) ? coordinator.host : rng.pick(list);
  if (rng.chance(0.6)) {
    host.kill(rng.chance(0.5));
    return;
  }
  host.pause();
  world.at(rng.exponential(700), () => host.resume());
}
