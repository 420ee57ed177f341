/**
 * Finds the roster entries before which former endorsers can still fork a hardened roster. Pure.
 *
 * This is a long-range attack: keys that once sufficed to endorse an entry can sign another branch
 * from that entry forever. They may be those of a sole endorser, or of a host and a second machine
 * of its own that has left since. A *handover* is an entry that takes control from such keys. After
 * the last one, only hosts that also control the current roster can admit a host on another branch.
 *
 * The endorsers come from a replay of the roster. An entry's time and its number of endorsements
 * prove nothing, because its author can choose the time and repeat an endorsement.
 * @module
 */
import type { Epoch } from '../base/brands.ts';
import type { Chain } from './chain.ts';
import { endorsersOf } from './endorsement.ts';
import { applyChange, membershipOf, mutableCopy } from './membership.ts';

interface Handover {
  readonly epoch: Epoch;
  readonly kind: 'harden' | 'recover' | 'second-endorser' | 'departure';
}

/** Oldest first. An ordinary cluster has none. */
export function handoversOf({ genesis, links }: Chain): readonly Handover[] {
  const membership = mutableCopy(membershipOf(genesis));
  const handovers: Handover[] = [];
  let before = 0;
  for (const { entry } of links) {
    const { epoch, change, invitationId } = entry.body;
    applyChange(membership, epoch, change, invitationId);
    if (membership.hardenedAt === undefined) continue;
    const { kind } = change;
    const after = endorsersOf(membership).length;
    if (kind === 'harden' || kind === 'recover') handovers.push({ epoch, kind });
    else if (after < before) handovers.push({ epoch, kind: 'departure' });
    else if (before === 1 && after > 1) handovers.push({ epoch, kind: 'second-endorser' });
    before = after;
  }
  return handovers;
}

export const lastHandover = (chain: Chain): number => handoversOf(chain).at(-1)?.epoch ?? 0;
