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
import type { Chain } from './chain.ts';
import { endorsersOf } from './endorsement.ts';
import { applyChange, membershipOf, mutableCopy } from './membership.ts';

/** Returns the epoch of the last handover, or 0 before the hardening. */
export function lastHandover({ genesis, links }: Chain): number {
  const membership = mutableCopy(membershipOf(genesis));
  let last = 0;
  let before = 0;
  for (const { entry } of links) {
    const { epoch, change, invitationId } = entry.body;
    applyChange(membership, epoch, change, invitationId);
    if (membership.hardenedAt === undefined) continue;
    const after = endorsersOf(membership).length;
    const isReset = change.kind === 'harden' || change.kind === 'recover';
    const isDeparture = after < before;
    const isSecondEndorser = before === 1 && after > 1;
    if (isReset || isDeparture || isSecondEndorser) last = epoch;
    before = after;
  }
  return last;
}
