/**
 * Decides whether a holder helps to create an *owned key*, one that a user with `keys:PREFIX` has
 * requested. Each holder derives the key from the user's signed request, and signs the certificate
 * only if the proposal matches. The proposing host therefore chooses nothing that matters. Pure.
 * @module
 */
import { userOf } from '../../../access/identity.ts';
import { matchingPrefix, prefixesIn, prefixesOf } from '../../../access/permissions.ts';
import { type Creation, creationHash } from '../../../access/statements.ts';
import { ACCESS_LIMITS, type AccessList } from '../../../access/types.ts';
import type { Verified } from '../../../access/verifier.ts';
import type { PeerId } from '../../../base/brands.ts';
import { utf8Bytes } from '../../../base/bytes.ts';
import { differingField } from '../../../base/canonical-json.ts';
import { BzzzError } from '../../../base/errors.ts';
import { LIMITS } from '../../../base/limits.ts';
import { type Ranking, rankPeers } from '../../../base/rendezvous.ts';
import type { RosterView } from '../../../roster/types.ts';
import { DEFAULT_SUITE } from '../../../threshold/suite-names.ts';
import {
  type CreateKeyRequest,
  type OwnedKeyRequest,
  ownedKeyRequest,
} from '../../api/requests.ts';
import { checkLimits, checkRules, requestersOf } from '../../changes/rule-checks.ts';
import { MAX_HOLDERS, MIN_HOLDERS } from '../../composition.ts';
import { withDefaultLimits } from '../../policy/suite-limits.ts';
import { importsKey } from '../../proposal.ts';
import type { KeyConfig, KeygenProposal, Ownership } from '../../types.ts';

const CANDIDATE_RANKING: Ranking = { tag: 'bzzz/owned-key/1', first: 'greatest' };

const refusal = (message: string, hint: string): BzzzError =>
  new BzzzError('REFUSED_BY_POLICY', message, { hint, details: { rule: 'owner' } });

const mismatch = (user: string, problem: string): BzzzError =>
  refusal(
    `the signed request of user ${user} ${problem}`,
    'check the clocks of the client and the hosts, and try again',
  );

/**
 * Fills in the defaults of `key create`, and returns the hosts from which the n holders are chosen.
 * There are at most 2n - 2 candidates for a name, so any two attempts have two holders in common.
 * One of those is honest, and helps with only one key of that name.
 */
export function completeRequest(
  given: OwnedKeyRequest,
  { members }: RosterView,
): { readonly request: CreateKeyRequest; readonly candidates: readonly string[] } {
  const persistent = [...members.values()].flatMap(({ peerId, role }) =>
    role === 'persistent' ? peerId : [],
  );
  const {
    participants,
    parties = participants?.length ??
      Math.min(Math.max(persistent.length, MIN_HOLDERS), MAX_HOLDERS),
    threshold = Math.floor(parties / 2) + 1,
    suite = DEFAULT_SUITE,
    policy = 'auto',
    guard = { approvals: 0 },
  } = given;
  const ranked = rankPeers(CANDIDATE_RANKING, utf8Bytes(given.name), persistent);
  return {
    request: { ...given, suite, parties, threshold, policy, guard },
    candidates: participants ?? ranked.slice(0, 2 * parties - 2),
  };
}

/**
 * Checks a user's request that the host `via` presents, and returns what the certificate records.
 * @throws REFUSED_BY_POLICY; UNAUTHORISED if the user was removed or has expired.
 */
export function ownershipFor(
  name: string,
  { body, identity }: Verified<Creation>,
  via: PeerId,
  list: AccessList,
  wallMs: number,
): Ownership {
  const user = userOf(list, identity, wallMs);
  const prefix = matchingPrefix(prefixesOf(user), name);
  if (prefix === undefined) {
    const hint = 'run `bzzz whoami` to see the prefixes that you may use';
    throw refusal(`user ${user.name} may not create a key named ${name}`, hint);
  }
  const { clockSkewMs } = ACCESS_LIMITS;
  if (body.via !== via) throw mismatch(user.name, 'was made through another host');
  if (wallMs >= body.expires + clockSkewMs) throw mismatch(user.name, 'has expired');
  if (body.expires > wallMs + LIMITS.sessionTtlMs + clockSkewMs)
    throw mismatch(user.name, 'is valid for too long');
  return { prefix, user: user.name, request: creationHash(list.clusterId, body) };
}

function optionsOf({ options }: Creation): OwnedKeyRequest {
  try {
    return ownedKeyRequest.parse(JSON.parse(options));
  } catch (cause) {
    throw new BzzzError('BAD_MESSAGE', 'the signed request for a key is malformed', { cause });
  }
}

/** Names the first part of a proposal that the user did not request. */
function differenceOf(
  proposal: KeygenProposal,
  options: OwnedKeyRequest,
  roster: RosterView,
): string | undefined {
  const { request, candidates } = completeRequest(options, roster);
  const { name, suite, threshold, policy, guard, purpose = '' } = request;
  const { parties } = proposal;
  const isChosen = parties.every(
    ({ peerId, role }) => role === 'persistent' && candidates.includes(peerId),
  );
  if (!isChosen || parties.length !== request.parties) return 'holders';
  if (importsKey(proposal)) return 'imported';
  const config: Record<Exclude<keyof KeyConfig, 'parties'>, unknown> = {
    threshold,
    policy,
    guard,
    requesters: requestersOf(request.requesters, parties, roster),
    limits: withDefaultLimits(proposal.suite, checkLimits(request.limits)) ?? null,
    allow: request.allow ? checkRules(request.allow, proposal.suite) : null,
    ca: null,
  };
  return differingField(proposal, { name, suite, purpose, ephemeral: null, ...config });
}

/**
 * Checks every proposal for a new key. The names under a prefix are reserved for owned keys.
 * @throws REFUSED_BY_POLICY, UNAUTHORISED, BAD_MESSAGE.
 */
export function checkOwnership(
  proposal: KeygenProposal,
  creation: Verified<Creation> | undefined,
  list: AccessList | undefined,
  roster: RosterView,
  wallMs: number,
): void {
  const { name, proposer } = proposal;
  if (proposal.owner === undefined) {
    checkUnreserved(name, list);
    return;
  }
  if (creation === undefined || list === undefined)
    throw mismatch(proposal.owner.user, 'is missing');
  const owner = ownershipFor(name, creation, proposer, list, wallMs);
  const field =
    differingField(proposal, { owner }) ?? differenceOf(proposal, optionsOf(creation.body), roster);
  if (field !== undefined) throw mismatch(owner.user, `differs from the proposed key in: ${field}`);
}

/** @throws REFUSED_BY_POLICY if only an owned key may have the name. */
export function checkUnreserved(name: string, list: AccessList | undefined): void {
  const prefix = list && matchingPrefix(prefixesIn(list), name);
  if (prefix === undefined) return;
  throw refusal(
    `the name ${name} is reserved for users with the permission keys:${prefix}`,
    'choose another name, or log in as such a user',
  );
}
