/**
 * Validation of refresh and reshare proposals. Both replace a key's shares and start its next
 * epoch, and a reshare also changes the threshold or the holders (the hosts with shares). Every
 * participant checks these rules before it takes part, because the proposer may be compromised.
 *
 * - Consent: a reshare requires the operators of `threshold` persistent holders (those that store
 *   their shares on disk) to consent to exactly the new key configuration. A refresh changes no
 *   rights, so any persistent member or requester may start one without consent.
 * - Majority: all old holders take part except those listed as removed. Those that take part must
 *   be a majority of the old holders that are still members. Any two reshares of one epoch then
 *   have a holder in common, even during a partition, and that holder normally joins only one of
 *   them. Requiring only the threshold would not ensure this, because it can be half of the holders
 *   or less.
 * - Invariants: the key, suite, purpose and policy never change. The requesters (the hosts that may
 *   ask for signatures) change only if they were exactly the old holders.
 *
 * Each epoch has a certificate, which is its outcome signed by all participants. A faulty holder,
 * or one of the exceptions that `requireUnlocked` allows, can still cause two rival certificates
 * for one epoch. certificate/history.ts chooses between them.
 * @module
 */

import type { PeerId } from '../../../../base/brands.ts';
import { equalBytes } from '../../../../base/bytes.ts';
import { BzzzError } from '../../../../base/errors.ts';
import type { RosterView } from '../../../../roster/types.ts';
import { nextRequesters, sameHolders, samePeers } from '../../../key-config.ts';
import { checkEpoch, rivalLink } from '../../../keys/epoch.ts';
import { hasFlag } from '../../../proposal.ts';
import { refusalHint } from '../../../request-errors.ts';
import type { KeyInfo, Party, ReshareProposal } from '../../../types.ts';

const refuse = (message: string, rule: string): never => {
  throw new BzzzError('REFUSED_BY_POLICY', message, { ...refusalHint(rule), details: { rule } });
};

export const peersOf = (parties: readonly Party[]): readonly PeerId[] =>
  parties.map(({ peerId }) => peerId);

/** True if only the shares change, while the holders and the threshold stay the same. */
export const isRefresh = (
  { threshold, parties, removed }: Pick<ReshareProposal, 'threshold' | 'parties' | 'removed'>,
  key: KeyInfo,
): boolean => removed.length === 0 && sameHolders({ threshold, parties }, key);

/**
 * Validates a refresh or reshare proposal against the key's latest epoch and its certificate hash.
 * @param isAgreed true if the holders' operators consented to these parties and requesters.
 * @throws STALE_EPOCH, NOT_FOUND, REFUSED_BY_POLICY, NOT_A_MEMBER or NOT_SUPPORTED; BAD_MESSAGE if
 * the proposal contradicts the certificate; CONFLICT from {@link checkNotOvertaking}.
 */
export function checkReshare(
  proposal: ReshareProposal,
  {
    key,
    linkHash,
    reshareEpoch,
  }: { readonly key: KeyInfo; readonly linkHash: Uint8Array; readonly reshareEpoch: number | null },
  roster: Pick<RosterView, 'members'>,
  isAgreed: boolean,
): void {
  // `checkNextEpoch` checks the target of a jump.
  if (!hasFlag(proposal, 'jump') || proposal.keyEpoch < key.epoch)
    checkEpoch(key, proposal.keyEpoch);
  const holders = peersOf(key.parties);
  const reject = (problem: string): never => {
    throw new BzzzError('BAD_MESSAGE', `invalid change to key ${key.name}: ${problem}`);
  };
  if (proposal.keyId !== key.keyId || proposal.suite !== key.suite)
    reject('the proposal is for a different key');
  if (!equalBytes(proposal.previous, linkHash)) throw rivalLink(key);
  const { dealers, witnesses, removed, parties } = proposal;
  if (dealers.length !== key.threshold || dealers.some((peer) => !holders.includes(peer))) {
    reject('the dealers must be exactly a threshold of the current holders');
  }
  const listed = [...peersOf(parties), ...witnesses, ...removed];
  if (holders.some((peer) => !listed.includes(peer))) reject('the proposal omits a current holder');
  if ([...witnesses, ...removed].some((peer) => !holders.includes(peer)))
    reject('a witness or removed host is not a current holder');
  if (!samePeers(proposal.requesters, nextRequesters(key, parties)))
    reject('the proposal changes the requesters');
  if (!isAgreed && !isRefresh(proposal, key)) {
    throw new BzzzError('REFUSED_BY_POLICY', `resharing key ${key.name} requires approval`, {
      why: `the operators of ${key.threshold} current holders must approve the new holders`,
      hint: 'run `bzzz session ls` on each holder to find the approval request',
      details: { rule: 'consent' },
    });
  }
  checkQuorum(key, removed, roster);
  for (const party of parties) checkParty(party, roster);
  if (!isRefresh(proposal, key)) return;
  // A persistent member needs no part in the key. It may have a rival share to get rid of.
  const { proposer } = proposal;
  if (roster.members.get(proposer)?.role !== 'persistent') checkRefresher(key, proposer);
  checkNotOvertaking({ key, reshareEpoch }, proposal);
}

interface KeyUsers {
  readonly name: string;
  readonly parties: readonly { readonly peerId: string }[];
  readonly requesters: readonly string[];
}

/** Whether a host may refresh a key whatever its role. A refresh outdates the holders' backups. */
export const mayRefresh = ({ parties, requesters }: KeyUsers, peer: PeerId): boolean =>
  requesters.includes(peer) || parties.some(({ peerId }) => peerId === peer);

/** @throws REFUSED_BY_POLICY unless {@link mayRefresh}. */
export function checkRefresher(key: KeyUsers, peer: PeerId): void {
  if (mayRefresh(key, peer)) return;
  throw new BzzzError('REFUSED_BY_POLICY', `${peer} is not allowed to refresh key ${key.name}`, {
    why: 'only holders and requesters of a key can request a refresh',
    hint: 'run the command on a holder or requester of the key; `bzzz key show` lists them',
    details: { rule: 'requester' },
  });
}

/** Builds the error for a reshare whose key configuration changed while it ran. */
export const changedDuringReshare = ({ name }: KeyInfo): BzzzError =>
  new BzzzError('CONFLICT', `key ${name} was changed during the reshare`, {
    hint: 'run the reshare again',
  });

/**
 * Guards an unfinished reshare whose outcome this host has signed. A refresh must not move the key
 * past that reshare's epoch, because hosts would then erase their shares from the reshare. A faulty
 * participant that withheld the reshare's certificate could still release it to other hosts
 * afterwards. Changing the key's rules does not remove the risk, because the certificate is also
 * valid for any later change that names the same holders.
 * @throws CONFLICT.
 */
export function checkNotOvertaking(
  { key, reshareEpoch }: { readonly key: KeyInfo; readonly reshareEpoch: number | null },
  { keyEpoch }: Pick<ReshareProposal, 'keyEpoch'> = { keyEpoch: key.epoch },
): void {
  if (reshareEpoch === null || Math.max(key.epoch, keyEpoch) < reshareEpoch) return;
  throw new BzzzError(
    'CONFLICT',
    `cannot refresh key ${key.name} again while a reshare is unfinished`,
    {
      why: 'a participating host could still complete the reshare',
      hint: 'complete a reshare first with `bzzz key reshare NAME --threshold T --participants HOST,...`',
    },
  );
}

/** @throws REFUSED_BY_POLICY unless a majority of the holders that are still members take part. */
function checkQuorum(
  { name, parties }: KeyInfo,
  removed: readonly PeerId[],
  { members }: Pick<RosterView, 'members'>,
): void {
  const present = peersOf(parties).filter((peer) => members.has(peer));
  const participating = present.filter((peer) => !removed.includes(peer));
  if (2 * participating.length > present.length) return;
  throw new BzzzError(
    'REFUSED_BY_POLICY',
    `only ${participating.length} of ${present.length} holders of key ${name} are participating`,
    {
      why: 'a majority of the holders is required to prevent conflicting concurrent changes',
      hint: 'start the offline holders, or remove permanently lost hosts with `bzzz roster remove HOST`',
      details: { rule: 'majority' },
    },
  );
}

/** @throws NOT_A_MEMBER, REFUSED_BY_POLICY or NOT_SUPPORTED unless the host can store a new share. */
export function checkParty(
  { peerId, role }: Pick<Party, 'peerId' | 'role'>,
  { members }: Pick<RosterView, 'members'>,
): void {
  const member = members.get(peerId);
  if (member === undefined) {
    throw new BzzzError('NOT_A_MEMBER', `holder ${peerId} is not a member of the cluster`);
  }
  if (member.role !== role) refuse(`holder ${peerId} has role ${member.role}, not ${role}`, 'role');
  if (role !== 'persistent') {
    throw new BzzzError(
      'NOT_SUPPORTED',
      `holder ${peerId} has role ${role} and cannot participate in a refresh or reshare`,
      {
        why: 'only persistent holders can store new shares',
        hint: 'list only persistent hosts in --participants; `bzzz roster` shows the roles',
      },
    );
  }
}
