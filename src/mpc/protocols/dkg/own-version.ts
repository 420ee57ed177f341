/**
 * Decides whether a new key gets its own version number in the transit API. Vault re-encrypts its
 * root key only if the version in its seal's ciphertexts changes, so two `tdh2` keys should differ
 * in it. All other keys have version 1, as in version 0.3.
 * @module
 */
import { dkgPeers, withFlag } from '../../proposal.ts';
import type { PartyDeps } from '../../runtime/ports.ts';
import type { KeygenProposal } from '../../types.ts';

/** Flags the proposal of a `tdh2` key, unless it is the first one or version 0.3 will serve it. */
export function withOwnVersion(
  proposal: KeygenProposal,
  { keyring, tags }: PartyDeps,
): KeygenProposal {
  if (proposal.suite !== 'tdh2') return proposal;
  const isFirst = !keyring.list().some(({ key }) => key.suite === 'tdh2');
  // Version 0.3 lacks this tag, and refuses every prefix but `vault:v1:`.
  const hasOutdatedHost = [...dkgPeers(proposal), ...proposal.requesters].some(
    (peer) => tags.support(peer, 'commit/1') === 'no',
  );
  return isFirst || hasOutdatedHost ? proposal : withFlag(proposal, 'ownVersion');
}
