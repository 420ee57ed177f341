/**
 * Who has a seat in a session that this node only hears of.
 * @module
 */
import type { PeerId } from '../../base/brands.ts';
import type { Keyring } from '../keys/keyring.ts';
import { dkgPeers } from '../proposal.ts';
import type { SignedProposal } from '../types.ts';

/** @property needed number of parties that must join. */
export interface Seats {
  readonly parties: readonly PeerId[];
  readonly needed: number;
}

/** @returns undefined for a signature or a repair of a key that is not known here yet. */
export function seatsOf(
  { proposal }: SignedProposal,
  keyring: Pick<Keyring, 'byId'>,
): Seats | undefined {
  if (proposal.kind === 'keygen' || proposal.kind === 'reshare') {
    const parties = dkgPeers(proposal);
    return { parties, needed: parties.length };
  }
  const key = keyring.byId(proposal.keyId)?.key;
  if (key === undefined) return undefined;
  return { parties: key.parties.map(({ peerId }) => peerId), needed: key.threshold };
}
