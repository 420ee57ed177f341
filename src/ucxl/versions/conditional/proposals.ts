/**
 * Validates a proposal from another host. A chosen version that no host can store would block the
 * conditional writes to its address, so voters and writers check it as if they were storing it.
 * @module
 */
import type { ClusterId, PeerId, VersionId } from '../../../base/brands.ts';
import { contentPin } from '../../../base/codec.ts';
import { BzzzError } from '../../../base/errors.ts';
import { observerError } from '../../agents.ts';
import type { Origin } from '../store/quota.ts';
import type { VersionStore } from '../store/store.ts';
import { openVersion } from '../store/version.ts';
import type { WireProposal } from '../sync/wire.ts';
import type { Proposal } from './ballots.ts';

export interface ProposalDeps {
  readonly clusterId: ClusterId;
  readonly store: Pick<VersionStore, 'check'>;
  /** Fetches versions and their ancestors from a peer, with a short timeout. */
  readonly backfill: (peer: PeerId, ids: readonly VersionId[]) => Promise<void>;
  readonly isObserver: (peer: PeerId) => boolean;
}

export const toWire = ({ version, content }: Proposal): WireProposal => ({
  version: version.envelope,
  ...(content && { content }),
});

/**
 * @param origin selects the quota.
 * @throws BAD_MESSAGE, REFUSED_BY_POLICY; BUSY or TOO_LARGE if this host cannot store it now; DISK_FAILED.
 */
export async function openProposal(
  { clusterId, store, backfill, isObserver }: ProposalDeps,
  from: PeerId,
  { version: envelope, content }: WireProposal,
  origin: Origin = 'author',
): Promise<Proposal> {
  const version = openVersion(clusterId, envelope);
  if (isObserver(version.author) && isObserver(from)) throw observerError(version.at);
  if (content !== undefined && contentPin(content) !== version.pin)
    throw new BzzzError('BAD_MESSAGE', 'the proposed content does not match its version');
  let admission = await store.check(version, origin);
  if (admission.state === 'early') {
    await backfill(from, version.parents);
    admission = await store.check(version, origin);
  }
  if (admission.state === 'refused') throw admission.reason;
  if (admission.state === 'early')
    throw new BzzzError('BUSY', 'a parent or the author of the proposed version is not known yet');
  return { version, content };
}
