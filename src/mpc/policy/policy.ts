/**
 * Admission checks for proposals, the signed requests that start a session (one run of a threshold
 * protocol). The checks cover membership, capacity, and the key's rules and requesters (the hosts
 * that may request signatures). Every participant runs them itself and does not trust the
 * proposer's checks. The functions are pure, and get the host's state as a {@link PolicyContext}.
 * @module
 */

import { ACCESS_LIMITS } from '../../access/types.ts';
import type { KeyId, PeerId } from '../../base/brands.ts';
import { BzzzError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import { userIdOf } from '../../formats/files/openpgp-write.ts';
import type { RosterView } from '../../roster/types.ts';
import { keyQuotaExceeded } from '../keys/key-admission.ts';
import { NAME_TAKEN_HINT, refusalHint } from '../request-errors.ts';
import type { KeyConfig, KeygenProposal, KeyInfo, Proposal, SignProposal } from '../types.ts';
import { validateCa } from './ca-config.ts';
import { approvalsOf, hasApprovers } from './formats/limit.ts';
import { validateRules } from './formats/rule-text.ts';
import { signingAt, whyNotAllowed } from './formats/rules.ts';
import { checkNoRemovedRule } from './removed-rules.ts';
import { checkProposalMatchesKey, type SigningRequest } from './request.ts';
import { checkSuiteOptions } from './suite-limits.ts';

/** A session that is running on this host. */
interface RunningSession {
  readonly proposer: PeerId;
  /** Size of the message that the session holds in memory. */
  readonly bytes: number;
}

/** Memory budget for the messages of all running sessions. */
const MESSAGE_BUDGET_BYTES = 64 * LIMITS.signMessageBytes;

/** A snapshot of this host's state when a proposal arrives. */
export interface PolicyContext {
  readonly self: PeerId;
  readonly roster: RosterView;
  readonly draining: boolean;
  readonly running: readonly RunningSession[];
  readonly suites: { has(suite: Proposal['suite']): boolean };
  /** Whether this member is below its limit on the number of keys that it may create. */
  readonly hasKeyCapacity: (creator: PeerId) => boolean;
  /** Unix time in ms. */
  readonly wallMs: number;
}

const refuse = (
  message: string,
  rule: string,
  { why, key }: { readonly why?: string; readonly key?: string } = {},
): never => {
  throw new BzzzError('REFUSED_BY_POLICY', message, {
    ...(why === undefined ? {} : { why }),
    ...refusalHint(rule, key),
    details: { rule },
  });
};

/**
 * Fair-share admission. A peer may start a session only if it has fewer running sessions than this
 * host has free slots. The same rule applies to the memory for messages. A peer that floods this
 * host therefore gets at most half of the capacity, and leaves some for other peers.
 */
function checkCapacity(proposer: PeerId, { self, running }: PolicyContext, bytes: number): void {
  const own = running.filter((one) => proposer !== self && one.proposer === proposer);
  const size = (all: readonly RunningSession[]): number =>
    all.reduce((sum, one) => sum + one.bytes, 0);
  const hasSlot = own.length < LIMITS.activeSessions - running.length;
  if (hasSlot && (bytes === 0 || size(own) + bytes <= MESSAGE_BUDGET_BYTES - size(running))) return;
  const what = hasSlot ? ` with ${size(running)} bytes of messages` : '';
  throw new BzzzError('BUSY', `${self} is already running ${running.length} sessions${what}`, {
    ...(own.length === 0 ? {} : { why: `${proposer} started ${own.length} of these sessions` }),
  });
}

/** @throws NOT_A_MEMBER. */
export function checkMember(proposer: PeerId, roster: RosterView): void {
  if (roster.statusOf(proposer) === 'member') return;
  throw new BzzzError('NOT_A_MEMBER', `proposer ${proposer} is not a member of the cluster`);
}

/**
 * The checks that apply to every kind of proposal.
 * @param bytes the size of the message that the session will hold in memory.
 * @throws NOT_A_MEMBER, DRAINING, BUSY, UNSUPPORTED_SUITE.
 */
export function checkCommon(proposal: Proposal, context: PolicyContext, bytes = 0): void {
  checkMember(proposal.proposer, context.roster);
  if (context.draining) throw new BzzzError('DRAINING', `${context.self} is shutting down`);
  checkCapacity(proposal.proposer, context, bytes);
  if (!context.suites.has(proposal.suite)) {
    throw new BzzzError('UNSUPPORTED_SUITE', `suite ${proposal.suite} is not supported`);
  }
}

/** @throws BAD_REQUEST. */
export function validateGuard({
  guard,
  policy,
  allow,
  ca,
}: Pick<KeyConfig, 'guard' | 'policy' | 'allow' | 'ca'>): void {
  if (allow?.some(approvalsOf) && !hasApprovers({ guard, ca })) {
    const kind = ca ? 'a managed CA' : 'a key without a guard';
    throw new BzzzError('BAD_REQUEST', `the rules of ${kind} cannot have approvals`, {
      hint: ca ? 'use --approvals for the whole CA' : 'also specify --guard, which needs users',
    });
  }
  const { approvals = 0 } = guard ?? {};
  if (!Number.isInteger(approvals) || approvals < 0 || approvals > ACCESS_LIMITS.approvals) {
    throw new BzzzError('BAD_REQUEST', `invalid number of approvals: ${approvals}`, {
      hint: `specify an integer from 0 to ${ACCESS_LIMITS.approvals}`,
    });
  }
  if (approvals === 0 || policy !== 'approve') return;
  throw new BzzzError('BAD_REQUEST', 'a key cannot have both --approvals and --policy approve', {
    hint: 'also specify --policy auto',
  });
}

/**
 * Checks a key generation proposal.
 * @param nameTaken whether a key or an active session on this host has the name.
 * @throws the errors of {@link checkCommon}; NOT_A_MEMBER if a party (a host that is to get a
 * share) is not in the roster (the member list); REFUSED_BY_POLICY if a role differs from the
 * roster's; CONFLICT if the name is in use; TOO_LARGE if the proposer has created too many keys;
 * BAD_REQUEST for invalid or removed rules; NOT_SUPPORTED for an option that the suite does not have.
 */
export function checkKeygen(
  proposal: KeygenProposal,
  context: PolicyContext,
  nameTaken: (name: string) => boolean,
): void {
  checkCommon(proposal, context);
  if (!proposal.parties.some(({ peerId }) => peerId === context.self)) {
    refuse(`${context.self} is not a holder of this key`, 'party');
  }
  for (const { peerId, role } of proposal.parties) {
    const member = context.roster.members.get(peerId);
    if (member === undefined) {
      throw new BzzzError('NOT_A_MEMBER', `holder ${peerId} is not a member of the cluster`);
    }
    if (member.role !== role) {
      refuse(`holder ${peerId} has role ${member.role}, not ${role}`, 'role', {
        why: 'the role in the proposal must match the role in the roster',
      });
    }
  }
  const persistent = proposal.parties.filter(({ role }) => role === 'persistent').length;
  if (persistent < proposal.threshold && proposal.ephemeral !== true) {
    refuse(
      `a threshold of ${proposal.threshold} requires ${proposal.threshold} persistent holders, but the key would have ${persistent}`,
      'ephemeral',
      {
        why: 'a key that a restart could destroy must be marked as ephemeral',
      },
    );
  }
  checkSuiteOptions(proposal.suite, proposal);
  validateRules(proposal.allow);
  checkNoRemovedRule(proposal);
  validateGuard(proposal);
  validateCa(proposal.suite, proposal);
  // The operators who imported the shares did not ask for a CA, and it could not be undone.
  if (proposal.imported && proposal.ca)
    refuse('imported shares must be adopted as a CA later', 'ca');
  if (nameTaken(proposal.name)) {
    throw new BzzzError('CONFLICT', `a key named ${proposal.name} already exists`, {
      hint: NAME_TAKEN_HINT,
    });
  }
  // Check the proposer's limit before the session. Otherwise all parties would complete the key
  // generation and then be unable to store the key.
  if (!context.hasKeyCapacity(proposal.proposer)) throw keyQuotaExceeded(proposal.proposer);
}

/**
 * The checks of a signing proposal that apply to all its items, on a host with a share.
 * @param bytes the size of the messages that the session will hold in memory.
 * @throws the errors of {@link checkCommon}; REFUSED_BY_POLICY if the key does not allow the
 * requester or purpose; BAD_MESSAGE if the proposal contradicts the key's public data.
 */
export function checkSigning(
  proposal: SignProposal,
  key: KeyInfo,
  context: PolicyContext,
  bytes: number,
): void {
  checkCommon(proposal, context, bytes);
  checkRequester(key, proposal.proposer);
  if (proposal.purpose !== key.purpose) {
    refuse(`the requested purpose does not match the purpose of key ${key.name}`, 'purpose');
  }
  checkProposalMatchesKey(proposal, key);
}

/**
 * Checks a message against the key's rules and size limit.
 * @param wallMs Unix time in ms, by this host's clock.
 * @throws REFUSED_BY_POLICY.
 */
export function checkMessage(
  key: KeyInfo,
  { message, parsed, options }: SigningRequest,
  wallMs: number,
  clusterName: string,
): void {
  const { name, allow } = key;
  const signer = signingAt(key, options.path);
  const why = allow && whyNotAllowed(allow, parsed(), wallMs, userIdOf(name, clusterName), signer);
  // Put the reason in the error message, which is the only part that remote requesters receive.
  if (why !== undefined)
    refuse(`key ${name} cannot sign ${parsed().text}: ${why}`, 'form', { key: name });
  checkSize(key, message.length);
}

/** @throws REFUSED_BY_POLICY if the message exceeds the key's size limit. */
export function checkSize({ name, limits }: KeyInfo, bytes: number): void {
  const longest = limits?.messageBytes;
  if (longest === undefined || bytes <= longest) return;
  refuse(`message of ${bytes} bytes exceeds the ${longest}-byte limit of key ${name}`, 'size', {
    key: name,
  });
}

/** @throws REFUSED_BY_POLICY unless the key may sign messages that are too large to parse. */
export function checkLarge(key: KeyInfo): void {
  checkSize(key, LIMITS.signMessageBytes + 1);
  const { name, allow } = key;
  if (allow === undefined || allow.some(({ form }) => form === 'raw')) return;
  refuse(`message is too large to check against the signing rules of key ${name}`, 'form', {
    key: name,
  });
}

/** @throws REFUSED_BY_POLICY unless `peer` is one of the key's requesters. */
export function checkRequester(
  key: { readonly name: string; readonly keyId: KeyId; readonly requesters: readonly PeerId[] },
  peer: PeerId,
  action: 'request signatures from' | 'decrypt with' = 'request signatures from',
): void {
  if (!key.requesters.includes(peer)) {
    refuse(`${peer} is not allowed to ${action} key ${key.name}`, 'requester', {
      key: key.name,
    });
  }
}
