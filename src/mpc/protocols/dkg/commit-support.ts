/**
 * Negotiates the commitment round (machine/commit.ts) for a new decryption key. Version 0.3 runs
 * that round only for ECDSA keys, so the proposer requests it with a flag in the signed proposal.
 * The flag may be absent only if the proposer or a participant is known to lack the tag `commit/1`.
 * It can become required in the release after 0.4.
 * @module
 */
import type { PeerId } from '../../../base/brands.ts';
import { BzzzError } from '../../../base/errors.ts';
import { LIMITS } from '../../../base/limits.ts';
import { pause } from '../../../base/pause.ts';
import { dkgPeers, hasFlag, importsPrivateKey, withFlag } from '../../proposal.ts';
import type { PartyDeps } from '../../runtime/ports.ts';
import { isDecryptionSuite, type KeygenProposal } from '../../types.ts';

const POLL_MS = 25;

const omitsRound = (proposal: KeygenProposal): boolean =>
  isDecryptionSuite(proposal.suite) && !hasFlag(proposal, 'commit') && !importsPrivateKey(proposal);

/** Returns the hosts that lack the tag. If there are none, also those that may lack it. */
function supportOf(
  proposal: KeygenProposal,
  { tags, protection }: PartyDeps,
): Record<'outdated' | 'unknown', readonly PeerId[]> {
  // Announcements do not count for a key that will be protected: an identity key can forge them.
  if (protection.unlisted(dkgPeers(proposal)).length === 0) return { outdated: [], unknown: [] };
  const hosts = [...new Set([proposal.proposer, ...dkgPeers(proposal)])];
  const outdated = hosts.filter((peer) => tags.support(peer, 'commit/1') === 'no');
  const unknown = hosts.filter((peer) => tags.support(peer, 'commit/1') === 'unknown');
  return { outdated, unknown: outdated.length > 0 ? [] : unknown };
}

/**
 * Whether the round must be omitted. Logs a warning if so.
 * @throws BUSY if that depends on a host that has not announced itself.
 */
function mustOmitRound(proposal: KeygenProposal, deps: PartyDeps): boolean {
  const { outdated, unknown } = supportOf(proposal, deps);
  if (unknown.length > 0) {
    throw new BzzzError('BUSY', `the bzzz version of ${unknown.join(', ')} is not known yet`, {
      why: 'the versions of its holders determine how a decryption key is generated',
      hint: 'retry in a few seconds',
      details: { unannounced: unknown },
    });
  }
  if (outdated.length === 0) return false;
  deps.log.warn(
    { name: proposal.name, outdated, hint: 'upgrade those hosts before creating decryption keys' },
    'generating a decryption key without a commitment round, because some hosts run version 0.3',
  );
  return true;
}

/**
 * Requests the round for a decryption key if all participants support it.
 * @throws BUSY.
 */
export const withCommitRound = (proposal: KeygenProposal, deps: PartyDeps): KeygenProposal =>
  omitsRound(proposal) && !mustOmitRound(proposal, deps) ? withFlag(proposal, 'commit') : proposal;

/** Waits briefly for the announcements that {@link checkCommitRound} needs. */
export async function waitForCommitSupport(
  proposal: KeygenProposal,
  deps: PartyDeps,
): Promise<void> {
  if (!omitsRound(proposal)) return;
  const { clock } = deps;
  const end = clock.now() + LIMITS.connectingMs;
  while (supportOf(proposal, deps).unknown.length > 0 && clock.now() < end)
    await pause(clock, POLL_MS);
}

/** @throws SESSION_FAILED if a peer's proposal omits the round without need; BUSY. */
export function checkCommitRound(proposal: KeygenProposal, deps: PartyDeps): void {
  if (!omitsRound(proposal) || mustOmitRound(proposal, deps)) return;
  throw new BzzzError(
    'SESSION_FAILED',
    `the proposal for key ${proposal.name} omits the commitment round, which all its hosts support`,
    { hint: 'if a host was just upgraded, retry in a few seconds' },
  );
}
