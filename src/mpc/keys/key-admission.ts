/**
 * Admission control for keys that this host has not seen before. Anyone can sign the record of a
 * key with made-up identities. A key therefore enters the keyring (this host's list of keys) only
 * if its creator and the first holders of its shares are in the roster (the cluster's member list).
 * Each creator also has a limit on its number of keys.
 * @module
 */
import { BoundedMap } from '../../base/bounded-map.ts';
import type { KeyId, PeerId } from '../../base/brands.ts';
import { BzzzError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import type { RosterView } from '../../roster/types.ts';
import type { DkgProposal } from '../types.ts';

export type Membership = Pick<RosterView, 'members' | 'statusOf'>;

/** Maximum number of keys in the keyring, including retired ones. One creator can use half. */
const CAPACITY = 2 * LIMITS.keys;

/** Whether the peers include an honest host, provided that only one is compromised. */
export const hasTwoHosts = (peers: readonly PeerId[], { members }: Membership): boolean =>
  new Set(peers.filter((peer) => members.get(peer)?.role === 'persistent')).size >= 2;

export class KeyAdmission {
  /** Key ids and creators that the operator blocked with `key forget`. */
  readonly forgotten: Set<string>;
  readonly #roster: () => Membership;
  readonly #byCreator = new Map<PeerId, number>();
  /** The hosts that have sent each owned key that is waiting for a second one. */
  readonly #senders = new BoundedMap<KeyId, ReadonlySet<PeerId>>(CAPACITY);
  #total = 0;

  constructor(roster: () => Membership, forgotten: Set<string>) {
    this.#roster = roster;
    this.forgotten = forgotten;
  }

  /** Updates a creator's usage when a key is added (1) or removed (-1). */
  charge(creator: PeerId, count: 1 | -1): void {
    this.#byCreator.set(creator, (this.#byCreator.get(creator) ?? 0) + count);
    this.#total += count;
  }

  /** A creator may use at most half of the capacity that other creators leave free. */
  hasCapacity(creator: PeerId): boolean {
    return (this.#byCreator.get(creator) ?? 0) < CAPACITY - this.#total;
  }

  /**
   * Checks that an unknown key may be stored. The second argument is the request that started its
   * key generation.
   * @param isUsed whether that request has already produced a key. Without this check, the
   * participants could create any number of keys from one request and use up its proposer's limit.
   * @throws REFUSED_BY_POLICY, NOT_A_MEMBER, CONFLICT or TOO_LARGE, with `details.keyId`.
   */
  check(keyId: KeyId, { proposer, parties }: DkgProposal, isUsed: boolean): void {
    const details = { keyId };
    if (this.forgotten.has(keyId) || this.forgotten.has(proposer)) {
      throw new BzzzError(
        'REFUSED_BY_POLICY',
        `key ${keyId} was removed from this host with \`bzzz key forget\``,
        {
          hint: 'run `bzzz key forget --undo` to accept the key again',
          details,
        },
      );
    }
    const roster = this.#roster();
    // The roster does not record the roles of removed members, so skip the role check for them.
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
        `key ${keyId} refers to ${outsider}, which is not in the roster with the expected role`,
        { details },
      );
    }
    if (isUsed) {
      throw new BzzzError(
        'CONFLICT',
        `the session that created key ${keyId} has already created another key`,
        {
          hint: 'do not use either key, because their holders violated the protocol',
          details,
        },
      );
    }
    if (!this.hasCapacity(proposer)) throw keyQuotaExceeded(proposer, details);
  }

  /**
   * An owned key is genuine if an honest host helped to create it, or has accepted it. Two current
   * persistent hosts must therefore be among its first holders and its senders. Otherwise, one host
   * could forge a key with the identity of a delegate or of a removed host.
   * @throws NOT_A_MEMBER until then.
   */
  checkVouchedFor(keyId: KeyId, { parties }: DkgProposal, from: PeerId | undefined): void {
    const senders = new Set([...(this.#senders.get(keyId) ?? []), ...(from ? [from] : [])]);
    if (hasTwoHosts([...senders, ...parties.map(({ peerId }) => peerId)], this.#roster())) return;
    this.#senders.set(keyId, senders);
    throw new BzzzError('NOT_A_MEMBER', `a second host must confirm key ${keyId}`, {
      why: 'fewer than two of the hosts that created it are still members',
      hint: 'start the other holders',
      details: { keyId },
    });
  }
}

/** The error for a creator that has exhausted its key quota. */
export const keyQuotaExceeded = (
  creator: PeerId,
  details: Readonly<Record<string, unknown>> = {},
): BzzzError =>
  new BzzzError('TOO_LARGE', `${creator} has created too many keys`, {
    why: `a host stores at most ${CAPACITY} keys, including retired keys, and one creator may use half of the free capacity`,
    hint: 'create the key on another host, or retire unused keys and run `bzzz key forget NAME` on each host',
    details,
  });
