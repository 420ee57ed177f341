/**
 * Decides whether a key that this host has never seen enters the key ring. Anybody can sign a
 * certificate with made-up identities, so the roster must know the creator and the first holders,
 * and each creator has a quota.
 * @module
 */
import type { KeyId, PeerId } from '../../base/brands.ts';
import { BzzzError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import type { RosterView } from '../../roster/types.ts';
import type { DkgProposal } from '../types.ts';

export type Membership = Pick<RosterView, 'members' | 'statusOf'>;

/** Capacity of the key ring, retired keys included. One creator can fill half of it. */
const CAPACITY = 2 * LIMITS.keys;

export class KeyAdmission {
  /** Key ids and creators that the operator had this host forget. */
  readonly forgotten: Set<string>;
  readonly #roster: () => Membership;
  readonly #byCreator = new Map<PeerId, number>();
  #total = 0;

  constructor(roster: () => Membership, forgotten: Set<string>) {
    this.#roster = roster;
    this.forgotten = forgotten;
  }

  /** Counts a key that was added to the key ring, or removed from it. */
  charge(creator: PeerId, count: 1 | -1): void {
    this.#byCreator.set(creator, (this.#byCreator.get(creator) ?? 0) + count);
    this.#total += count;
  }

  /** A creator gets at most half of the capacity that the others leave free. */
  hasRoom(creator: PeerId): boolean {
    return (this.#byCreator.get(creator) ?? 0) < CAPACITY - this.#total;
  }

  /**
   * @param proposal of the key generation.
   * @param isUsed whether that proposal has made a key already. Its participants could otherwise
   * make any number of keys from it, and have its proposer charged.
   * @throws REFUSED_BY_POLICY, NOT_A_MEMBER, CONFLICT or TOO_LARGE, with `details.keyId`.
   */
  check(keyId: KeyId, { proposer, parties }: DkgProposal, isUsed: boolean): void {
    const details = { keyId };
    if (this.forgotten.has(keyId) || this.forgotten.has(proposer)) {
      throw new BzzzError('REFUSED_BY_POLICY', `key ${keyId} was forgotten on this host`, {
        hint: '`bzzz key forget --undo` admits it again',
        details,
      });
    }
    const roster = this.#roster();
    // The roster no longer has the role of a removed member.
    const outsider =
      roster.statusOf(proposer) === 'stranger'
        ? proposer
        : parties.find(
            ({ peerId, role }) =>
              roster.statusOf(peerId) !== 'removed' && roster.members.get(peerId)?.role !== role,
          )?.peerId;
    if (outsider !== undefined) {
      throw new BzzzError(
        'NOT_A_MEMBER',
        `key ${keyId} names ${outsider}, which the roster does not have in that role`,
        { details },
      );
    }
    if (isUsed) {
      throw new BzzzError('CONFLICT', `the session of key ${keyId} has made another key already`, {
        hint: 'its holders broke the protocol; do not use either key',
        details,
      });
    }
    if (!this.hasRoom(proposer)) throw noRoom(proposer, details);
  }
}

/** The error for a creator that has used its quota of keys. */
export const noRoom = (
  creator: PeerId,
  details: Readonly<Record<string, unknown>> = {},
): BzzzError =>
  new BzzzError('TOO_LARGE', `${creator} has created too many keys`, {
    why: `a host stores ${CAPACITY} keys, retired ones included, and one creator gets half of the free space`,
    hint: 'create the key on another host, or retire unused keys and run `bzzz key forget NAME` on each host',
    details,
  });
