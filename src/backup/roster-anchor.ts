/**
 * Ties the roster in a snapshot to the history that the restored host has seen. Pure.
 *
 * Signatures alone do not authenticate a hardened roster. The founder can write another history from
 * the genesis, and any member can append a recovery that makes it the only endorser. A running host
 * rejects both, through its invitation and its owner's consent. For a restored host, the anchor in
 * its own seal takes their place. Every other entry after the anchor needs two hosts.
 * @module
 */
import type { Epoch, PeerId } from '../base/brands.ts';
import {
  type Chain,
  type Checkpoint,
  hasEntry,
  hashAt,
  isCheckpointReached,
} from '../roster/chain.ts';
import { nextExclusion } from '../roster/exclusions.ts';
import { lastHandover } from '../roster/handovers.ts';

/**
 * Returns the later of a host's admission and the last handover (handovers.ts). Unlike the head, it
 * rarely changes, and survives most rollbacks. There is none before the hardening.
 */
export function anchorOf(chain: Chain, self: PeerId): Checkpoint | undefined {
  const { hardenedAt, members } = chain.view;
  if (hardenedAt === undefined) return undefined;
  const epoch = Math.max(members.get(self)?.since ?? 0, lastHandover(chain)) as Epoch;
  const head = hashAt(chain, epoch);
  return head && { epoch, head };
}

/** Returns what one host could have forged in a snapshot's roster, if anything. */
export function rosterDoubt(
  chain: Chain,
  self: PeerId,
  anchor: Checkpoint | undefined,
  nameOf: (peer: PeerId) => string,
): string | undefined {
  const { view, links, membership, rollback } = chain;
  if (anchor !== undefined && !hasEntry(chain, anchor.epoch, anchor.head))
    return `it lacks roster entry ${anchor.epoch} as this host knew it`;
  if (view.hardenedAt === undefined) return undefined;
  for (const { entry } of links.slice(anchor?.epoch ?? view.hardenedAt)) {
    const { change, epoch } = entry.body;
    // All voters of a recovery must sign it.
    const [voter, second] = change.kind === 'recover' ? change.voters : [];
    if (voter !== undefined && voter !== self && second === undefined)
      return `${nameOf(voter)} alone made itself the only voter in roster entry ${epoch}, and this host's seal shows no consent to that`;
  }
  // Nobody signs these rows, and each would count as the owner's consent to later entries.
  if (!isCheckpointReached(chain)) return 'it vouches for roster entries that it does not contain';
  const isRollingBack =
    rollback !== undefined &&
    (rollback.epoch >= view.epoch || nextExclusion(membership, rollback) !== undefined);
  return isRollingBack ? 'it contains an unfinished rollback of the roster' : undefined;
}
