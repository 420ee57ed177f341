/** A holder without the tag `groups/1`. It cannot read signing proposals of version 2. */
import type { PeerId } from '../../../../src/base/brands.ts';
import { BzzzError } from '../../../../src/base/errors.ts';
import { TOPICS, wire } from '../../../../src/mpc/runtime/wire.ts';
import type { Sent } from '../network.ts';
import type { Process } from '../process.ts';
import type { World } from '../world.ts';

export const lacksGroups = ({ plan, list }: World, peer: PeerId): boolean =>
  plan.bursts?.oldHolder !== undefined && list[plan.bursts.oldHolder]?.id === peer;

const hasList = (frame: Uint8Array): boolean => wire.readPropose(frame).details !== undefined;

/** Hands a frame to its receiver, unless it would give such a holder a proposal of version 2. */
export async function deliverReadable(
  world: World,
  target: Process,
  frame: Sent,
): Promise<Uint8Array | undefined> {
  const { topic, from, to, body } = frame;
  const unreadable = (): BzzzError => new BzzzError('BAD_MESSAGE', 'invalid proposal');
  if (topic === TOPICS.propose && lacksGroups(world, to) && hasList(body))
    return wire.proposeResponse(unreadable().toShape());
  const response = await target.endpoint.handleRequest(frame);
  if (topic === TOPICS.fetch && lacksGroups(world, from) && response && hasList(response))
    throw unreadable();
  return response;
}
