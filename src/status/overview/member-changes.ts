/**
 * Describes the pending changes of the members for one viewer of the overview: who asked, the effect
 * on the keys, the expiry, and the commands that approve and cancel each change. Pure.
 *
 * The commands are only advice. They mirror the checks in api/operations/roster*.ts.
 * @module
 */

import { loginCaller } from '../../access/types.ts';
import type { PeerId } from '../../base/brands.ts';
import { compareText } from '../../base/bytes.ts';
import { withSudo } from '../../base/hints.ts';
import { isoTime } from '../../base/iso-time.ts';
import type { ReplacementView } from '../../mpc/api/replacements.ts';
import { replaceCommandWithIds, replacementApproval } from '../../mpc/replacement/underway.ts';
import { type KeyAvailability, MAX_NAMES } from '../../node/key-availability.ts';
import { peerOf } from '../../roster/endorsement-rules.ts';
import {
  approvalCommand,
  approvalCondition,
  approversOf,
  type PendingChange,
  pendingText,
  recoveryCommand,
} from '../../roster/pending-change.ts';
import type { MemberChangeDetails, OverviewResponse } from '../../schemas/overview-schemas.ts';

/**
 * `owner` and `group` are local callers. `token` and `user` have the scope `operate`, and a `reader`
 * lacks it. An `administrator` is a user who can approve for all hosts.
 */
export type Viewer = 'owner' | 'group' | 'token' | 'administrator' | 'user' | 'reader';

export interface MemberChange extends PendingChange {
  readonly replacement?: Pick<ReplacementView, 'hosts'> | undefined;
  /** Whether the remaining steps include its approval. */
  readonly isStep?: boolean;
  /** The user who created the invitation on this host. */
  readonly inviter?: string | undefined;
}

export interface MemberChanges {
  readonly self: PeerId;
  readonly viewer: Viewer;
  readonly members: ReadonlySet<string>;
  readonly hasRecoveryList?: boolean;
  /** Returns a host's name in a form that commands accept. */
  readonly nameOf: (peer: string) => string;
  readonly changes: readonly MemberChange[];
}

type Key = Pick<KeyAvailability, 'name' | 'threshold' | 'holders'>;
type Action = NonNullable<MemberChangeDetails['cancel']>;

const subjectOf = ({ change }: MemberChange): string => `${change.kind} ${peerOf(change)}`;

/** The same command as in the remaining steps. */
const replacementCommand = (
  replacement: Pick<ReplacementView, 'hosts'>,
  { nameOf, hasRecoveryList = false }: MemberChanges,
): string => replacementApproval(replacement, nameOf, hasRecoveryList);

export function describeMemberChanges(
  facts: MemberChanges,
  keys: readonly Key[],
): OverviewResponse['memberChanges'] {
  const { self, nameOf, members } = facts;
  // Every repeated request reorders the input, which would move the cards under the pointer.
  const sorted = facts.changes.toSorted((a, b) => compareText(subjectOf(a), subjectOf(b)));
  return sorted.flatMap((pending) => {
    const { change, replacement, isMisled = false, isStep = false } = pending;
    const requester = pending.origin?.host ?? pending.endorsedBy[0];
    if (change.kind === 'recover' || requester === undefined) return [];
    // The steps say to approve this host as a lost host's successor, and not on its own.
    if (isStep && replacement === undefined) return [];
    const replace = replacement && replacementCommand(replacement, facts);
    const { text, remedy, command } = pendingText(pending, self, nameOf, replace);
    const applicant = change.kind === 'admit' && { name: change.name, role: change.role };
    const details = {
      change: change.kind,
      host: 'peer' in change ? { peerId: change.peer, ...applicant } : undefined,
      isMisled,
      isReplacement: replacement !== undefined,
      isStep,
      origin: originOf(pending, requester),
      keys: keyEffects(pending, keys, members),
      approve: approvalOf(pending, facts),
      cancel: cancellationOf(pending, requester, facts),
      recover: recoveryCommand(pending, self, nameOf),
    };
    return { text: `${text}: ${remedy}`, command, details };
  });
}

function originOf({ origin, inviter }: MemberChange, host: PeerId): MemberChangeDetails['origin'] {
  if (origin === undefined) return { kind: 'unknown', host };
  if (origin.kind === 'automatic') return origin;
  const caller = origin.kind === 'approval' ? origin.by : inviter && loginCaller(inviter);
  return { kind: origin.kind, host, caller, expiresAt: isoTime(origin.expiresAt) };
}

/** The worst comes first. */
const EFFECTS = ['unusable', 'unavailable', 'no spare', 'spare', 'regained'] as const;

/** Groups the keys that the affected host holds. A former member brings its shares back. */
function keyEffects(
  { change }: MemberChange,
  keys: readonly Key[],
  members: ReadonlySet<string>,
): MemberChangeDetails['keys'] {
  if (change.kind !== 'remove' && change.kind !== 'admit') return [];
  const held = keys.filter(({ holders }) => holders.some(({ peerId }) => peerId === change.peer));
  const groups = Map.groupBy(held, ({ holders, threshold }): (typeof EFFECTS)[number] => {
    if (change.kind === 'admit') return 'regained';
    const remaining = holders.filter(({ peerId }) => peerId !== change.peer && members.has(peerId));
    if (remaining.length < threshold) return 'unusable';
    const spare = remaining.filter(({ state }) => state === 'signs').length - threshold;
    if (spare < 0) return 'unavailable';
    return spare === 0 ? 'no spare' : 'spare';
  });
  return EFFECTS.flatMap((effect) => {
    const group = groups.get(effect);
    if (group === undefined) return [];
    return {
      effect,
      count: group.length,
      names: group.slice(0, MAX_NAMES).map(({ name }) => name),
    };
  });
}

/** An action for the owner of one of `hosts`, who may be the viewer. */
const asOwner = (
  command: string,
  hosts: readonly PeerId[],
  { self, viewer }: MemberChanges,
): Action =>
  viewer === 'owner' && hosts.includes(self)
    ? { command, via: 'shell', hosts: [self] }
    : { command, via: 'owner', hosts };

/** An action that needs only the scope `operate` on one of `hosts`. */
function asOperator(command: string, hosts: readonly PeerId[], facts: MemberChanges): Action {
  const { self, viewer } = facts;
  return hosts.includes(self) && (viewer === 'group' || viewer === 'token')
    ? { command, via: viewer === 'token' ? 'token' : 'shell', hosts: [self] }
    : asOwner(withSudo(command), hosts, facts);
}

function approvalOf(pending: MemberChange, facts: MemberChanges): MemberChangeDetails['approve'] {
  const { change, replacement } = pending;
  // A host cannot replace itself.
  const hosts = approversOf(pending).filter(
    (peer) => !replacement?.hosts.some(({ old }) => old === peer),
  );
  if (hosts.length === 0) return undefined;
  const condition = approvalCondition(change, replacement !== undefined);
  if (replacement !== undefined)
    return {
      condition,
      ...asOwner(replacementCommand(replacement, facts), hosts, facts),
    };
  const command = approvalCommand(change);
  if (facts.viewer === 'administrator' && change.kind !== 'harden')
    return { condition, command, via: 'login', hosts };
  return change.kind === 'promote' || change.kind === 'demote'
    ? { condition, ...asOperator(command, hosts, facts) }
    : { condition, ...asOwner(withSudo(command), hosts, facts) };
}

/** Other hosts have no veto, so a change can be canceled only on the host that asked for it. */
function cancellationOf(
  { change, origin, replacement }: MemberChange,
  requester: PeerId,
  facts: MemberChanges,
): Action | undefined {
  const { viewer, nameOf } = facts;
  const hosts = [requester];
  if (origin?.kind === 'automatic') return undefined;
  if (!('peer' in change)) return asOperator('bzzz harden --cancel', hosts, facts);
  if (replacement !== undefined && change.kind === 'remove')
    return asOwner(`${replaceCommandWithIds(replacement, nameOf)} --deny`, hosts, facts);
  const command =
    origin?.kind === 'invitation'
      ? `bzzz invite revoke ${origin.id}`
      : `bzzz roster deny ${change.peer}`;
  if (viewer !== 'administrator' && viewer !== 'user') return asOperator(command, hosts, facts);
  // With a login, `roster deny` goes to all hosts, but `invite revoke` only to one.
  const endpoint = origin?.kind === 'invitation' ? ` --endpoint ${requester}` : '';
  return { command: command + endpoint, via: 'login', hosts };
}
