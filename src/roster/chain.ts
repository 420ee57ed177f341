/**
 * The roster is the cluster's membership log: a hash chain of signed entries that starts at the
 * genesis, the record that created the cluster. Entry n begins epoch n. An entry is certified if a
 * majority of the previous epoch's voters has signed it. This file verifies and appends entries
 * with pure functions, so extending a chain returns a new one. An entry that breaks a rule never
 * enters a chain.
 *
 * | entry                                                 | outcome                               |
 * | ----------------------------------------------------- | ------------------------------------- |
 * | already in the chain (same epoch and hash)            | skipped                               |
 * | next epoch, valid                                     | appended                              |
 * | next epoch, breaks a rule                             | BAD_MESSAGE; the batch has no effect  |
 * | beyond the next epoch                                 | BAD_MESSAGE: entries are missing      |
 * | known epoch and parent, different hash, certified     | ROSTER_FORK                           |
 * | known epoch, different hash, not certified            | BAD_MESSAGE: anyone can forge this    |
 * | the checkpoint's epoch, different hash                | ROSTER_FORK                           |
 * | a recovery without the local operator's consent       | RECOVERY_UNCONFIRMED                  |
 * | after a rollback, anything but the agreed recovery    | ROSTER_FORK                           |
 *
 * An entry's hash covers only its body, not its signatures. The checkpoint is the entry named in
 * the invitation with which this host joined. A recovery is an entry by which operators replace the
 * voters after a majority of them is lost.
 * @module
 */

import type { Epoch, PeerId, Term } from '../base/brands.ts';
import { equalBytes, toHex } from '../base/bytes.ts';
import { BzzzError, toBzzzError } from '../base/errors.ts';
import { SETTLE_FORK } from '../base/hints.ts';
import { LIMITS } from '../base/limits.ts';
import { checkEndorsements } from './endorsement.ts';
import { type Change, type Entry, type EntryBody, verifyCertified } from './entry.ts';
import { applyExclusions, type Exclusions } from './exclusions.ts';
import type { Genesis } from './genesis.ts';
import {
  applyChange,
  checkChange,
  checkRecover,
  type Membership,
  type MutableMembership,
  membershipOf,
  mutableCopy,
} from './membership.ts';
import {
  alreadyRecovered,
  assertRecoveryFollows,
  keptTerm,
  unconfirmed,
} from './recovery-rules.ts';
import type { Member, RosterView } from './types.ts';

/** An entry, together with the voters that were entitled to sign it. */
interface Link {
  readonly entry: Entry;
  /** The voters of the previous epoch. */
  readonly voters: readonly PeerId[];
}

/**
 * An entry that the chain must contain, identified by epoch and hash. It comes from the invitation
 * with which this host joined, and was the inviting host's newest entry.
 */
export interface Checkpoint {
  readonly epoch: Epoch;
  readonly head: Uint8Array;
}

/** A rollback that this host's owner requested (rollback.ts). It is local, and never sent. */
export interface Rollback extends Exclusions {
  /** The argument `--readmit`, for display. */
  readonly readmit: readonly PeerId[];
  /** The number of rollbacks on this host, including this one. */
  readonly serial: number;
  /** Hashes of the recoveries that this host has undone. */
  readonly retracted: readonly Uint8Array[];
  /**
   * Set by `snapshot restore --hosts`. A recovery's entry depends only on the head and the voters, so
   * a second restore would accept the first one's entry, and vote with no record of its votes since.
   * A new voter is therefore `waiting` until all the others have asked it to sign, and then `ready`.
   */
  readonly restore?: 'waiting' | 'ready';
}

export interface Chain {
  readonly genesis: Genesis;
  /** `links[i]` has epoch i + 1. */
  readonly links: readonly Link[];
  /** The result of the entries alone. Use `view` to decide on access, since it has the exclusions. */
  readonly membership: Membership;
  readonly view: RosterView;
  readonly checkpoint: Checkpoint | undefined;
  /** The latest rollback. */
  readonly rollback?: Rollback | undefined;
  /** The roster before that rollback. It is set only while the rollback is pending. */
  readonly abandoned?: Chain;
}

/**
 * Creates a chain without entries.
 * @throws ROSTER_FORK if the checkpoint names another genesis.
 */
export function createChain(genesis: Genesis, checkpoint?: Checkpoint): Chain {
  if (checkpoint?.epoch === 0) assertCheckpoint(checkpoint, genesis.hash);
  return chainOf(genesis, [], membershipOf(genesis), checkpoint);
}

/** Returns the chain of the first `epoch` entries, without any rollback. */
export function truncate({ genesis, links, checkpoint }: Chain, epoch: number): Chain {
  const kept = links.slice(0, epoch);
  const membership = mutableCopy(membershipOf(genesis));
  for (const { entry } of kept) {
    applyChange(membership, entry.body.epoch, entry.body.change, entry.body.invitationId);
  }
  return chainOf(genesis, kept, membership, checkpoint);
}

export const withRollback = (chain: Chain, rollback: Rollback | undefined): Chain =>
  chainOf(chain.genesis, chain.links, chain.membership, chain.checkpoint, rollback);

/**
 * Returns the chain of a pending rollback. The owner vouches for its head, which therefore replaces
 * the checkpoint. It has no voters, because the old ones must not elect a leader or sign again.
 */
export function rollBack(abandoned: Chain, rollback: Rollback): Chain {
  const chain = withRollback(truncate(abandoned, rollback.epoch), rollback);
  const { epoch, head, term } = chain.view;
  const members = new Map<PeerId, Member>();
  for (const [peer, member] of chain.view.members) members.set(peer, { ...member, voter: false });
  const view: RosterView = { ...chain.view, members, voters: [], term: keptTerm(term) };
  return { ...chain, view, checkpoint: { epoch, head }, abandoned };
}

/** Returns the hash of the entry at `epoch`, or undefined if the chain is shorter. */
export function hashAt(chain: Chain, epoch: number): Uint8Array | undefined {
  return epoch === 0 ? chain.genesis.hash : chain.links[epoch - 1]?.entry.hash;
}

/** Whether a chain has the entry with this epoch and hash. */
export function hasEntry(chain: Chain, epoch: number, hash: Uint8Array): boolean {
  const known = hashAt(chain, epoch);
  return known !== undefined && equalBytes(known, hash);
}

/** Whether the chain has reached the checkpoint's epoch. True if there is no checkpoint. */
export const isCheckpointReached = (chain: Chain): boolean =>
  chain.checkpoint === undefined || chain.view.epoch >= chain.checkpoint.epoch;

/** Returns the entry that removed a former member. */
export function removalOf(chain: Chain, peer: PeerId): Entry | undefined {
  const epoch = chain.membership.removed.get(peer);
  return epoch === undefined ? undefined : chain.links[epoch - 1]?.entry;
}

/** Returns the epoch of the entry that applied this change, or undefined if it is not in effect. */
export function epochOfChange({ membership, links }: Chain, change: Change): Epoch | undefined {
  if (change.kind === 'recover') return undefined;
  if (change.kind === 'harden') return membership.hardenedAt;
  const member = membership.members.get(change.peer);
  const isApplied = {
    admit: () => member !== undefined && change.kind === 'admit' && member.role === change.role,
    remove: () => member === undefined,
    promote: () => member?.voter === true,
    demote: () => member?.voter === false,
  };
  if (!isApplied[change.kind]()) return undefined;
  const link = links.findLast(({ entry: { body } }) => {
    if (!('peer' in body.change)) return false;
    return body.change.kind === change.kind && body.change.peer === change.peer;
  });
  return link?.entry.body.epoch;
}

/**
 * Whether a request for `change` succeeds if a simultaneous request makes the same change first. An
 * admission does not, since it may have used another invitation.
 */
export const isShareable = (chain: Chain, change: Change): boolean =>
  change.kind !== 'admit' && epochOfChange(chain, change) === undefined;

/** Generous estimates of the CBOR overhead per frame and per entry. */
const FRAME_OVERHEAD_BYTES = 1_024;
const ENTRY_OVERHEAD_BYTES = 8;

/**
 * Returns the encoded entries that start at `epoch` (at least 1), as many as fit into one network
 * frame. The list is empty only if the chain has no entry at that epoch.
 */
export function entriesFrom(
  chain: Chain,
  epoch: number,
  maxEntries: number = LIMITS.rosterEntriesPerFrame,
): readonly Uint8Array[] {
  const out: Uint8Array[] = [];
  let freeBytes = LIMITS.rosterFrameBytes - FRAME_OVERHEAD_BYTES;
  for (const { entry } of chain.links.slice(epoch - 1, epoch - 1 + maxEntries)) {
    freeBytes -= entry.bytes.length + ENTRY_OVERHEAD_BYTES;
    if (freeBytes < 0) break;
    out.push(entry.bytes);
  }
  return out;
}

export interface Extended {
  readonly chain: Chain;
  readonly added: readonly Entry[];
}

/** Returns whether this node's operator has consented to a recovery (see recovery-rules.ts). */
export type ConsentCheck = (body: EntryBody) => boolean;

/**
 * Verifies `entries` in epoch order and appends the new ones, either all or none.
 * @param consented called for each recovery after the checkpoint. By default, all are rejected.
 * @throws the errors in the table above.
 */
export function extendChain(
  chain: Chain,
  entries: readonly Entry[],
  consented: ConsentCheck = () => false,
): Extended {
  const { genesis, checkpoint, rollback } = chain;
  const { clusterId } = genesis;
  const sorted = [...entries].sort((a, b) => a.body.epoch - b.body.epoch);
  const fresh = sorted.filter((entry) => entry.body.epoch > chain.links.length);
  for (const entry of sorted.slice(0, sorted.length - fresh.length)) assertKnown(chain, entry);
  // Entries are also stored as DHT records, whose validation often passes known entries to this
  // function. Return early to avoid copying the chain.
  if (fresh.length === 0) return { chain, added: [] };
  const links = [...chain.links];
  const membership = mutableCopy(chain.membership);
  const added: Entry[] = [];
  for (const entry of fresh) {
    const { epoch, change, invitationId } = entry.body;
    const before: Chain = { ...chain, links };
    if (epoch <= links.length) {
      assertKnown(before, entry);
      continue;
    }
    assertFollows(before, entry);
    verifyCertified(clusterId, entry, membership.voters);
    assertAllowed(before, membership, entry);
    if (checkpoint?.epoch === epoch) assertCheckpoint(checkpoint, entry.hash);
    // A recovery is signed only by the voters that it names, so any member could forge a recovery
    // that names only itself. A recovery therefore needs the local operator's consent, unless this
    // host's invitation was issued after it.
    const pinned = checkpoint !== undefined && epoch <= checkpoint.epoch;
    if (rollback?.epoch === epoch - 1) assertAgreed(rollback, entry.body);
    else if (change.kind === 'recover' && !pinned && !consented(entry.body)) {
      throw unconfirmed(epoch, change);
    }
    links.push({ entry, voters: membership.voters });
    applyChange(membership, epoch, change, invitationId);
    added.push(entry);
  }
  return { chain: chainOf(genesis, links, membership, checkpoint, rollback), added };
}

/** Checks the first entry after a rollback. */
function assertAgreed(rollback: Rollback, { epoch, term, change }: EntryBody): void {
  const { voters, without, readmit, epoch: fromEpoch } = rollback;
  const hasTermsLeft = keptTerm(term - 1) === term - 1;
  if (
    change.kind === 'recover' &&
    hasTermsLeft &&
    !change.voters.some((peer) => without.includes(peer))
  ) {
    if (rollback.restore === 'waiting') throw alreadyRecovered(epoch);
    if (change.voters.join() === voters.join()) return;
    throw unconfirmed(epoch, change, { fromEpoch, without, readmit });
  }
  throw new BzzzError('ROSTER_FORK', `roster entry ${epoch} was rolled back on this host`, {
    hint: SETTLE_FORK,
    details: { epoch },
  });
}

export interface ExtendedWithRollback extends Extended {
  /** Epochs of the entries that were rolled back, oldest first. Almost always empty. */
  readonly dropped: readonly Epoch[];
}

/**
 * Like {@link extendChain}, but may roll back the chain of a host that is still joining. Such a
 * host accepts recoveries before its checkpoint without consent, so a peer can feed it a forged
 * recovery. If conflicting entries arrive later, the chain is cut before its first recovery and
 * extended with those entries instead. Former voters can also feed it ordinary entries, such as
 * those that a rollback has undone, so any entry after `trustedEpoch` gives way to a conflicting
 * one. Only the genuine roster can reach the checkpoint, so there are no rollbacks after that.
 * @param trustedEpoch the last epoch that this host has from an earlier membership.
 * @throws the same errors as {@link extendChain}.
 */
export function extendWithRollback(
  chain: Chain,
  entries: readonly Entry[],
  consented: ConsentCheck,
  trustedEpoch: number = chain.view.epoch,
): ExtendedWithRollback {
  try {
    return { ...extendChain(chain, entries, consented), dropped: [] };
  } catch (thrown) {
    const isFork = thrown instanceof BzzzError && thrown.code === 'ROSTER_FORK';
    if (!isFork || isCheckpointReached(chain)) throw thrown;
    // The owner has vouched for the recovery that follows a rollback, and for all before it.
    const vouched = chain.rollback === undefined ? 0 : chain.rollback.epoch + 1;
    const forked = Number(thrown.details.epoch);
    const isUnconfirmed = forked > Math.max(trustedEpoch, vouched) && forked <= chain.view.epoch;
    const first = isUnconfirmed ? forked : chain.view.recoveries.find((epoch) => epoch > vouched);
    if (first === undefined) throw thrown;
    const base = withRollback(truncate(chain, first - 1), chain.rollback);
    const extended = extendChain(base, entries, consented);
    const dropped = chain.links.slice(first - 1).map((link) => link.entry.body.epoch);
    return { ...extended, dropped };
  }
}

function assertAllowed(before: Chain, membership: MutableMembership, entry: Entry): void {
  const { policy, clusterId } = before.genesis;
  const { epoch, change, invitationId } = entry.body;
  try {
    if (change.kind === 'recover') {
      assertRecoveryFollows(before.links.at(-1)?.entry.body, entry.body);
      checkRecover(membership, policy, change);
    } else {
      checkChange(membership, policy, change, invitationId);
    }
    checkEndorsements(clusterId, membership, entry.body, entry.body.endorsements);
  } catch (thrown) {
    const { message } = toBzzzError(thrown);
    throw new BzzzError('BAD_MESSAGE', `invalid roster entry ${epoch}: ${message}`, {
      cause: thrown,
    });
  }
}

/**
 * Checks an entry for an epoch that the chain already has. A certified entry that differs from ours
 * proves a fork.
 */
function assertKnown(chain: Chain, entry: Entry): void {
  const { epoch, prev } = entry.body;
  const link = chain.links[epoch - 1];
  if (link === undefined || equalBytes(link.entry.hash, entry.hash)) return;
  const parent = hashAt(chain, epoch - 1);
  if (parent === undefined || !equalBytes(prev, parent)) {
    throw new BzzzError('BAD_MESSAGE', `roster entry ${epoch} refers to an unknown previous entry`);
  }
  verifyCertified(chain.genesis.clusterId, entry, link.voters);
  assertSignersKnown(chain, entry);
  throw fork(link.entry, entry);
}

/**
 * A recovery names its own signers, so anyone can create one. It proves a fork only if all its
 * signers have been members.
 */
function assertSignersKnown(chain: Chain, { body }: Entry): void {
  if (body.change.kind !== 'recover') return;
  const { members, removed } = chain.membership;
  const nonMember = body.change.voters.find((peer) => !members.has(peer) && !removed.has(peer));
  if (nonMember === undefined) return;
  throw new BzzzError(
    'BAD_MESSAGE',
    `roster entry ${body.epoch} lists ${nonMember}, which was never a cluster member`,
  );
}

function assertFollows(chain: Chain, entry: Entry): void {
  const { epoch, prev, term, change } = entry.body;
  const last = chain.links.at(-1)?.entry;
  const head = last?.hash ?? chain.genesis.hash;
  const lastTerm = last?.body.term ?? 0;
  if (epoch !== chain.links.length + 1) {
    throw new BzzzError(
      'BAD_MESSAGE',
      `received roster entry ${epoch} before entry ${chain.links.length + 1}`,
      {
        hint: 'no action is needed: this host will fetch the missing entries',
        details: { have: chain.links.length, need: epoch - 1 },
      },
    );
  }
  if (!equalBytes(prev, head)) {
    throw new BzzzError('BAD_MESSAGE', `roster entry ${epoch} does not extend this host's roster`, {
      details: { head: toHex(head), prev: toHex(prev) },
    });
  }
  if (term < (change.kind === 'recover' ? keptTerm(lastTerm) : lastTerm)) {
    throw new BzzzError(
      'BAD_MESSAGE',
      `roster entry ${epoch} has term ${term}, which is lower than the previous entry's term ${lastTerm}`,
    );
  }
}

function assertCheckpoint(checkpoint: Checkpoint, hash: Uint8Array): void {
  if (equalBytes(checkpoint.head, hash)) return;
  const error = forkOf(checkpoint.epoch, checkpoint.head, hash);
  throw new BzzzError('ROSTER_FORK', 'the roster does not match the checkpoint in the invitation', {
    why: error.message,
    hint: 'request a new invitation from the same inviter; the received roster differs from the roster of the inviting host',
    details: error.details,
  });
}

/**
 * Returns the error for two certified entries in one epoch. The message says so if either entry is
 * a recovery.
 */
function fork(ours: Entry, theirs: Entry): BzzzError {
  const why = ([whose, { body }]: readonly [string, Entry]): string | undefined =>
    body.change.kind === 'recover'
      ? `${whose} is a recovery that sets the voters to ${body.change.voters.join(', ')}`
      : undefined;
  const reasons = [why(["this host's entry", ours]), why(["the other host's entry", theirs])];
  const recovery = reasons.filter((reason) => reason !== undefined).join('; ');
  return forkOf(ours.body.epoch, ours.hash, theirs.hash, recovery);
}

function forkOf(epoch: number, ours: Uint8Array, theirs: Uint8Array, recovery = ''): BzzzError {
  const both = `conflicting roster entries for epoch ${epoch}: ${toHex(ours)}, ${toHex(theirs)}`;
  const details = { epoch, ours: toHex(ours), theirs: toHex(theirs) };
  if (recovery === '') {
    const hint = 'run `bzzz status` on each host, which shows how to end the fork';
    return new BzzzError('ROSTER_FORK', both, { hint, details });
  }
  return new BzzzError('ROSTER_FORK', `${both}; ${recovery}`, {
    hint: SETTLE_FORK,
    details,
  });
}

function chainOf(
  genesis: Genesis,
  links: readonly Link[],
  membership: Membership,
  checkpoint: Checkpoint | undefined,
  rollback?: Rollback,
): Chain {
  const last = links.at(-1)?.entry;
  const { voters, recoveries, hardenedAt, endorsedHosts } = membership;
  const { members, formerMembers } = applyExclusions(membership, rollback);
  const view: RosterView = {
    clusterId: genesis.clusterId,
    clusterName: genesis.name,
    tag: genesis.tag,
    founder: genesis.founder,
    epoch: links.length as Epoch,
    term: last?.body.term ?? (0 as Term),
    head: last?.hash ?? genesis.hash,
    members,
    formerMembers,
    voters,
    recoveries,
    hardenedAt,
    endorsedHosts,
    statusOf: (peer) =>
      members.has(peer) ? 'member' : formerMembers.has(peer) ? 'removed' : 'stranger',
  };
  return { genesis, links, membership, view, checkpoint, rollback };
}
