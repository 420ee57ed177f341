/**
 * Filters the evidence that a holder receives, so that it adopts no key recovery that names it
 * without its consent. Its signature in a link does not show consent: a copy of the host that was
 * restored on another machine has the same identity key. Only the host's own disk shows it.
 * @module
 */
import type { PeerId } from '../../base/brands.ts';
import { equalBytes } from '../../base/bytes.ts';
import { hasFlag, isRecoveryOf } from '../proposal.ts';
import type { KeyConfig } from '../types.ts';
import { type AgreedChange, decodeChange, openConsent, persistentHolders } from './consents.ts';
import type { ParsedCertificate } from './encoding.ts';
import { currentLink, type HistoryDeps, type KeyHistory } from './history.ts';
import { epochOf, type VerifiedLink } from './link.ts';

interface Deps extends HistoryDeps {
  readonly self: PeerId;
  /** Whether this host's disk shows that it took part in the session of a link. */
  hasJoined(link: VerifiedLink): Promise<boolean>;
}

/**
 * Removes a recovery that names this host but ran without it, and the links and changes that follow.
 * Other links that it has no record of are kept, because a rolled-back disk must catch up with them.
 * @param isComplete false for a session's bare result, which does not show what preceded it.
 * @returns `evidence` itself if nothing is removed.
 * @throws BAD_MESSAGE.
 */
export async function withoutForeignRecovery(
  known: KeyHistory,
  evidence: ParsedCertificate,
  isComplete: boolean,
  deps: Deps,
): Promise<ParsedCertificate> {
  const namesSelf = (holders: Pick<KeyConfig, 'parties'>): boolean =>
    persistentHolders(holders).includes(deps.self);
  if (!namesSelf(known.config)) return evidence;
  const foreign: VerifiedLink[] = [];
  for (const link of evidence.links) {
    const isNew = !known.links.includes(link) && epochOf(link) >= epochOf(currentLink(known));
    if (isNew && namesSelf(link.signed.proposal) && !(await deps.hasJoined(link)))
      foreign.push(link);
  }
  // Compaction may have dropped every link that names this host.
  const isCompacted = evidence.changes.some(({ confirmations }) => confirmations !== undefined);
  if (foreign.length === 0 && !isCompacted) return evidence;
  const links = evidence.links.filter((link) => !foreign.includes(link));

  // A later refresh displaces the recovery's link from the certificate, but never its change. The
  // consents to a recovery are the only ones that expire when they are signed.
  const isForeignChange = ({ body, consents }: AgreedChange): boolean => {
    if (known.changes.some((applied) => equalBytes(applied.body, body))) return false;
    const { id, terms } = decodeChange(body);
    const isResult = ({ signed }: VerifiedLink): boolean => isRecoveryOf(signed.proposal, id);
    if (terms === null || !namesSelf(terms)) return false;
    if (foreign.some(isResult)) return true;
    const opened = (): readonly { timeMs: number; untilMs: number }[] =>
      consents.map((envelope) => openConsent(envelope, deps.clusterId, deps.open));
    return !links.some(isResult) && opened().every(({ timeMs, untilMs }) => untilMs <= timeMs);
  };
  const at = evidence.changes.findIndex(isForeignChange);
  if (at >= 0) return { links, changes: evidence.changes.slice(0, at) };
  const isRecovery = foreign.some(({ signed }) => hasFlag(signed.proposal, 'recover'));
  return isRecovery || !isComplete ? { ...evidence, links } : evidence;
}
