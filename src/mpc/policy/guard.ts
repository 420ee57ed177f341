/**
 * Decides whether a user may use a key, according to this host's own access list. For an ordinary
 * key, the requesting host reports who the user is. A *guarded* key requires *evidence* instead: the
 * user's signed request, and any approvals. Pure and synchronous, so that a holder can repeat the
 * decision immediately before it uses its share. runtime/users.ts verifies the signatures.
 * @module
 */
import { checkUnexpired, userOf } from '../../access/identity.ts';
import {
  findUser,
  isLimitedToLabels,
  keyIdIn,
  mayUseKey,
  ownsPrefix,
  signingRulesOf,
} from '../../access/permissions.ts';
import {
  type Approval,
  type RequestedSignature,
  requestHash,
  type Subject,
  serialsHash,
  type UserRequest,
} from '../../access/statements.ts';
import {
  ACCESS_LIMITS,
  type AccessList,
  loginCaller,
  loginNameOf,
  type User,
} from '../../access/types.ts';
import type { Verified } from '../../access/verifier.ts';
import type { PeerId } from '../../base/brands.ts';
import { equalBytes } from '../../base/bytes.ts';
import { counted } from '../../base/counted.ts';
import { BzzzError } from '../../base/errors.ts';
import { isoTime } from '../../base/iso-time.ts';
import { LIMITS } from '../../base/limits.ts';
import { parseAgeIdentity } from '../../formats/age-key.ts';
import { PSBT_HASH } from '../../formats/types.ts';
import { refusalHint } from '../request-errors.ts';
import { optionFields } from '../signing-options.ts';
import type { KeyConfig, KeyInfo } from '../types.ts';
import { isUnattended } from './authority.ts';
import { textsOf } from './formats/limit.ts';
import { parseRule } from './formats/rule-text.ts';
import { signingAt, whyNotAllowed } from './formats/rules.ts';
import type { SigningRequest } from './request.ts';
import { type OptionFields, parseOptions } from './request-options.ts';
import { approvalLevels, ruleSetsOf } from './rule-sets.ts';

/** Signed statements, as `signStatement` encodes them. */
export interface Evidence {
  readonly request: Uint8Array;
  readonly approvals: readonly Uint8Array[];
}

/** Evidence with valid signatures. That alone grants nothing. */
export interface VerifiedEvidence {
  readonly encoded: Evidence;
  readonly request: Verified<UserRequest>;
  readonly approvals: readonly Verified<Approval>[];
}

/** What this host is about to do with a key. */
export type Operation =
  /** `content` is absent while a message above 1 MiB has not been received yet. */
  | { readonly action: 'sign'; readonly content?: SigningRequest }
  | {
      readonly action: 'revoke';
      readonly serials: readonly string[];
      readonly note?: string | undefined;
    }
  | { readonly action: 'decrypt'; readonly label: string; readonly point: Uint8Array }
  /** The key and the points as X25519 values. */
  | {
      readonly action: 'decrypt-age';
      readonly recipient: Uint8Array;
      readonly shares: readonly Uint8Array[];
    };

export interface KeyRequest {
  /** With the configuration that this host has now. */
  readonly key: KeyInfo;
  readonly operation: Operation;
  /** The authenticated host that made the request. */
  readonly via: PeerId;
  /** The caller according to that host, such as `login alice` or `token ci`. */
  readonly by: string | undefined;
  readonly evidence: VerifiedEvidence | undefined;
  /** Whether the name of an owned key refers to another key on this host. */
  readonly isDisplaced?: boolean | undefined;
  /** Set by the requesting host while it collects the approvals, which are then not checked. */
  readonly isCollecting?: boolean;
}

/** The user behind a request, for the audit log. */
export interface Attribution {
  readonly login: string;
  /** `reported` rests on the requesting host's word, and `verified` on the user's signature. */
  readonly attribution: 'reported' | 'verified';
  /** The approvers that this host counted, as callers. */
  readonly approvedBy?: readonly string[];
}

/** Returns undefined unless the caller is a user. */
export function reportedUser(by: string | undefined): Attribution | undefined {
  const login = loginNameOf(by);
  return login === undefined ? undefined : { login, attribution: 'reported' };
}

/** Returns what a request to a managed CA asks of its user, or undefined if it needs no user. */
export function underBasis(request: KeyRequest): KeyRequest | undefined {
  const { operation } = request;
  if (operation.action !== 'sign') return request;
  const { clearance, meta: note } = operation.content ?? {};
  if (isUnattended(clearance)) return undefined;
  if (clearance?.basis.kind !== 'revocation') return request;
  return { ...request, operation: { action: 'revoke', serials: clearance.basis.serials, note } };
}

/** Whether the access list has a say in a request. */
export const needsList = ({ guard }: KeyInfo, by: string | undefined): boolean =>
  guard !== undefined || loginNameOf(by) !== undefined;

type Rule = 'user' | 'user-rule' | 'guard' | 'evidence' | 'approver' | 'list';

export const userRefusal = (rule: Rule, { name }: KeyInfo, message: string): BzzzError =>
  new BzzzError('REFUSED_BY_POLICY', message, { ...refusalHint(rule, name), details: { rule } });

/** Turns the errors of a check into refusals, which the protocols report and audit as such. */
function refusing<T>(rule: Rule, key: KeyInfo, check: () => T): T {
  try {
    return check();
  } catch (thrown) {
    throw thrown instanceof BzzzError ? userRefusal(rule, key, thrown.message) : thrown;
  }
}

/**
 * @param list undefined if this host has none.
 * @returns undefined if the caller is not a user.
 * @throws REFUSED_BY_POLICY.
 */
export function authorize(
  list: AccessList | undefined,
  request: KeyRequest,
  wallMs: number,
): Attribution | undefined {
  const { key, operation, by, evidence } = request;
  const reported = reportedUser(by);
  if (key.guard === undefined) {
    if (reported && list) checkPermission(list, reported.login, key, operation, wallMs);
    return reported;
  }
  if (reported === undefined || evidence === undefined) {
    const who = by ?? 'an unidentified client';
    throw userRefusal(
      'guard',
      key,
      `key ${key.name} is guarded, and no user signed this request (sent by ${who})`,
    );
  }
  if (list === undefined)
    throw userRefusal('list', key, `key ${key.name} is guarded, but this host has no access list`);
  const { name } = signerOf(list, key, evidence.request, wallMs);
  checkPermission(list, name, key, operation, wallMs);
  const mismatch = whyNotCovered(list, evidence.request.body, request, wallMs);
  if (mismatch !== undefined)
    throw userRefusal('evidence', key, `the signed request of user ${name} ${mismatch}`);
  if (operation.action === 'revoke' || request.isCollecting)
    return { login: name, attribution: 'verified' };
  const content = operation.action === 'sign' ? operation.content : undefined;
  const [needed] = content
    ? approvalLevels(ruleSetsOf(key, list, name), key, content, wallMs)
    : [key.guard.approvals];
  const approvedBy = checkApprovals(list, key, evidence, needed, wallMs).map(loginCaller);
  return { login: name, attribution: 'verified', ...(approvedBy.length > 0 && { approvedBy }) };
}

function signerOf(
  list: AccessList,
  key: KeyInfo,
  { body, identity }: Verified<UserRequest | Approval>,
  wallMs: number,
): User {
  const user = refusing('user', key, () => userOf(list, identity, wallMs));
  if (user.name === body.user) return user;
  throw userRefusal('evidence', key, `user ${user.name} cannot act as user ${body.user}`);
}

function checkPermission(
  list: AccessList,
  name: string,
  key: KeyInfo,
  operation: Operation,
  wallMs: number,
): void {
  const user = findUser(list, name);
  if (user === undefined) throw userRefusal('user', key, `user ${name} is not in the access list`);
  refusing('user', key, () => checkUnexpired(user, wallMs));
  const { keyId } = key;
  const isOwner = ownsPrefix(user, key.owner?.prefix);
  if (operation.action === 'decrypt' || operation.action === 'decrypt-age') {
    const label = operation.action === 'decrypt' ? operation.label : null;
    if (mayUseKey(list, user, { scope: 'decrypt', keyId, label })) return;
    if (isOwner && !isLimitedToLabels(list, user, keyId)) return;
    const what = label ? ` the label "${label}"` : '';
    throw userRefusal('user', key, `user ${name} may not decrypt${what} with key ${key.name}`);
  }
  if (operation.action === 'revoke') {
    if (mayUseKey(list, user, { scope: 'revoke', keyId })) return;
    throw userRefusal('user', key, `user ${name} may not revoke certificates of CA ${key.name}`);
  }
  // A new action must get its own permission check, or this line does not compile.
  operation.action satisfies 'sign';
  if (key.ca !== undefined) checkOutlived(user, key, operation.content);
  const rules = signingRulesOf(list, user, keyId);
  if (rules.length === 0) {
    if (isOwner || mayUseKey(list, user, { scope: 'sign', keyId })) return;
    throw userRefusal('user', key, `user ${name} may not sign with key ${key.name}`);
  }
  const why = refusing('user-rule', key, () => whyOutside(rules, key, operation.content, wallMs));
  if (why !== undefined)
    throw userRefusal(
      'user-rule',
      key,
      `user ${name} may not sign this message with key ${key.name}: ${why}`,
    );
}

/** Nothing revokes certificates when a user expires, so those that log in must expire first. */
function checkOutlived({ name, expires }: User, key: KeyInfo, content?: SigningRequest): void {
  if (expires === undefined || content === undefined) return;
  const { kind, authority, purposes, until } = content.parsed().fields;
  const usages = textsOf(purposes);
  const isForClients = usages.length === 0 || usages.includes('client') || usages.includes('any');
  const logsIn = kind === 'user' || (authority === 'none' && isForClients);
  if (!logsIn || Date.parse(String(until)) <= expires) return;
  const message = `user ${name} expires at ${isoTime(expires)}, before this client certificate; shorten the certificate's lifetime, or extend the user's`;
  throw userRefusal('user', key, message);
}

/** Checks a limited permission. The key's own rules apply in addition. */
function whyOutside(
  rules: readonly string[],
  key: KeyInfo,
  content: SigningRequest | undefined,
  wallMs: number,
): string | undefined {
  if (!(content?.message instanceof Uint8Array))
    return "it is too large to check against the user's rules";
  const parsed = content.parsed();
  // A limit on names says nothing about revocation lists, or about the CA's own certificate.
  const isLeaf = parsed.fields.kind === 'certificate' && parsed.fields.authority === 'none';
  if (parsed.form === 'x509' && !isLeaf) return "a user's rule covers only leaf certificates";
  return whyNotAllowed(
    rules.map((rule) => parseRule(rule)),
    parsed,
    wallMs,
    undefined,
    signingAt(key, content.options.path),
  );
}

/** Any member can give a key any name, so a name counts only if the list or the key's owner gave it. */
function namesKey(list: AccessList, nameOrId: string, key: KeyInfo, isDisplaced = false): boolean {
  if (nameOrId === key.keyId || keyIdIn(list, nameOrId) === key.keyId) return true;
  return key.owner !== undefined && nameOrId === key.name && !isDisplaced;
}

/** A replay can only repeat the same operation for the same host, so nonces are not recorded. */
function whyNotCovered(
  list: AccessList,
  { user, subject, via, expires }: UserRequest,
  request: KeyRequest,
  wallMs: number,
): string | undefined {
  const { clockSkewMs } = ACCESS_LIMITS;
  if (loginCaller(user) !== request.by) return `was presented by ${request.by}`;
  if (via !== request.via) return 'was made through another host';
  if (wallMs >= expires + clockSkewMs) return 'has expired';
  if (expires > wallMs + LIMITS.signRequestMs + clockSkewMs) return 'is valid for too long';
  if (subject.key !== undefined && !namesKey(list, subject.key, request.key, request.isDisplaced))
    return 'is for another key';
  const other = differenceOf(subject, request);
  return other && `is for another ${other}`;
}

function signingDifference(
  requested: RequestedSignature,
  key: KeyInfo,
  content: SigningRequest | undefined,
): string | undefined {
  if (requested.publicKey && !equalBytes(requested.publicKey, key.groupKey)) return 'public key';
  if (content === undefined) return undefined;
  const note = (requested.note ?? '') === (content.meta ?? '') ? undefined : 'note';
  // The PSBT determines the sighashes and their paths. A request for one sighash must not pass for
  // it, because a host could then keep the PSBT from the approvers.
  if (content.spend !== undefined || requested.hash === PSBT_HASH) {
    const hash = requested.hash === PSBT_HASH ? content.spend?.hash : undefined;
    return hash && equalBytes(requested.messageHash, hash) ? note : 'message';
  }
  if (!equalBytes(requested.messageHash, content.messageHash)) return 'message';
  const options = refusing('evidence', key, () => parseOptions(key, requested as OptionFields));
  const [wanted, actual] = [optionFields(options), optionFields(content.options)];
  if (wanted.hash !== actual.hash) return 'hash function';
  if (wanted.path !== actual.path) return 'derivation path';
  return note;
}

/** One item must match in all of its fields. An invalid item does not void the others. */
function listDifference(
  items: readonly RequestedSignature[],
  key: KeyInfo,
  content: SigningRequest | undefined,
): string | undefined {
  let difference: string | undefined = 'message';
  for (const item of items) {
    if (content && !equalBytes(item.messageHash, content.messageHash)) continue;
    try {
      difference = signingDifference(item, key, content);
    } catch (thrown) {
      if (!(thrown instanceof BzzzError)) throw thrown;
      difference = 'hash function or derivation path';
    }
    if (difference === undefined) break;
  }
  return difference;
}

/** Names the first part of an operation that the user did not request. */
function differenceOf(subject: Subject, { key, operation }: KeyRequest): string | undefined {
  if (subject.action === 'sign' && operation.action === 'sign')
    return signingDifference(subject, key, operation.content);
  if (subject.action === 'sign-list' && operation.action === 'sign')
    return listDifference(subject.items, key, operation.content);
  if (subject.action === 'revoke' && operation.action === 'revoke') {
    if ((subject.note ?? '') !== (operation.note ?? '')) return 'note';
    const isSame = equalBytes(subject.serialsHash, serialsHash(operation.serials));
    return isSame ? undefined : 'certificate';
  }
  if (subject.action === 'decrypt' && operation.action === 'decrypt') {
    if (subject.label !== operation.label) return 'label';
    return equalBytes(subject.point, operation.point) ? undefined : 'ciphertext';
  }
  if (subject.action === 'decrypt-age' && operation.action === 'decrypt-age') {
    const recipient = parseAgeIdentity(subject.identity);
    if (!recipient || !equalBytes(recipient, operation.recipient)) return 'age identity';
    const isRequested = (share: Uint8Array): boolean =>
      subject.shares.some((one) => equalBytes(one, share));
    return operation.shares.every(isRequested) ? undefined : 'age file';
  }
  return 'operation';
}

/**
 * Returns the user who gave an approval, if it counts for this request and key.
 * @throws REFUSED_BY_POLICY.
 */
export function approverOf(
  list: AccessList,
  key: KeyInfo,
  request: UserRequest,
  approval: Verified<Approval>,
  wallMs: number,
): User {
  const user = signerOf(list, key, approval, wallMs);
  const { body } = approval;
  const refusal = (why: string): BzzzError =>
    userRefusal('approver', key, `user ${user.name} ${why}`);
  // The approver would see one message, and approve all of them.
  if (request.subject.action === 'sign-list') throw refusal('cannot approve a list of messages');
  if (user.name === request.user) throw refusal('cannot approve their own request');
  if (!mayUseKey(list, user, { scope: 'approve', keyId: key.keyId }))
    throw refusal(`may not approve requests for key ${key.name}`);
  if (body.request !== requestHash(list.clusterId, request))
    throw refusal('approved another request');
  // The approver's display of the message depends on all of these, and a host supplied them.
  const isSameKey =
    namesKey(list, body.key, key) &&
    body.keyId === key.keyId &&
    body.suite === key.suite &&
    equalBytes(body.groupKey, key.groupKey);
  if (!isSameKey) throw refusal('approved the request for another key');
  return user;
}

/** Returns the distinct approvers. An approval that no longer counts does not void the others. */
function checkApprovals(
  list: AccessList,
  key: KeyInfo,
  { request, approvals }: VerifiedEvidence,
  needed: number,
  wallMs: number,
): readonly string[] {
  const names = new Set<string>();
  let reason = '';
  for (const approval of approvals) {
    try {
      names.add(approverOf(list, key, request.body, approval, wallMs).name);
    } catch (thrown) {
      if (!(thrown instanceof BzzzError)) throw thrown;
      reason = `; ${thrown.message}`;
    }
  }
  if (names.size >= needed) return [...names];
  const message = `key ${key.name} requires ${counted(needed, 'approval')}, but the request has ${names.size}`;
  throw userRefusal('approver', key, message + reason);
}

/**
 * A managed CA signs some messages without a user, so an owned key cannot be one.
 * @throws BAD_REQUEST if a change would let hosts use an owned key on their own.
 */
export function checkStaysGuarded({ name, owner }: KeyInfo, { guard, ca }: KeyConfig): void {
  if (owner === undefined || (guard !== undefined && ca === undefined)) return;
  throw new BzzzError('BAD_REQUEST', `key ${name} cannot ${ca ? 'become a CA' : 'be unguarded'}`, {
    why: `it belongs to the users with the permission keys:${owner.prefix}`,
    hint: `to let another user use it, run \`bzzz user edit USER --add keys:${owner.prefix}\``,
  });
}
