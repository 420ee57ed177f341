/**
 * Log compaction for a key certificate that has outgrown its record. Links take most of the space,
 * and a host that catches up needs an old link only as proof that a change of holders took effect
 * before its consents expired. A threshold of confirmations (confirmation.ts) proves the same, so
 * they are stored with the change and the link is dropped.
 *
 * Every change keeps its consents, so a host still verifies each step from its own configuration
 * (invariant K6). A checkpoint that the current holders sign would bound the size, but a host that
 * missed their appointment could not verify it.
 * @module
 */
import { sameHolders } from '../key-config.ts';
import { hasFlag } from '../proposal.ts';
import { type AppliedChange, type Confirmation, confirmingQuorum } from './confirmation.ts';
import type { AgreedChange } from './consents.ts';
import { linksFit, type ParsedCertificate } from './encoding.ts';
import type { VerifiedLink } from './link.ts';

/** The newest links are kept if they fit, because late session messages refer to them. */
const RECENT_LINKS = 4;

/**
 * @param applied describes each of `changes`, in the same order.
 * @param available returns verified confirmations, which may include those of the change at `index`.
 */
export function compact(
  { links, changes }: ParsedCertificate,
  applied: readonly AppliedChange[],
  available: (index: number) => readonly Confirmation[],
): ParsedCertificate {
  const confirmed = changes.map((agreed, i): AgreedChange => {
    const change = applied[i];
    if (!change?.isReshare || agreed.confirmations !== undefined) return agreed;
    return withConfirmations(agreed, confirmingQuorum(change, available(i)));
  });
  const isRedundant = ({ signed: { proposal } }: VerifiedLink): boolean => {
    // The link of a recovery shows a holder whether it took part (foreign-recovery.ts).
    if (hasFlag(proposal, 'recover')) return false;
    const handovers = confirmed.filter((_, i) => {
      const change = applied[i];
      return change?.isReshare && sameHolders(change.after, proposal);
    });
    return handovers.length > 0 && handovers.every(({ confirmations }) => confirmations);
  };
  const keeping = (recent: number): readonly VerifiedLink[] =>
    links.filter((link, i) => i === 0 || i >= links.length - recent || !isRedundant(link));
  const kept = keeping(RECENT_LINKS);
  return {
    links: linksFit(kept.map(({ bytes }) => bytes)) ? kept : keeping(1),
    changes: confirmed,
  };
}

export const withConfirmations = (
  agreed: AgreedChange,
  quorum: readonly Confirmation[] | undefined,
): AgreedChange =>
  quorum === undefined
    ? agreed
    : { ...agreed, confirmations: quorum.map(({ envelope }) => envelope) };
