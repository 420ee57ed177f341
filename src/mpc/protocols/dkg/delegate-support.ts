/**
 * Keeps ECDSA keys with delegates out of clusters that still run release 0.5.
 * @module
 */
import { BzzzError } from '../../../base/errors.ts';
import type { PartyDeps } from '../../runtime/ports.ts';
import { planWithRetry } from '../../runtime/presence.ts';
import type { KeygenProposal } from '../../types.ts';

/**
 * Requires the tag of every holder. Other members relay changes of the key, so they count too,
 * unless they are offline.
 * @throws NOT_SUPPORTED; INSUFFICIENT_PARTIES if a holder does not announce its release in time.
 */
export function requireDelegateSupport(
  { suite, parties }: KeygenProposal,
  deps: PartyDeps,
  signal: AbortSignal,
): Promise<void> {
  const { tags, roster, nameOf = String } = deps;
  const check = (): void => {
    const outdated = [...roster().members.keys()].filter(
      (peer) => tags.support(peer, 'ecdsa-delegate/1') === 'no',
    );
    if (outdated.length > 0) {
      throw new BzzzError('NOT_SUPPORTED', `${suite} keys cannot have delegates in release 0.5`, {
        hint: `upgrade ${outdated.map((peer) => nameOf(peer)).join(', ')}, and try again`,
      });
    }
    const silent = parties.find(({ peerId }) => tags.support(peerId, 'ecdsa-delegate/1') !== 'yes');
    if (silent === undefined) return;
    throw new BzzzError('INSUFFICIENT_PARTIES', `${silent.peerId} has not announced its release`, {
      hint: 'try again when `bzzz peers` shows that host as ready',
    });
  };
  return planWithRetry(check, () => true, deps, signal);
}
