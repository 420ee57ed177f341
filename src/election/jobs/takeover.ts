/**
 * Recovers the table of background jobs on a new leader, like a view change in Viewstamped
 * Replication (Liskov and Cowling 2012, §4.2). The leader asks a majority of the voters for their
 * replicas and takes the newest. A replica is a snapshot: chunks of jobs, plus a manifest that
 * lists them and is signed by the leader that wrote it.
 *
 * No committed change is lost, because a majority stored it and any two majorities intersect. A
 * voter that has responded rejects snapshots of lower terms, so its response stays valid. A
 * snapshot counts if a voter supplies it, because voters check the signer before they store one, or
 * if a voter has signed it.
 * @module
 */

import type { ClusterId, PeerId, Term } from '../../base/brands.ts';
import { toHex } from '../../base/bytes.ts';
import { BzzzError, type ErrorCode, toBzzzError } from '../../base/errors.ts';
import type { Cancel, Clock, Logger } from '../../base/ports.ts';
import { majority } from '../../roster/entry.ts';
import { hasMajority } from '../../roster/tally.ts';
import type { Requester } from './calls.ts';
import {
  compareVersions,
  isChunk,
  type Manifest,
  missingChunks,
  openChunk,
  openManifest,
  openTable,
  type SignedManifest,
} from './snapshot.ts';
import { EMPTY_TABLE, type JobTable } from './types.ts';
import { CHUNKS_PER_FRAME, jobRpc } from './wire.ts';

export interface TakeoverDeps {
  readonly clusterId: ClusterId;
  readonly direct: Requester;
  readonly voters: readonly PeerId[];
  /**
   * All connected members. Former voters may have a replica, but do not count toward the majority.
   */
  readonly reachable: readonly PeerId[];
  /**
   * If set, the attempt waits only this long for the other members once a majority of the voters has
   * responded. It can then fail for lack of a complete replica.
   */
  readonly stragglers?: { readonly clock: Clock; readonly waitMs: number } | undefined;
  readonly log: Logger;
}

/** The job table at the beginning of the term. */
export interface Takeover {
  readonly table: JobTable;
  /** The member that supplied the table, or undefined if none had one. */
  readonly from: PeerId | undefined;
  /** Number of invalid manifests and chunk responses, per sender. */
  readonly damaged: ReadonlyMap<PeerId, number>;
}

/**
 * Errors that occur in normal operation. A member that was restored from a backup takes no part in
 * elections, and the former leader may be shutting down.
 */
const EXPECTED: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
  'NOT_SUPPORTED',
  'PEER_UNREACHABLE',
  'DRAINING',
]);

/** Whether the error means that this node's term is over. Only a voter's response can show that. */
const endsTerm = ({ code }: BzzzError): boolean =>
  code === 'STALE_TERM' || code === 'LEADERSHIP_LOST';

function logFailure(log: Logger, peer: PeerId, err: BzzzError): void {
  if (EXPECTED.has(err.code)) log.debug({ peer, err }, 'job table is not available from host');
  else log.warn({ peer, err }, 'failed to fetch the job table from voter; trying another voter');
}

interface Holder {
  readonly peer: PeerId;
  readonly signed: SignedManifest;
}

/**
 * Makes one attempt to recover the table.
 * @throws NO_QUORUM if too few voters sent a valid response, in which case the caller may retry;
 * STALE_TERM if a voter knows a newer leader; LEADERSHIP_LOST if the term has ended.
 */
export async function takeOver(deps: TakeoverDeps, term: Term): Promise<Takeover> {
  const damaged = new Map<PeerId, number>();
  requireMajority(deps.voters, new Set(deps.reachable));
  const manifests = await fetchManifests(deps, term, damaged);
  const responded = new Set(manifests.keys());
  const holders = deps.reachable.flatMap((peer) => {
    const signed = manifests.get(peer);
    return signed ? [{ peer, signed }] : [];
  });
  holders.sort((a, b) => compareVersions(b.signed.manifest, a.signed.manifest));
  // A voter whose replica is incomplete does not count. Fall back to the next newest replica.
  for (;;) {
    requireMajority(deps.voters, responded);
    const [best] = holders;
    if (best === undefined) return { table: EMPTY_TABLE, from: undefined, damaged };
    try {
      const table = await fetchTable(deps, term, best.signed.manifest, holders, damaged);
      return { table, from: best.peer, damaged };
    } catch (thrown) {
      const error = toBzzzError(thrown);
      if (endsTerm(error)) throw error;
      deps.log.warn(
        { peer: best.peer, err: error },
        'received an incomplete job table from voter; trying another voter',
      );
      responded.delete(best.peer);
      holders.shift();
    }
  }
}

/** Returns the manifest of each member that has responded, or null if it has none. */
async function fetchManifests(
  deps: TakeoverDeps,
  term: Term,
  damaged: Map<PeerId, number>,
): Promise<ReadonlyMap<PeerId, SignedManifest | null>> {
  const { voters, reachable, stragglers } = deps;
  const manifests = new Map<PeerId, SignedManifest | null>();
  const overdue = Promise.withResolvers<void>();
  let cancel: Cancel | undefined;
  const ask = async (peer: PeerId): Promise<void> => {
    const response = await fetchManifest(deps, peer, term, damaged);
    if (response !== undefined) manifests.set(peer, response.signed);
    if (hasMajority(voters, manifests))
      cancel ??= stragglers?.clock.after(stragglers.waitMs, overdue.resolve);
  };
  await Promise.race([Promise.all(reachable.map(ask)), overdue.promise]).finally(() => cancel?.());
  return manifests;
}

function requireMajority(voters: readonly PeerId[], responded: ReadonlySet<PeerId>): void {
  const have = voters.filter((peer) => responded.has(peer)).length;
  const need = majority(voters.length);
  if (have < need) {
    throw new BzzzError(
      'NO_QUORUM',
      `only ${have} of ${voters.length} voters returned their job table`,
      {
        details: { have, need },
      },
    );
  }
}

async function fetchManifest(
  { direct, clusterId, voters, log }: TakeoverDeps,
  peer: PeerId,
  term: Term,
  damaged: Map<PeerId, number>,
): Promise<{ readonly peer: PeerId; readonly signed: SignedManifest | null } | undefined> {
  try {
    const { manifest } = await jobRpc.state.call(direct, peer, { v: 1, term });
    const signed = manifest === null ? null : openManifest(manifest, clusterId);
    // Any member can sign a table with a high term, so a voter must have signed or stored it.
    const isVouchedFor = voters.some((voter) => voter === peer || voter === signed?.leader);
    // A table of a later term predates a rollback of the roster.
    return { peer, signed: isVouchedFor && signed && signed.manifest.term <= term ? signed : null };
  } catch (thrown) {
    const error = toBzzzError(thrown);
    if (endsTerm(error) && voters.includes(peer)) throw error;
    if (error.code === 'BAD_MESSAGE') count(damaged, peer);
    logFailure(log, peer, error);
    return undefined;
  }
}

/** Fetches a manifest's chunks. Chunks that one member lacks are requested from the next. */
async function fetchTable(
  deps: TakeoverDeps,
  term: Term,
  manifest: Manifest,
  holders: readonly Holder[],
  damaged: Map<PeerId, number>,
): Promise<JobTable> {
  const chunks = new Map<string, Uint8Array>();
  for (const { peer, signed } of holders) {
    const available = new Set(signed.manifest.chunks.map(toHex));
    const wanted = missingChunks(manifest, chunks).filter((hash) => available.has(toHex(hash)));
    for (let at = 0; at < wanted.length; at += CHUNKS_PER_FRAME) {
      const hashes = wanted.slice(at, at + CHUNKS_PER_FRAME);
      const valid = await fetchChunks(deps, term, peer, hashes, chunks);
      if (valid < hashes.length) count(damaged, peer);
    }
    if (missingChunks(manifest, chunks).length === 0) break;
  }
  return openTable(manifest, chunks);
}

/** Returns the number of valid chunks received. */
async function fetchChunks(
  { direct, voters, log }: TakeoverDeps,
  term: Term,
  peer: PeerId,
  hashes: readonly Uint8Array[],
  into: Map<string, Uint8Array>,
): Promise<number> {
  let valid = 0;
  try {
    const { chunks } = await jobRpc.chunk.call(direct, peer, { v: 1, term, hashes });
    for (const bytes of chunks) {
      const hash = hashes.find((candidate) => isChunk(candidate, bytes));
      if (hash === undefined || into.has(toHex(hash))) continue;
      // Verify each chunk on arrival, so that the event loop is not blocked at the end.
      openChunk(hash, bytes);
      into.set(toHex(hash), bytes);
      valid++;
    }
  } catch (thrown) {
    const error = toBzzzError(thrown);
    if (endsTerm(error) && voters.includes(peer)) throw error;
    logFailure(log, peer, error);
  }
  return valid;
}

const count = (counts: Map<PeerId, number>, peer: PeerId): void =>
  void counts.set(peer, (counts.get(peer) ?? 0) + 1);
