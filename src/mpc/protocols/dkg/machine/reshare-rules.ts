/**
 * The rules for a refresh or reshare. Every party checks them before it takes part, because the
 * proposer may have been taken over.
 *
 * - Consent: new holders need the consent of operators on as many persistent holders as the
 *   threshold, to exactly these terms (certificate/consents.ts). A refresh changes no rights, so
 *   any member may start one without consent.
 * - Majority: all old holders take part, except those that the proposal lists as removed. The ones
 *   that take part must be more than half of the old holders that are still members. Two reshares
 *   of one epoch then have a holder in common, which normally joins only one of them, even during a
 *   partition. The threshold would not be enough, as it may be half of the holders or less. Rival
 *   links can still arise, from a faulty holder or from the exceptions in `requireUnlocked`
 *   (party/running/reshare-session.ts); certificate/history.ts chooses between them.
 * - Unchanged: key, suite, purpose and policy. The requesters change only if they were the old
 *   holders.
 * @module
 */
import type { PeerId } from '../../../../base/brands.ts';
import { compareText, equalBytes } from '../../../../base/bytes.ts';
import { BzzzError } from '../../../../base/errors.ts';
import type { RosterView } from '../../../../roster/types.ts';
import { sameHolders, samePeers } from '../../../key-config.ts';
import { checkEpoch, rivalLink } from '../../../keys/epoch.ts';
import { refusalHint } from '../../../request-errors.ts';
import type { KeyInfo, Party, ReshareProposal } from '../../../types.ts';

const refuse = (message: string, rule: string): never => {
  throw new BzzzError('REFUSED_BY_POLICY', message, { ...refusalHint(rule), details: { rule } });
};

const peersOf = (parties: readonly Party[]): readonly PeerId[] =>
  parties.map(({ peerId }) => peerId);

const sorted = (peers: readonly PeerId[]): readonly PeerId[] => [...peers].sort(compareText);

/** Whether only the shares change: a refresh, not a reshare. */
export const isRefresh = (
  { threshold, parties, removed }: Pick<ReshareProposal, 'threshold' | 'parties' | 'removed'>,
  key: KeyInfo,
): boolean => removed.length === 0 && sameHolders({ threshold, parties }, key);

/**
 * The requesters of the new epoch: the new parties if they were the old ones, or else unchanged.
 */
export const nextRequesters = (key: KeyInfo, parties: readonly Party[]): readonly PeerId[] =>
  samePeers(key.requesters, sorted(peersOf(key.parties)))
    ? sorted(peersOf(parties))
    : key.requesters;

/**
 * Checks a proposal for a refresh or reshare.
 * @param key the newest epoch that this host knows, and `hash` of its certificate.
 * @param isAgreed whether the holders' operators consented to these parties and requesters.
 * @throws STALE_EPOCH, NOT_FOUND; REFUSED_BY_POLICY, NOT_A_MEMBER, NOT_SUPPORTED; BAD_MESSAGE when
 * the proposal contradicts the certificate.
 */
export function checkReshare(
  proposal: ReshareProposal,
  { key, hash }: { readonly key: KeyInfo; readonly hash: Uint8Array },
  roster: Pick<RosterView, 'members'>,
  isAgreed: boolean,
): void {
  checkEpoch(key, proposal.keyEpoch);
  const holders = peersOf(key.parties);
  const wrong = (what: string): never => {
    throw new BzzzError('BAD_MESSAGE', `the change of key ${key.name} is not valid: ${what}`);
  };
  if (proposal.keyId !== key.keyId || proposal.suite !== key.suite) wrong('it is for another key');
  if (!equalBytes(proposal.previous, hash)) throw rivalLink(key);
  const { dealers, witnesses, removed, parties } = proposal;
  if (dealers.length !== key.threshold || dealers.some((peer) => !holders.includes(peer))) {
    wrong('not as many holders deal as the threshold');
  }
  const placed = [...peersOf(parties), ...witnesses, ...removed];
  if (holders.some((peer) => !placed.includes(peer))) wrong('it does not name every holder');
  if ([...witnesses, ...removed].some((peer) => !holders.includes(peer)))
    wrong('it names a host that holds no share');
  if (!samePeers(proposal.requesters, nextRequesters(key, parties)))
    wrong('it changes who may ask');
  if (!isAgreed && !isRefresh(proposal, key)) {
    throw new BzzzError('REFUSED_BY_POLICY', `new holders of key ${key.name} need consent`, {
      why: `operators on ${key.threshold} of its holders have to agree to the new holders`,
      hint: '`bzzz session ls` on each holder lists the question',
      details: { rule: 'consent' },
    });
  }
  checkQuorum(key, removed, roster);
  for (const party of parties) checkParty(party, roster);
}

/** The error for a reshare whose change no longer follows the configuration in force. */
export const changedDuringReshare = ({ name }: KeyInfo): BzzzError =>
  new BzzzError('CONFLICT', `key ${name} was changed during the reshare`, {
    hint: 'ask for the reshare again',
  });

/**
 * A refresh must not pass the epoch of a reshare that this host attested. A faulty participant may
 * hold that link back, and could then give it to some hosts after the others erased their shares of
 * it. New rules do not end the risk, because the link fits any later change to the same holders.
 * @throws CONFLICT.
 */
export function checkNotOvertaking({
  key,
  reshareEpoch,
}: {
  readonly key: KeyInfo;
  readonly reshareEpoch: number | null;
}): void {
  if (reshareEpoch === null || key.epoch < reshareEpoch) return;
  throw new BzzzError(
    'CONFLICT',
    `key ${key.name} has an unfinished reshare, so it cannot be refreshed again`,
    {
      why: 'a participant could still complete that reshare',
      hint: 'complete that or any other reshare: `bzzz key reshare NAME --threshold T --participants PEER,...`',
    },
  );
}

/** @throws REFUSED_BY_POLICY unless more than half of the holders that are members take part. */
function checkQuorum(
  { name, parties }: KeyInfo,
  removed: readonly PeerId[],
  { members }: Pick<RosterView, 'members'>,
): void {
  const present = peersOf(parties).filter((peer) => members.has(peer));
  const asked = present.filter((peer) => !removed.includes(peer));
  if (2 * asked.length > present.length) return;
  throw new BzzzError(
    'REFUSED_BY_POLICY',
    `${asked.length} of ${present.length} holders of key ${name} take part`,
    {
      why: 'without a majority of them two changes at once could both be certified',
      hint: 'start those that are away; `bzzz roster remove PEER` takes off who is gone for good',
      details: { rule: 'majority' },
    },
  );
}

function checkParty({ peerId, role }: Party, { members }: Pick<RosterView, 'members'>): void {
  const member = members.get(peerId);
  if (member === undefined) {
    throw new BzzzError('NOT_A_MEMBER', `party ${peerId} is not a member`);
  }
  if (member.role !== role) refuse(`party ${peerId} is ${member.role}, not ${role}`, 'role');
  if (role !== 'persistent') {
    throw new BzzzError('NOT_SUPPORTED', `party ${peerId}: a ${role} takes part in no change`, {
      hint: 'make a new key',
    });
  }
}
