/**
 * Checks S3, S6 and S7 for the items of a burst, on a cluster whose crashes and network faults have
 * ended. The burst has an item that policy programs deny, one on which they are slow, and one whose
 * client disconnects. A second host may request some of the same items at the same time.
 */
import type { KeyInfo } from '../../../../src/mpc/types.ts';
import type { Host } from '../host.ts';
import { type ClientRequest, requestSignature } from '../requests.ts';
import type { World } from '../world.ts';
import { type Ask, randomPath } from './bursts.ts';
import { itemMessage, type Treatment } from './programs.ts';

/** The time that the programs need for the slow item. The ordinary items must not wait for it. */
const SLOW_MS = 4_000;
/** Allows for an attempt with a holder that is down, and then for the lease of a competing session. */
const PROMPT_MS = 3_000;
const TIMEOUT_MS = 10_000;

const isOver = ({ response, error }: ClientRequest): boolean => (response ?? error) !== undefined;

/** @param holders the honest holders that are up. They are at least a threshold. */
export async function checkIndependence(
  world: World,
  key: KeyInfo,
  holders: readonly Host[],
): Promise<void> {
  const { rng, plan, programs, checker } = world;
  const ask = (treatment?: Treatment): Ask => ({
    message: itemMessage(1_000 + world.unique(), treatment),
    path: randomPath(world),
  });
  const ordinary = [ask(), ask()];
  const abandoned = ask();
  const others = [
    ask({ deniedBy: programs.hosts.filter(() => rng.chance(0.7)) }),
    ask({ slowOn: programs.hosts.filter(() => rng.chance(0.7)), slowMs: SLOW_MS }),
  ];
  const asks = [...ordinary, abandoned, ...(programs.hosts.length > 0 ? others : [])];
  const calls = new Map<ClientRequest, Ask>();
  const send = ({ process }: Host, some: readonly Ask[]): void => {
    if (process === undefined) throw new Error('the host is down');
    for (const one of some) {
      const options = { path: one.path, timeoutMs: TIMEOUT_MS };
      calls.set(requestSignature(world, process, key, one.message, options), one);
    }
  };
  const callsOf = (some: readonly Ask[]): readonly ClientRequest[] =>
    [...calls].flatMap(([call, one]) => (some.includes(one) ? [call] : []));
  const requireSigned = (call: ClientRequest, invariant: 'S3' | 'S7'): void => {
    if (call.response !== undefined) return;
    checker.fail(invariant, `${call.what} is ${call.error ?? 'not answered'} in a burst`);
  };

  world.hasItemFaults = true;
  const [first, second] = rng
    .shuffled(holders)
    .sort((a, b) => Number(programs.runsOn(a)) - Number(programs.runsOn(b)));
  if (first !== undefined) send(first, rng.shuffled(asks));
  const [left] = callsOf([abandoned]);
  world.at(rng.between(0, 3 * plan.delay), () => left?.abort.abort());
  if (second !== undefined && rng.chance(0.7)) {
    if (rng.chance(0.5)) await world.run(rng.between(0, plan.delay));
    const overlap = asks.filter((one) => one !== abandoned && rng.chance(0.7));
    send(second, rng.shuffled(overlap));
  }

  // A faulty signer can cost timeouts, and can complete a signature of its own.
  const isHonest = plan.cheat === undefined && plan.bursts?.lie === undefined;
  await world.run(isHonest ? PROMPT_MS : TIMEOUT_MS, () => callsOf(ordinary).every(isOver));
  for (const call of callsOf(ordinary)) requireSigned(call, 'S7');
  await world.run(2 * TIMEOUT_MS, () => [...calls.keys()].every(isOver));
  for (const [call, { message }] of calls) {
    const willing = holders.filter((host) => !programs.denies(host, message));
    if (call !== left && willing.includes(call.host) && willing.length >= key.threshold)
      requireSigned(call, 'S3');
  }
  world.hasItemFaults = false;
  programs.hurry();
  if (!isHonest || 2 * key.threshold <= key.parties.length) return;
  for (const one of ordinary) {
    const [a, b = a] = callsOf([one]);
    if (a?.response !== b?.response)
      checker.fail('S6', `${a?.what} and ${b?.what} differ without any fault`);
  }
}
