/**
 * Selects the parties of a new key (the hosts that will hold a share), or validates the parties
 * that the operator named. Runs on the host that proposes the key.
 *
 * Rendezvous hashing spreads keys evenly over the eligible members. The proposer is selected first,
 * because a key is usually used from the host that created it. The other parties validate the
 * proposed list but do not repeat the selection.
 * @module
 */

import type { PeerId } from '../base/brands.ts';
import { compareText } from '../base/bytes.ts';
import { counted } from '../base/counted.ts';
import { BzzzError } from '../base/errors.ts';
import { type Ranking, rankPeers } from '../base/rendezvous.ts';
import type { Role } from '../roster/types.ts';
import type { Composition } from './composition.ts';
import { type AnnouncedParty, type PartyPool, whyIneligible } from './pool.ts';
import type { Party } from './types.ts';

const PARTY_RANKING: Ranking = { tag: 'bzzz/select/1', first: 'greatest' };

/** Throws the error for too few parties of a role. It lists each skipped member with the reason. */
function throwTooFew(
  need: number,
  have: number,
  skipped: readonly (readonly [string, string])[],
  role: Role = 'persistent',
): never {
  throw new BzzzError(
    role === 'persistent' ? 'INSUFFICIENT_PERSISTENT_PARTIES' : 'INSUFFICIENT_PARTIES',
    `${counted(need, `${role} host`)} required, but only ${have} available`,
    {
      ...(skipped.length === 0
        ? {}
        : { why: skipped.map(([peer, reason]) => `${peer}: ${reason}`).join('; ') }),
      details: {
        need,
        have,
        byRole: { [role]: { need, have } },
        passedOver: skipped.map(([peerId, reason]) => ({ peerId, reason })),
      },
    },
  );
}

/** Assigns indices in peer id order, so the same set of parties always gets the same indices. */
const assignIndices = (parties: readonly AnnouncedParty[]): readonly Party[] =>
  [...parties]
    .sort((a, b) => compareText(a.peerId, b.peerId))
    .map(({ peerId, role }, i) => ({ peerId, index: i + 1, role }));

/**
 * For each role, ranks the eligible members by a hash of seed and peer id and selects the top ones.
 * Members marked `isLastChoice` rank last.
 * @param seed fresh random bytes for each key.
 * @param proposer is always selected if it is eligible and not marked `isLastChoice`.
 * @param isUnlisted whether the recovery list lacks a host. Such a host ranks below all others,
 * because a key with it would be refused.
 * @throws INSUFFICIENT_PERSISTENT_PARTIES, or INSUFFICIENT_PARTIES for another role, with details
 * {need, have, byRole, passedOver}.
 */
export function selectParties(
  { byRole }: Composition,
  suite: string,
  pool: PartyPool,
  seed: Uint8Array,
  proposer?: PeerId,
  isUnlisted: (peer: PeerId) => boolean = () => false,
): readonly Party[] {
  const chosen = [...byRole].flatMap(([role, count]) => {
    const eligible = pool.eligible(suite, role);
    if (eligible.length < count) {
      const skipped = pool.list().flatMap((party) => {
        const reason = whyIneligible(party, suite, role);
        return reason === undefined ? [] : [[party.peerId, reason] as const];
      });
      throwTooFew(count, eligible.length, skipped, role);
    }
    const ids = eligible.map(({ peerId }) => peerId);
    const ranked = rankPeers(PARTY_RANKING, seed, ids);
    const lastChoices = new Set(eligible.flatMap((p) => (p.isLastChoice === true ? p.peerId : [])));
    const priorityOf = (peer: PeerId): number =>
      (role === 'persistent' && isUnlisted(peer) ? 3 : 0) +
      (lastChoices.has(peer) ? 2 : peer === proposer ? 0 : 1);
    const order = [...ranked].sort((a, b) => priorityOf(a) - priorityOf(b));
    const first = new Set(order.slice(0, count));
    return eligible.filter(({ peerId }) => first.has(peerId));
  });
  return assignIndices(chosen);
}

/**
 * @param label the peer's function in the request, for the error message.
 * @throws NOT_A_MEMBER.
 */
export function checkMember(
  label: string,
  peer: string,
  isMember: (peer: string) => boolean,
): void {
  if (isMember(peer)) return;
  throw new BzzzError('NOT_A_MEMBER', `${label} ${peer} is not a member of the cluster`, {
    hint: 'run `bzzz roster` to list the members',
  });
}

const NO_COMPOSITION: ReadonlyMap<Role, number> = new Map();

/**
 * Validates the parties that the operator named and assigns their indices.
 * @param isMember reports whether a peer is a member of the cluster.
 * @param byRole the required number of parties in each role. By default all must have the role
 * `persistent`, which stores its share on disk.
 * @throws BAD_REQUEST if a peer is named twice; NOT_A_MEMBER; INVALID_COMPOSITION for an observer
 * (a member that holds no shares) or roles that differ from `byRole`;
 * INSUFFICIENT_PERSISTENT_PARTIES if a member is unavailable.
 */
export function checkParticipants(
  participants: readonly string[],
  suite: string,
  pool: PartyPool,
  isMember: (peer: string) => boolean,
  byRole: ReadonlyMap<Role, number> = NO_COMPOSITION,
): readonly Party[] {
  const known = new Map<string, AnnouncedParty>(pool.list().map((party) => [party.peerId, party]));
  const chosen: AnnouncedParty[] = [];
  const skipped: (readonly [string, string])[] = [];
  const duplicate = participants.find((peer, i) => participants.indexOf(peer) !== i);
  if (duplicate !== undefined) {
    throw new BzzzError('BAD_REQUEST', `${duplicate} is listed more than once`, {
      why: 'a host can hold only one share of a key',
      hint: 'list each host once',
    });
  }
  for (const peer of participants) {
    checkMember('host', peer, isMember);
    const party = known.get(peer);
    if (party?.role === 'observer') {
      throw new BzzzError('INVALID_COMPOSITION', `${peer} is an observer`, {
        why: 'observers cannot hold shares',
        hint: 'choose a different host; `bzzz roster` shows the role of each host',
      });
    }
    const role = party?.role ?? 'persistent';
    if (role !== 'persistent' && !byRole.has(role)) {
      throw new BzzzError(
        'INVALID_COMPOSITION',
        `${peer} has role ${role}, which was not requested for this key`,
        {
          hint: `specify the roles, for example --role persistent=N --role ${role}=1`,
        },
      );
    }
    const reason = party === undefined ? 'never seen' : whyIneligible(party, suite, role);
    if (party === undefined || reason !== undefined) skipped.push([peer, reason ?? '']);
    else chosen.push(party);
  }
  if (skipped.length > 0) throwTooFew(participants.length, chosen.length, skipped);
  for (const [role, count] of byRole) {
    const have = chosen.filter((party) => party.role === role).length;
    if (have === count) continue;
    throw new BzzzError(
      'INVALID_COMPOSITION',
      `wrong number of hosts with role ${role}: expected ${count}, got ${have}`,
    );
  }
  return assignIndices(chosen);
}
