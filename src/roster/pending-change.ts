/**
 * Describes a change of the roster that waits for an operator's approval. Pure.
 * @module
 */

import type { PeerId } from '../base/brands.ts';
import { BzzzError } from '../base/errors.ts';
import { withSudo } from '../base/hints.ts';
import type { JoinTerms } from './endorsement-rules.ts';
import type { Change } from './entry.ts';

/** Why a host wants a change. Times are Unix times in ms. */
export type ChangeOrigin = { readonly host: PeerId } & Reason;

type Reason =
  /** Its operator approved. Other hosts cannot verify the caller and the expiry. */
  | { readonly kind: 'approval'; readonly by: string | undefined; readonly expiresAt: number }
  /** It signed the new host's invitation. */
  | { readonly kind: 'invitation'; readonly id: string; readonly expiresAt: number }
  /** Its daemon adjusts the voters, or completes a rollback. */
  | { readonly kind: 'automatic' };

export interface PendingChange {
  readonly change: Change;
  readonly endorsedBy: readonly PeerId[];
  /** The endorsers that could supply the missing endorsement. */
  readonly waitingFor: readonly PeerId[];
  /** Set if the new host has a roster or an access list that this host cannot confirm. */
  readonly isMisled?: boolean;
  /** Set if a recovery followed the new host's first invitation, which explains `isMisled`. */
  readonly predatesRecovery?: boolean;
  /** Undefined if the endorser has not described its approval to this host. */
  readonly origin?: ChangeOrigin | undefined;
}

type NameLookup = (peer: PeerId) => string;

const NOUNS = {
  admit: 'admission',
  remove: 'removal',
  promote: 'promotion',
  demote: 'demotion',
} as const;

export const termsText = ({ name, role }: JoinTerms): string => `${name ?? 'a new host'} (${role})`;

/** The command with which an operator approves a change. It has the peer ID, since names can repeat. */
export function approvalCommand(change: Change): string {
  if (!('peer' in change)) return 'bzzz harden';
  const { kind, peer } = change;
  const role = kind === 'admit' && change.role !== 'persistent' ? ` --role ${change.role}` : '';
  return {
    admit: `bzzz roster approve ${peer}${role}`,
    remove: `bzzz roster remove ${peer}`,
    promote: `bzzz roster promote ${peer}`,
    demote: `bzzz roster demote ${peer}`,
  }[kind];
}

const othersOf = ({ change, waitingFor }: PendingChange): readonly PeerId[] =>
  waitingFor.filter((peer) => !('peer' in change) || peer !== change.peer);

/** The hosts to ask for approval. The affected host is among them only if no other can approve. */
export function approversOf(pending: PendingChange): readonly PeerId[] {
  const others = othersOf(pending);
  return others.length > 0 ? others : pending.waitingFor;
}

/**
 * The command to run first if only the affected host can approve, and it is lost. It is never a
 * recovery in favor of another host, which would then be in sole control.
 */
export const recoveryCommand = (
  pending: PendingChange,
  self: PeerId,
  nameOf: NameLookup,
): string | undefined =>
  !pending.isMisled && othersOf(pending).length === 0 && pending.endorsedBy.includes(self)
    ? `sudo bzzz roster recover --voters ${nameOf(self)}`
    : undefined;

/** A compromised host can ask for anything, and can give a host of its own any name. */
export function approvalCondition({ kind }: Change, isReplacement: boolean): string {
  if (isReplacement)
    return 'if you are replacing the host in this command, and `bzzz join` printed this peer ID on its successor';
  return kind === 'admit' ? 'if `bzzz join` printed this peer ID on your new host' : 'if you agree';
}

/**
 * Returns the problem and its remedy, each as a sentence without a period, and the command in the
 * remedy: the approval, or the first check if this host cannot approve.
 * @param replacement the command that approves the change as part of a host replacement.
 */
export function pendingText(
  pending: PendingChange,
  self: PeerId,
  nameOf: NameLookup = String,
  replacement?: string,
): { readonly text: string; readonly remedy: string; readonly command: string } {
  const { change, endorsedBy, isMisled } = pending;
  const what =
    'peer' in change
      ? `the ${NOUNS[change.kind]} of ${change.kind === 'admit' ? termsText(change) : nameOf(change.peer)}`
      : 'hardening the cluster';
  const by = endorsedBy.length === 0 ? '' : `, which ${endorsedBy.map(nameOf).join(', ')} wants,`;
  if (pending.predatesRecovery) {
    return {
      text: `this host cannot approve ${what}${by} because that host was first invited before a roster recovery`,
      remedy: `withdraw any approval with \`bzzz roster deny PEER-ID\`, run \`bzzz invite\` on the same inviter if it is still a voter, and join that host again ${REJOIN_AFTER_RECOVERY}`,
      command: 'bzzz invite',
    };
  }
  if (isMisled) {
    return {
      text: `this host cannot approve ${what}${by} because that host has other users or an outdated or forged roster`,
      remedy:
        'if this persists, compare `bzzz user ls` on the members; then revoke the invitation, withdraw any approval with `bzzz roster deny PEER-ID`, and join that host again, with an empty data directory and an invitation from another member',
      command: 'bzzz user ls',
    };
  }
  const hosts = approversOf(pending).map(nameOf).sort();
  const command = replacement ?? withSudo(approvalCommand(change));
  const run = `run \`${command}\` on ${hosts.join(endorsedBy.length === 0 ? ', ' : ' or ')}`;
  const condition = approvalCondition(change, replacement !== undefined);
  const recovery = recoveryCommand(pending, self, nameOf);
  const lost = recovery
    ? `; if that host is lost or compromised, first run \`${recovery}\`, which leaves ${nameOf(self)} in sole control`
    : '';
  return {
    text: `${what}${by} is waiting for approval`,
    remedy: `${condition}, ${run}${lost}`,
    command,
  };
}

export function approvalRequired(pending: PendingChange, self: PeerId): BzzzError {
  const { text, remedy } = pendingText(pending, self);
  return new BzzzError('APPROVAL_REQUIRED', text, {
    why: 'two hosts must approve each change of the members within a day',
    hint: remedy,
    details: { waitingFor: pending.waitingFor },
  });
}

/** The remedy for the joining host. It uses no text from a member, which could name another peer ID. */
export const joinerRemedy = (self: string): string =>
  `unless it replaces a host, run \`sudo bzzz roster approve ${self}\` on a member other than its inviter`;

/** A host accepts a recovery only from its first invitation, or as a member. */
export const REJOIN_AFTER_RECOVERY = 'with an empty data directory and a new invitation';
