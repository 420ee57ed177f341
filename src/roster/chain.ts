/**
 * The roster as a chain: the genesis, and the entries that follow it. It decides which entries are
 * accepted; an entry that breaks a rule must never get into a chain. Pure: extending a chain
 * returns a new one.
 *
 * | given entry                    | outcome                                              |
 * | ------------------------------ | ---------------------------------------------------- |
 * | known (same epoch, same hash)  | skipped                                              |
 * | epoch = head + 1, valid        | appended                                             |
 * | epoch = head + 1, a rule broken| BAD_MESSAGE, the whole batch has no effect           |
 * | epoch > head + 1               | BAD_MESSAGE: entries before it are missing           |
 * | epoch <= head, other hash, certified by the same voters after the same entry | ROSTER_FORK |
 * | epoch <= head, other hash, not certified | BAD_MESSAGE: anybody can invent those      |
 * | at the checkpoint, other hash  | ROSTER_FORK                                          |
 * | a recovery at head + 1 without consent of this host's operator | RECOVERY_UNCONFIRMED |
 *
 * Entries with the same body have the same hash, whatever their ballot and signatures.
 * @module
 */

import type { Epoch, PeerId, Term } from '../base/brands.ts';
import { equalBytes, toHex } from '../base/bytes.ts';
import { BzzzError, toBzzzError } from '../base/errors.ts';
import { SETTLE_FORK } from '../base/hints.ts';
import { LIMITS } from '../base/limits.ts';
import { type Entry, type EntryBody, verifyCertified } from './entry.ts';
import type { Genesis } from './genesis.ts';
import {
  applyChange,
  checkChange,
  checkRecover,
  type Draft,
  draftOf,
  type Membership,
  membershipOf,
} from './membership.ts';
import { assertRecoveryFollows, unconfirmed } from './recovery-rules.ts';
import type { RosterView } from './types.ts';

/** An entry with the voters that had to certify it. */
interface Link {
  readonly entry: Entry;
  /** The voters of the epoch before. */
  readonly voters: readonly PeerId[];
}

/** An entry that the chain has to contain, named by the invitation of this host. */
export interface Checkpoint {
  readonly epoch: Epoch;
  readonly head: Uint8Array;
}

export interface Chain {
  readonly genesis: Genesis;
  /** `links[i]` has epoch i + 1. */
  readonly links: readonly Link[];
  readonly membership: Membership;
  readonly view: RosterView;
  readonly checkpoint: Checkpoint | undefined;
}

/** A chain without entries. @throws ROSTER_FORK: a checkpoint at epoch 0 of another genesis. */
export function createChain(genesis: Genesis, checkpoint?: Checkpoint): Chain {
  if (checkpoint?.epoch === 0) assertCheckpoint(checkpoint, genesis.hash);
  return chainOf(genesis, [], membershipOf(genesis), checkpoint);
}

/** The hash of the entry of an epoch. @returns undefined beyond the head. */
export function hashAt(chain: Chain, epoch: number): Uint8Array | undefined {
  return epoch === 0 ? chain.genesis.hash : chain.links[epoch - 1]?.entry.hash;
}

/** Whether the chain is long enough to contain the checkpoint; true if there is none. */
export const isCheckpointReached = (chain: Chain): boolean =>
  chain.checkpoint === undefined || chain.view.epoch >= chain.checkpoint.epoch;

/** The entry that removed a former member. */
export function removalOf(chain: Chain, peer: PeerId): Entry | undefined {
  const epoch = chain.membership.removed.get(peer);
  return epoch === undefined ? undefined : chain.links[epoch - 1]?.entry;
}

/** Generous estimates for the CBOR around all entries of a frame, and around each of them. */
const FRAME_OVERHEAD_BYTES = 1_024;
const ENTRY_OVERHEAD_BYTES = 8;

/**
 * The encoded entries from `epoch` on (at least 1), as many as fit into one frame. Empty only if
 * the chain has no entry of that epoch.
 */
export function entriesFrom(
  chain: Chain,
  epoch: number,
  maxEntries: number = LIMITS.rosterEntriesPerFrame,
): readonly Uint8Array[] {
  const out: Uint8Array[] = [];
  let room = LIMITS.rosterFrameBytes - FRAME_OVERHEAD_BYTES;
  for (const { entry } of chain.links.slice(epoch - 1, epoch - 1 + maxEntries)) {
    room -= entry.bytes.length + ENTRY_OVERHEAD_BYTES;
    if (room < 0) break;
    out.push(entry.bytes);
  }
  return out;
}

export interface Extended {
  readonly chain: Chain;
  readonly added: readonly Entry[];
}

/** Tells whether the operator of this node consented to a recovery; see recovery.ts. */
export type ConsentCheck = (body: EntryBody) => boolean;

/**
 * Verifies `entries` in the order of their epochs and appends the new ones; all of them or none.
 * @param consented called for recoveries after the checkpoint; by default they are refused.
 * @throws see the table above.
 */
export function extendChain(
  chain: Chain,
  entries: readonly Entry[],
  consented: ConsentCheck = () => false,
): Extended {
  const { genesis, checkpoint } = chain;
  const { clusterId } = genesis;
  const sorted = [...entries].sort((a, b) => a.body.epoch - b.body.epoch);
  const fresh = sorted.filter((entry) => entry.body.epoch > chain.links.length);
  for (const entry of sorted.slice(0, sorted.length - fresh.length)) assertKnown(chain, entry);
  // Known entries are verified often, as records of the DHT, so this path copies nothing.
  if (fresh.length === 0) return { chain, added: [] };
  const links = [...chain.links];
  const draft = draftOf(chain.membership);
  const added: Entry[] = [];
  for (const entry of fresh) {
    const { epoch, change, invitationId } = entry.body;
    const before: Chain = { ...chain, links };
    if (epoch <= links.length) {
      assertKnown(before, entry);
      continue;
    }
    assertFollows(before, entry);
    verifyCertified(clusterId, entry, draft.voters);
    assertAllowed(before, draft, entry);
    if (checkpoint?.epoch === epoch) assertCheckpoint(checkpoint, entry.hash);
    // Any member can certify a recovery that names only itself. It needs the consent of the
    // operator here, or an invitation that was issued after it.
    const vouched = checkpoint !== undefined && epoch <= checkpoint.epoch;
    if (change.kind === 'recover' && !vouched && !consented(entry.body)) {
      throw unconfirmed(epoch, change);
    }
    links.push({ entry, voters: draft.voters });
    applyChange(draft, epoch, change, invitationId);
    added.push(entry);
  }
  return { chain: chainOf(genesis, links, draft, checkpoint), added };
}

export interface Grown extends Extended {
  /** Epochs of entries that were removed from the chain, oldest first; almost always empty. */
  readonly dropped: readonly Epoch[];
}

/**
 * As {@link extendChain}, for the stored roster of this node. A joining host accepts recoveries
 * before its checkpoint without consent, so it may first get a roster with a false one. If other
 * entries contradict that roster, they replace it from its first recovery on. Only the true roster
 * can reach the checkpoint.
 * @throws as {@link extendChain}; the chain is unchanged then.
 */
export function growChain(chain: Chain, entries: readonly Entry[], consented: ConsentCheck): Grown {
  try {
    return { ...extendChain(chain, entries, consented), dropped: [] };
  } catch (thrown) {
    const first = chain.view.recoveries[0];
    const isFork = thrown instanceof BzzzError && thrown.code === 'ROSTER_FORK';
    if (!isFork || first === undefined || isCheckpointReached(chain)) throw thrown;
    const kept = chain.links.slice(0, first - 1).map((link) => link.entry);
    const base = extendChain(createChain(chain.genesis, chain.checkpoint), kept).chain;
    const grown = extendChain(base, entries, consented);
    const dropped = chain.links.slice(first - 1).map((link) => link.entry.body.epoch);
    return { ...grown, dropped };
  }
}

function assertAllowed(before: Chain, draft: Draft, entry: Entry): void {
  const { policy } = before.genesis;
  const { epoch, change, invitationId } = entry.body;
  try {
    if (change.kind === 'recover') {
      assertRecoveryFollows(before.links.at(-1)?.entry.body, entry.body);
      checkRecover(draft, policy, change);
    } else {
      checkChange(draft, policy, change, invitationId);
    }
  } catch (thrown) {
    const { message } = toBzzzError(thrown);
    throw new BzzzError('BAD_MESSAGE', `entry ${epoch} of the roster breaks a rule: ${message}`, {
      cause: thrown,
    });
  }
}

/** For an entry of an epoch that the chain has: it must be the same one, or it proves a fork. */
function assertKnown(chain: Chain, entry: Entry): void {
  const { epoch, prev } = entry.body;
  const link = chain.links[epoch - 1];
  if (link === undefined || equalBytes(link.entry.hash, entry.hash)) return;
  const parent = hashAt(chain, epoch - 1);
  if (parent === undefined || !equalBytes(prev, parent)) {
    throw new BzzzError(
      'BAD_MESSAGE',
      `entry ${epoch} of the roster follows one that is unknown here`,
    );
  }
  verifyCertified(chain.genesis.clusterId, entry, link.voters);
  assertSignersKnown(chain, entry);
  throw fork(link.entry, entry);
}

/** A recovery names its own signers, so it proves a fork only if all of them were members. */
function assertSignersKnown(chain: Chain, { body }: Entry): void {
  if (body.change.kind !== 'recover') return;
  const { members, removed } = chain.membership;
  const stranger = body.change.voters.find((peer) => !members.has(peer) && !removed.has(peer));
  if (stranger === undefined) return;
  throw new BzzzError(
    'BAD_MESSAGE',
    `entry ${body.epoch} of the roster names ${stranger}, which never was a member`,
  );
}

function assertFollows(chain: Chain, entry: Entry): void {
  const { epoch, prev, term } = entry.body;
  const last = chain.links.at(-1)?.entry;
  const head = last?.hash ?? chain.genesis.hash;
  const lastTerm = last?.body.term ?? 0;
  if (epoch !== chain.links.length + 1) {
    throw new BzzzError(
      'BAD_MESSAGE',
      `entry ${epoch} of the roster came before entry ${chain.links.length + 1}`,
      {
        hint: 'nothing to do: the roster arrives from the other members',
        details: { have: chain.links.length, need: epoch - 1 },
      },
    );
  }
  if (!equalBytes(prev, head)) {
    throw new BzzzError(
      'BAD_MESSAGE',
      `entry ${epoch} of the roster does not follow the last one here`,
      {
        details: { head: toHex(head), prev: toHex(prev) },
      },
    );
  }
  if (term < lastTerm) {
    throw new BzzzError(
      'BAD_MESSAGE',
      `entry ${epoch} of the roster is of term ${term}, and the one before it of ${lastTerm}`,
    );
  }
}

function assertCheckpoint(checkpoint: Checkpoint, hash: Uint8Array): void {
  if (equalBytes(checkpoint.head, hash)) return;
  const error = forkOf(checkpoint.epoch, checkpoint.head, hash);
  throw new BzzzError('ROSTER_FORK', "the roster does not contain the invitation's checkpoint", {
    why: error.message,
    hint: 'somebody offers another roster than the inviting host has; ask for a new invitation',
    details: error.details,
  });
}

/** The error for two certified entries of one epoch. It says so if one of them is a recovery. */
function fork(ours: Entry, theirs: Entry): BzzzError {
  const why = ([whose, { body }]: readonly [string, Entry]): string | undefined =>
    body.change.kind === 'recover'
      ? `${whose} is a recovery with the voters ${body.change.voters.join(', ')}`
      : undefined;
  const reasons = [why(['the one here', ours]), why(["the other host's", theirs])];
  const recovery = reasons.filter((reason) => reason !== undefined).join('; ');
  return forkOf(ours.body.epoch, ours.hash, theirs.hash, recovery);
}

function forkOf(epoch: number, ours: Uint8Array, theirs: Uint8Array, recovery = ''): BzzzError {
  const both = `two entries of epoch ${epoch}: ${toHex(ours)}, ${toHex(theirs)}`;
  const details = { epoch, ours: toHex(ours), theirs: toHex(theirs) };
  if (recovery === '') return new BzzzError('ROSTER_FORK', both, { details });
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
): Chain {
  const last = links.at(-1)?.entry;
  const { members, voters, removed, recoveries } = membership;
  const view: RosterView = {
    clusterId: genesis.clusterId,
    clusterName: genesis.name,
    tag: genesis.tag,
    founder: genesis.founder,
    epoch: links.length as Epoch,
    term: last?.body.term ?? (0 as Term),
    head: last?.hash ?? genesis.hash,
    members,
    voters,
    recoveries,
    standing: (peer) => (members.has(peer) ? 'member' : removed.has(peer) ? 'removed' : 'stranger'),
  };
  return { genesis, links, membership, view, checkpoint };
}
