/** Checks invariant S6 on a cluster whose faults and sessions have ended. */
import { toHex } from '../../../src/base/bytes.ts';
import { compareResults, openResult } from '../../../src/mpc/protocols/sign/machine/result.ts';
import type { KeyInfo } from '../../../src/mpc/types.ts';
import { ecdsaExtraMs } from './ecdsa/takeover.ts';
import type { Host } from './host.ts';
import { type ClientRequest, messageOf, requestSignature } from './requests.ts';
import type { World } from './world.ts';

/** Leaves time for a takeover from a paused requester. */
const timeoutOf = ({ plan }: World): number => plan.ttlMs + Math.ceil(ecdsaExtraMs(plan));

function send(
  world: World,
  { process }: Host,
  key: KeyInfo,
  message: Uint8Array,
  path?: string,
): ClientRequest {
  if (process === undefined) throw new Error('the host is down');
  return requestSignature(world, process, key, message, { path, timeoutMs: timeoutOf(world) });
}

async function signatureOf(world: World, call: ClientRequest): Promise<string | undefined> {
  await world.run(timeoutOf(world), () => (call.response ?? call.error) !== undefined);
  if (call.response === undefined)
    world.checker.fail('S3', `${call.what} is ${call.error ?? 'not answered'} after the faults`);
  return call.response;
}

/** Repeats every answered request on every holder. Each must return the signature at its address. */
export async function checkConvergence(
  world: World,
  key: KeyInfo,
  holders: readonly Host[],
): Promise<void> {
  const calls = world.requests.filter((call) => call.key?.keyId === key.keyId);
  for (const [address, { message, path }] of new Map(calls.map((call) => [call.address, call]))) {
    if (!address || message === undefined || world.items.mayBeForbidden(message)) continue;
    const [first] = world.records
      .of(holders, address)
      .map((bytes) => openResult(bytes, world.clusterId))
      .sort(compareResults);
    // The hosts that had the result may be gone for good.
    if (first === undefined) continue;
    for (const host of holders) {
      const signature = await signatureOf(world, send(world, host, key, message, path));
      if (signature !== toHex(first.record.signature))
        world.checker.fail('S6', `${host.name} does not return the signature at ${address}`);
    }
  }
}

/**
 * Pauses a requester at a random point of its session, while its client retries on another host.
 * When it resumes, it must not make a second signature from the shares that have waited for it.
 */
export async function checkPausedRequester(
  world: World,
  key: KeyInfo,
  holders: readonly Host[],
): Promise<void> {
  const [paused, other] = world.rng.shuffled(holders);
  const isMajority = 2 * key.threshold > key.parties.length;
  if (!paused || !other || !isMajority || holders.length === key.threshold) return;
  if (world.plan.cheat !== undefined) return;
  const message = messageOf(101);
  const first = send(world, paused, key, message);
  await world.run(world.rng.between(0, 5 * world.plan.delay));
  paused.pause();
  const retried = await signatureOf(world, send(world, other, key, message));
  await world.run(1_000);
  paused.resume();
  if ((await signatureOf(world, first)) !== retried)
    world.checker.fail('S6', `${paused.name} made a second signature after a pause`);
}
