/**
 * A new leader gets the job table from the voters: it asks a majority and takes the newest copy.
 *
 * No committed change can be missing: each was stored by a majority, and two majorities have a
 * voter in common. A voter that has answered refuses snapshots of lower terms, so its answer
 * remains valid. (The same argument as for views in Viewstamped Replication, Liskov and Cowling
 * 2012, §4.2.)
 *
 * The leader that signed the copy need not be a voter any more: voters checked that when they
 * stored it.
 * @module
 */
import type { ClusterId, PeerId, Term } from '../../base/brands.ts';
import { toHex } from '../../base/bytes.ts';
import { BzzzError, type ErrorCode, toBzzzError } from '../../base/errors.ts';
import type { Logger } from '../../base/ports.ts';
import { majority } from '../../roster/entry.ts';
import type { Call } from './calls.ts';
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
import { CHUNKS_PER_FRAME, TOPICS, wire } from './wire.ts';

export interface TakeoverDeps {
  readonly clusterId: ClusterId;
  readonly call: Call;
  readonly voters: readonly PeerId[];
  /** All connected members. Former voters may have a copy, but do not count for the majority. */
  readonly reachable: readonly PeerId[];
  readonly logger: Logger;
}

/** The job table at the beginning of the term. */
export interface Takeover {
  readonly table: JobTable;
  /** The member that had it; undefined if there was no table. */
  readonly from: PeerId | undefined;
  /** Number of invalid manifests and chunks, by the member that sent them. */
  readonly damaged: ReadonlyMap<PeerId, number>;
}

/**
 * Failures of a request that are part of normal operation: the member runs no election (it was
 * restored), or it is shutting down (the former leader, after a handover).
 */
const EXPECTED: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
  'NOT_SUPPORTED',
  'PEER_UNREACHABLE',
  'DRAINING',
]);

/** Whether this node's term is over, so that the failure says nothing about the member. */
const endsTerm = ({ code }: BzzzError): boolean =>
  code === 'STALE_TERM' || code === 'LEADERSHIP_LOST';

function logFailure(logger: Logger, peer: PeerId, err: BzzzError): void {
  if (EXPECTED.has(err.code)) logger.debug({ peer, err }, 'a member has no list of jobs to give');
  else logger.warn({ peer, err }, 'a voter did not give its list of jobs; another one is asked');
}

interface Holder {
  readonly peer: PeerId;
  readonly signed: SignedManifest;
}

/**
 * Makes one attempt.
 * @throws NO_QUORUM: too few voters gave a valid answer; the caller may try again.
 * STALE_TERM: a voter knows a newer leader. LEADERSHIP_LOST: the term ended.
 */
export async function takeOver(deps: TakeoverDeps, term: Term): Promise<Takeover> {
  const damaged = new Map<PeerId, number>();
  const asked = deps.reachable;
  requireMajority(deps.voters, new Set(asked));
  const answers = await Promise.all(asked.map((peer) => askState(deps, peer, term, damaged)));
  const answered = new Set(asked.filter((_, i) => answers[i] !== undefined));
  const holders = answers.flatMap((answer) =>
    answer === undefined || answer.signed === null
      ? []
      : [{ peer: answer.peer, signed: answer.signed }],
  );
  holders.sort((a, b) => compareVersions(b.signed.manifest, a.signed.manifest));
  // A voter whose copy is incomplete does not count; then the next newest copy is tried.
  for (;;) {
    requireMajority(deps.voters, answered);
    const [best] = holders;
    if (best === undefined) return { table: EMPTY_TABLE, from: undefined, damaged };
    try {
      const table = await fetchTable(deps, term, best.signed.manifest, holders, damaged);
      return { table, from: best.peer, damaged };
    } catch (thrown) {
      const error = toBzzzError(thrown);
      if (endsTerm(error)) throw error;
      deps.logger.warn(
        { peer: best.peer, err: error },
        'a voter gave an incomplete list of jobs; another one is asked',
      );
      answered.delete(best.peer);
      holders.shift();
    }
  }
}

function requireMajority(voters: readonly PeerId[], answered: ReadonlySet<PeerId>): void {
  const have = voters.filter((peer) => answered.has(peer)).length;
  const need = majority(voters.length);
  if (have < need) {
    throw new BzzzError(
      'NO_QUORUM',
      `${have} of ${voters.length} voters told what jobs they know`,
      {
        details: { have, need },
      },
    );
  }
}

async function askState(
  { call, clusterId, logger }: TakeoverDeps,
  peer: PeerId,
  term: Term,
  damaged: Map<PeerId, number>,
): Promise<{ readonly peer: PeerId; readonly signed: SignedManifest | null } | undefined> {
  try {
    const answer = await call(peer, TOPICS.state, wire.state.encode({ v: 1, term }));
    const { manifest } = wire.manifest.decode(answer);
    return { peer, signed: manifest === null ? null : openManifest(manifest, clusterId) };
  } catch (thrown) {
    const error = toBzzzError(thrown);
    if (endsTerm(error)) throw error;
    if (error.code === 'BAD_MESSAGE') count(damaged, peer);
    logFailure(logger, peer, error);
    return undefined;
  }
}

/** Fetches the chunks of a manifest. Chunks that one member lacks are requested from the next. */
async function fetchTable(
  deps: TakeoverDeps,
  term: Term,
  manifest: Manifest,
  holders: readonly Holder[],
  damaged: Map<PeerId, number>,
): Promise<JobTable> {
  const chunks = new Map<string, Uint8Array>();
  for (const { peer, signed } of holders) {
    const theirs = new Set(signed.manifest.chunks.map(toHex));
    const wanted = missingChunks(manifest, chunks).filter((hash) => theirs.has(toHex(hash)));
    for (let at = 0; at < wanted.length; at += CHUNKS_PER_FRAME) {
      const hashes = wanted.slice(at, at + CHUNKS_PER_FRAME);
      const right = await fetchChunks(deps, term, peer, hashes, chunks);
      if (right < hashes.length) count(damaged, peer);
    }
    if (missingChunks(manifest, chunks).length === 0) break;
  }
  return openTable(manifest, chunks);
}

/** @returns the number of valid chunks that arrived. */
async function fetchChunks(
  { call, logger }: TakeoverDeps,
  term: Term,
  peer: PeerId,
  hashes: readonly Uint8Array[],
  into: Map<string, Uint8Array>,
): Promise<number> {
  let right = 0;
  try {
    const answer = await call(peer, TOPICS.chunk, wire.chunk.encode({ v: 1, term, hashes }));
    for (const bytes of wire.chunks.decode(answer).chunks) {
      const hash = hashes.find((candidate) => isChunk(candidate, bytes));
      if (hash === undefined || into.has(toHex(hash))) continue;
      // Verify each chunk on arrival, so that the event loop is not blocked at the end.
      openChunk(hash, bytes);
      into.set(toHex(hash), bytes);
      right++;
    }
  } catch (thrown) {
    const error = toBzzzError(thrown);
    if (endsTerm(error)) throw error;
    logFailure(logger, peer, error);
  }
  return right;
}

const count = (counts: Map<PeerId, number>, peer: PeerId): void =>
  void counts.set(peer, (counts.get(peer) ?? 0) + 1);
