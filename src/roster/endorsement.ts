/**
 * Endorsements, as pure functions. An entry of the roster needs more than the voters' signatures:
 * two *endorsers* must have signed its change. Voters sign whatever a leader
 * proposes, so that a proposal never blocks the roster. An endorser signs only what it has its own
 * reason to want (endorsement-rules.ts), so one host cannot change the members (invariant M1).
 *
 * | entry                              | must be endorsed by                        |
 * | ---------------------------------- | ------------------------------------------ |
 * | a recovery                         | nobody; each host's owner consents locally |
 * | any other before `harden`          | nobody                                     |
 * | `harden`, and any later entry      | two endorsers, or the only one             |
 * | the removal of a host that leaves  | that host alone                            |
 *
 * `harden` is the first entry of every new cluster. Older rosters have it later, or not yet.
 * An endorsement covers the hash of the previous entry, so it cannot be replayed.
 * @module
 */

import type { ClusterId, PeerId } from '../base/brands.ts';
import { equalBytes, taggedHash } from '../base/bytes.ts';
import { encode } from '../base/codec.ts';
import { openEnvelope } from '../base/envelope.ts';
import { BzzzError } from '../base/errors.ts';
import type { Signer } from '../base/ports.ts';
import { type Change, ENDORSEMENTS_NEEDED } from './entry.ts';
import type { Membership } from './membership.ts';
import { isPeerId } from './reference.ts';
import type { Member } from './types.ts';

/** The part of an entry that an endorsement covers. */
export interface Proposal {
  readonly prev: Uint8Array;
  readonly change: Change;
  readonly invitationId?: Uint8Array | undefined;
}

type Roster = Pick<Membership, 'members' | 'hardenedAt'>;

export const needsEndorsements = ({ hardenedAt }: Roster, { kind }: Change): boolean =>
  kind === 'harden' || (hardenedAt !== undefined && kind !== 'recover');

export const NOT_HARDENED = {
  text: 'the cluster admits and removes no hosts until it is hardened',
  remedy:
    'upgrade all hosts, and run `sudo bzzz harden` on two persistent hosts, or on the only one',
} as const;

/**
 * Stops this host from starting a change of the members that no second host would have to endorse.
 * Voters still sign such an entry, because refusing one would block the roster, including `harden`.
 * @throws REFUSED_BY_POLICY.
 */
export function requireHardened({ hardenedAt }: Pick<Roster, 'hardenedAt'>): void {
  if (hardenedAt !== undefined) return;
  throw new BzzzError('REFUSED_BY_POLICY', NOT_HARDENED.text, {
    why: 'two hosts must approve each change of the members, and its roster does not enforce that yet',
    hint: NOT_HARDENED.remedy,
  });
}

/** The persistent members, except those that the last recovery left out. */
export const endorsersOf = ({ members }: Pick<Roster, 'members'>): readonly PeerId[] =>
  [...members.values()]
    .filter(
      ({ role, isPlaceholder, wasLeftOut }) =>
        role === 'persistent' && !isPlaceholder && !wasLeftOut,
    )
    .map(({ peerId }) => peerId);

/**
 * Names each member as it was admitted. Of two namesakes, the later goes by its peer ID, and so does
 * a host whose name looks like one.
 * @param members in the order of their admission.
 */
export function admittedNames(
  members: Iterable<Pick<Member, 'peerId' | 'name'>>,
): { peerId: PeerId; name: string }[] {
  const taken = new Set<string>();
  return [...members].map(({ peerId, name = peerId }) => {
    const isFree = !taken.has(name) && !isPeerId(name);
    taken.add(name);
    return { peerId, name: isFree ? name : peerId };
  });
}

/** Returns the hosts that may endorse a change, and how many of them must. */
export function quorumFor(
  roster: Pick<Roster, 'members'>,
  change: Change,
): { readonly endorsers: readonly PeerId[]; readonly need: number } {
  const isLeaving = change.kind === 'remove' && change.reason === 'left';
  const endorsers = isLeaving ? [change.peer] : endorsersOf(roster);
  return { endorsers, need: endorsers.length === 1 ? 1 : ENDORSEMENTS_NEEDED };
}

const domainOf = (clusterId: ClusterId): string => `bzzz/${clusterId}/roster-endorsement/1`;

const hashOf = ({ prev, change, invitationId }: Proposal): Uint8Array =>
  taggedHash('bzzz/roster-endorsement/1', encode([prev, change, invitationId ?? null]));

export const signEndorsement = (
  clusterId: ClusterId,
  signer: Signer,
  proposal: Proposal,
): Uint8Array => signer.seal(domainOf(clusterId), hashOf(proposal));

/**
 * Verifies an endorsement and returns its signer, who may not be an endorser.
 * @throws BAD_MESSAGE if it is invalid, or for another change or epoch.
 */
export function openEndorsement(
  clusterId: ClusterId,
  proposal: Proposal,
  bytes: Uint8Array,
): PeerId {
  const { signer, payload } = openEnvelope(domainOf(clusterId), bytes);
  if (equalBytes(payload, hashOf(proposal))) return signer;
  throw new BzzzError(
    'BAD_MESSAGE',
    `the endorsement by ${signer} is for another change or roster epoch`,
  );
}

/**
 * Checks the table above. The result depends only on the roster, so all hosts agree on it.
 * @throws BAD_MESSAGE.
 */
export function checkEndorsements(
  clusterId: ClusterId,
  roster: Roster,
  proposal: Proposal,
  endorsements: readonly Uint8Array[] | undefined,
): void {
  if (!needsEndorsements(roster, proposal.change)) {
    if (endorsements === undefined) return;
    throw new BzzzError('BAD_MESSAGE', 'the change must not have endorsements');
  }
  const { endorsers, need } = quorumFor(roster, proposal.change);
  const signers = (endorsements ?? []).map((one) => openEndorsement(clusterId, proposal, one));
  const have = endorsers.filter((peer) => signers.includes(peer)).length;
  if (have >= need) return;
  throw new BzzzError(
    'BAD_MESSAGE',
    `the change has only ${have} of ${need} required endorsements`,
  );
}
