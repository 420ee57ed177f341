/**
 * Checks whether a proposal may run on this node. Every party checks for itself, whatever the
 * proposer's own node allowed, and refuses with the reason.
 *
 * Pure: the state of the node comes as plain values.
 * @module
 */
import type { KeyId, PeerId } from '../../base/brands.ts';
import { BzzzError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import type { RosterView } from '../../roster/types.ts';
import { userIdOf } from '../formats/files/openpgp-write.ts';
import { keyQuotaExceeded } from '../keys/key-admission.ts';
import { NAME_TAKEN_HINT, refusalHint } from '../request-errors.ts';
import type { KeygenProposal, KeyInfo, Proposal, SignProposal } from '../types.ts';
import { validateRules } from './formats/rule-text.ts';
import { whyNotAllowed } from './formats/rules.ts';
import {
  type Content,
  checkMessageHash,
  checkTerms,
  hashRequest,
  type SigningRequest,
} from './request.ts';

/** A session that runs on this node. */
interface Running {
  readonly proposer: PeerId;
  /** Length of the message that it keeps. */
  readonly bytes: number;
}

/** Messages of all sessions that run here, which wait for operators for up to ten minutes. */
const MESSAGES_BYTES = 64 * LIMITS.signMessageBytes;

/** The node as it is when a proposal arrives. */
export interface PolicyContext {
  readonly self: PeerId;
  readonly roster: RosterView;
  readonly draining: boolean;
  readonly running: readonly Running[];
  readonly suites: { has(suite: Proposal['suite']): boolean };
  /** Whether the key ring has room for another key. */
  readonly hasKeyCapacity: (creator: PeerId) => boolean;
  /** Its clock, in ms since 1970. */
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
 * Another member may run as many sessions as there are free places, with as many bytes as are free.
 * So a member that floods this node gets half, and the next one still finds room.
 */
function checkPlace(proposer: PeerId, { self, running }: PolicyContext, bytes: number): void {
  const own = running.filter((one) => proposer !== self && one.proposer === proposer);
  const size = (all: readonly Running[]): number => all.reduce((sum, one) => sum + one.bytes, 0);
  const hasPlace = own.length < LIMITS.activeSessions - running.length;
  if (hasPlace && (bytes === 0 || size(own) + bytes <= MESSAGES_BYTES - size(running))) return;
  const what = hasPlace ? `, with messages of ${size(running)} bytes` : '';
  throw new BzzzError('BUSY', `${self} runs ${running.length} sessions already${what}`, {
    ...(own.length === 0 ? {} : { why: `${own.length} of them are of ${proposer}` }),
  });
}

/** @throws NOT_A_MEMBER. */
export function checkMember(proposer: PeerId, roster: RosterView): void {
  if (roster.statusOf(proposer) === 'member') return;
  throw new BzzzError('NOT_A_MEMBER', `proposer ${proposer} is not a member`);
}

/**
 * The checks for every kind of proposal.
 * @param bytes length of the message that its session keeps.
 * @throws NOT_A_MEMBER, DRAINING, BUSY, UNSUPPORTED_SUITE.
 */
export function checkCommon(proposal: Proposal, context: PolicyContext, bytes = 0): void {
  checkMember(proposal.proposer, context.roster);
  if (context.draining) throw new BzzzError('DRAINING', `${context.self} is stopping`);
  checkPlace(proposal.proposer, context, bytes);
  if (!context.suites.has(proposal.suite)) {
    throw new BzzzError('UNSUPPORTED_SUITE', `suite ${proposal.suite} is not built in`);
  }
}

/**
 * @param nameTaken whether a key or a live session of this node has the name.
 * @throws what {@link PolicyContext} forbids; NOT_A_MEMBER for a party the roster does not have;
 * REFUSED_BY_POLICY for a role that is not the roster's; CONFLICT for a name in use; TOO_LARGE
 * when the key ring is full; BAD_REQUEST for invalid rules.
 */
export function checkKeygen(
  proposal: KeygenProposal,
  context: PolicyContext,
  nameTaken: (name: string) => boolean,
): void {
  checkCommon(proposal, context);
  if (!proposal.parties.some(({ peerId }) => peerId === context.self)) {
    refuse(`${context.self} is no party of this key`, 'party');
  }
  for (const { peerId, role } of proposal.parties) {
    const member = context.roster.members.get(peerId);
    if (member === undefined) {
      throw new BzzzError('NOT_A_MEMBER', `party ${peerId} is not a member`);
    }
    if (member.role !== role) {
      refuse(`party ${peerId} is ${member.role}, not ${role}`, 'role', {
        why: 'roles come from the roster',
      });
    }
  }
  const durable = proposal.parties.filter(({ role }) => role === 'persistent').length;
  if (durable < proposal.threshold && proposal.ephemeral !== true) {
    refuse(`${durable} persistent parties for a threshold of ${proposal.threshold}`, 'ephemeral', {
      why: 'a key that a restart may destroy has to be called ephemeral',
    });
  }
  validateRules(proposal.allow);
  if (nameTaken(proposal.name)) {
    throw new BzzzError('CONFLICT', `key name ${proposal.name} is in use`, {
      hint: NAME_TAKEN_HINT,
    });
  }
  // Checked now: after the session, all parties would have attested and wait for a certificate.
  if (!context.hasKeyCapacity(proposal.proposer)) throw keyQuotaExceeded(proposal.proposer);
}

/**
 * The full check of a holder, whatever the requesting host has checked already.
 * @param content what came with the proposal.
 * @returns the request, for everything else that this host does with it.
 * @throws what {@link PolicyContext} forbids; REFUSED_BY_POLICY for a requester or purpose the key
 * does not have; BAD_MESSAGE when the proposal contradicts the key's certificate or the message;
 * TOO_LARGE.
 */
export function checkSigning(
  proposal: SignProposal,
  key: KeyInfo,
  content: Content,
  context: PolicyContext,
): SigningRequest {
  checkCommon(proposal, context, sizeOf(content));
  checkRequester(key, proposal.proposer);
  if (proposal.purpose !== key.purpose) {
    refuse(`key ${key.name} serves another purpose`, 'purpose');
  }
  checkTerms(proposal, key);
  const request = hashRequest(key, content, context.roster.clusterId);
  checkMessage(key, request, context.wallMs, context.roster.clusterName);
  checkMessageHash(proposal, request);
  return request;
}

/** What came with a request; null for a message that is not in memory, or none. */
interface Sized {
  readonly message: Content['message'] | null;
  readonly shown?: Uint8Array | undefined;
}

/** Bytes that a session of a request keeps in memory. */
export const sizeOf = ({ message, shown }: Sized = { message: null }): number =>
  (message instanceof Uint8Array ? message.length : 0) + (shown?.length ?? 0);

/**
 * @param wallMs this host's clock, in ms since 1970.
 * @throws REFUSED_BY_POLICY for a message that is longer than the key takes, or of a form that it
 * does not sign.
 */
export function checkMessage(
  key: KeyInfo,
  { message, what }: SigningRequest,
  wallMs: number,
  clusterName: string,
): void {
  const { name, allow } = key;
  const why = allow && whyNotAllowed(allow, what(), wallMs, userIdOf(name, clusterName));
  // The reason is part of the message, because requesters elsewhere get nothing else.
  if (why !== undefined) refuse(`key ${name} does not sign "${what().text}": ${why}`, 'form');
  checkSize(key, message.length);
}

/** @throws REFUSED_BY_POLICY for a message that is longer than the key takes. */
export function checkSize({ name, limits }: KeyInfo, bytes: number): void {
  const longest = limits?.messageBytes;
  if (longest === undefined || bytes <= longest) return;
  refuse(`message of ${bytes} bytes, key ${name} takes ${longest}`, 'size', { key: name });
}

/** @throws REFUSED_BY_POLICY if the key takes no message that is too large to be read at once. */
export function checkLarge(key: KeyInfo): void {
  checkSize(key, LIMITS.signMessageBytes + 1);
  const { name, allow } = key;
  if (allow === undefined || allow.some(({ form }) => form === 'raw')) return;
  refuse(`key ${name} signs no messages that are too large to be read`, 'form');
}

/** @throws REFUSED_BY_POLICY unless the key allows `peer` to ask. */
export function checkRequester(
  key: { readonly name: string; readonly keyId: KeyId; readonly requesters: readonly PeerId[] },
  peer: PeerId,
): void {
  if (!key.requesters.includes(peer)) {
    refuse(`${peer} may not ask for signatures of key ${key.name}`, 'requester', { key: key.name });
  }
}
