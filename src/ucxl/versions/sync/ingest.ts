/**
 * Ingests versions from peers: verifies their signatures and stores them. A version is a signed
 * record that refers to its content by a *pin*, the content's CID. Contents of up to 32 KiB can
 * arrive with their versions, and count against the storage quota of the version's author.
 * @module
 */

import type { ClusterId, PeerId, VersionId } from '../../../base/brands.ts';
import { contentPin } from '../../../base/codec.ts';
import { errorText, isBadMessage } from '../../../base/errors.ts';
import type { Logger } from '../../../base/ports.ts';
import { isShared, observerError } from '../../agents.ts';
import { type Admission, tryParseAddress } from '../store/admission.ts';
import type { Demand } from '../store/disk-gate.ts';
import type { AddResult, VersionStore } from '../store/store.ts';
import {
  openVersion,
  readStoredVersion,
  type Version,
  type verifyVersions,
} from '../store/version.ts';
import type { Arrival } from './pull-replicator.ts';
import { MAX_PUSH_VERSIONS } from './pusher.ts';
import { type GetResponse, MAX_WANTS, type Push, type PushStatus } from './wire.ts';

export interface IngesterDeps {
  readonly clusterId: ClusterId;
  readonly store: Pick<VersionStore, 'add' | 'has' | 'noteGaps'>;
  /** Whether a present or former member has the role `observer`. */
  readonly isObserver: (peer: PeerId) => boolean;
  readonly log: Logger;
  /**
   * Whether this host votes to confirm the version as the winner of a conditional
   * (compare-and-swap) write.
   */
  readonly confirms: (version: Version) => Promise<boolean>;
  /**
   * Schedules a sync with a member that asked for one, or pushed a version whose parents are
   * missing.
   */
  readonly requestSync: (member: PeerId) => void;
  /**
   * Fetches the missing parents of pushed versions at once. Returns undefined if they can be left to
   * the next sync. A learner cannot wait for that, because the writer may need its acknowledgment.
   */
  readonly fetchParents: (from: PeerId, ids: readonly VersionId[]) => Promise<void> | undefined;
  /**
   * Reports equivocation: one author signed two versions with the same address and sequence number.
   */
  readonly forked: (one: Version, other: Version) => void;
  /** Reports a peer that is responsible for an invalid version. */
  readonly refused: (peer: PeerId, reason: string) => void;
  /**
   * Normally `verifyVersions`. Simulations pass a stub, because they cannot wait for other threads.
   */
  readonly verifyAhead: typeof verifyVersions;
}

/** Versions verified before yielding to the event loop. */
const YIELD_EVERY = 32;
/** Up to this many signatures are faster to verify inline than on other threads. */
const MAX_INLINE_VERIFY = 4;

export class Ingester {
  readonly #deps: IngesterDeps;
  /** The number of new versions stored. */
  received = 0;

  constructor(deps: IngesterDeps) {
    this.#deps = deps;
  }

  /** Handles versions that a peer pushed to this host, and returns a status for each. */
  async ingest(
    from: PeerId,
    { versions: envelopes, contents }: Push,
  ): Promise<readonly PushStatus[]> {
    const { confirms, requestSync, fetchParents } = this.#deps;
    // Other threads take twice the CPU time, so they are not worth it for a push of usual size.
    const versions = await this.#verifyEach(envelopes, envelopes.length > MAX_PUSH_VERSIONS, from);
    const byPin = new Map(contents.map((bytes) => [contentPin(bytes), bytes]));
    const add = () => this.add(versions.filter(isReadable), from, 'replication', byPin);
    let arrivals = await add();
    const parents = arrivals.filter(isEarly).flatMap(({ version }) => version.parents);
    const fetched = parents.length === 0 ? undefined : fetchParents(from, parents);
    if (fetched !== undefined) arrivals = await fetched.then(add);
    if (envelopes.length === 0 || arrivals.some(isEarly)) requestSync(from);
    const results = new Map(arrivals.map(({ version, admission }) => [version, admission]));
    return Promise.all(
      versions.map(async (version) => {
        const result = version && results.get(version);
        if (version === undefined || result === undefined) return 'refused';
        const { state, lacksContent } = result;
        if (!isStored(state)) return state;
        if (await confirms(version)) return lacksContent ? 'bare held' : 'held';
        return lacksContent ? 'bare' : state;
      }),
    );
  }

  /** Verifies envelopes. Skips unreadable ones, which may be corrupt or from a later release. */
  async verify(envelopes: readonly Uint8Array[]): Promise<readonly Version[]> {
    return (await this.#verifyEach(envelopes, true)).filter(isReadable);
  }

  /** Like `verify`, for a peer's response. The versions can then be added without dropped parents. */
  async open(
    { versions, dropped, floors = [] }: GetResponse,
    from: PeerId,
  ): Promise<readonly Version[]> {
    const verified = await this.verify(versions);
    if (dropped === undefined) return verified;
    const stated = await this.verify(floors);
    const forbidden = await this.#forbidden(stated, from);
    this.#deps.store.noteGaps({
      parents: dropped,
      floors: stated.filter((one) => !forbidden.has(one)),
    });
    return verified;
  }

  /** @param from the sender, which is reported if it is the named author of an invalid envelope. */
  async #verifyEach(
    envelopes: readonly Uint8Array[],
    usesThreads: boolean,
    from?: PeerId,
  ): Promise<readonly (Version | undefined)[]> {
    const { clusterId, verifyAhead } = this.#deps;
    const verified: (Version | undefined)[] = [];
    for (let at = 0; at < envelopes.length; at += YIELD_EVERY) {
      const chunk = envelopes.slice(at, at + YIELD_EVERY);
      if (usesThreads && chunk.length > MAX_INLINE_VERIFY) await verifyAhead(clusterId, chunk);
      for (const envelope of chunk) verified.push(this.#verifyOne(envelope, from));
    }
    return verified;
  }

  #verifyOne(envelope: Uint8Array, from: PeerId | undefined): Version | undefined {
    const { clusterId, log, refused } = this.#deps;
    try {
      return openVersion(clusterId, envelope);
    } catch (thrown) {
      const reason = errorText(thrown);
      log.debug({ ...(from && { peer: from }), error: reason }, 'failed to decode a version');
      if (from !== undefined && authorOf(clusterId, envelope) === from) refused(from, reason);
      return undefined;
    }
  }

  /**
   * Stores verified versions, parents first.
   * @param from the peer that sent them.
   * @param contents the small contents that came with them, by pin.
   */
  async add(
    versions: readonly Version[],
    from: PeerId,
    demand: Demand,
    contents?: ReadonlyMap<string, Uint8Array>,
  ): Promise<readonly (Arrival & { readonly admission: AddResult })[]> {
    const { store, refused, forked } = this.#deps;
    const forbidden = await this.#forbidden(versions, from);
    const sorted = versions.filter((one) => !forbidden.has(one)).sort((a, b) => a.seq - b.seq);
    const admissions: AddResult[] = [];
    // Store in chunks, so that local writes can run in between.
    for (let at = 0; at < sorted.length; at += MAX_WANTS) {
      const chunk = sorted.slice(at, at + MAX_WANTS);
      const originOf = ({ author }: Version) => (author === from ? 'author' : 'others');
      admissions.push(...(await store.add(chunk, originOf, contents, demand)));
    }
    const found = new Map(sorted.map((version, i) => [version.id, admissions[i]]));
    for (const { id, at } of forbidden)
      found.set(id, { state: 'refused', reason: observerError(at) });
    return versions.map((version) => {
      const admission = found.get(version.id) ?? { state: 'known' };
      if (admission.state === 'refused' && isBadMessage(admission.reason)) {
        refused(version.author, admission.reason.message);
      }
      if (admission.state === 'added' && admission.forked !== undefined) {
        forked(admission.forked, version);
      }
      if (admission.state === 'added') this.received++;
      return { version, admission };
    });
  }

  /**
   * Returns the new shared versions that an observer wrote and an observer sent. A signature does not
   * prove its time, so an older one is recognized by its sender: another member has stored it.
   */
  async #forbidden(versions: readonly Version[], from: PeerId): Promise<ReadonlySet<Version>> {
    const { store, isObserver } = this.#deps;
    const forbidden = new Set<Version>();
    for (const version of isObserver(from) ? versions : []) {
      const address = isObserver(version.author) ? tryParseAddress(version.at) : undefined;
      if (address && isShared(address) && !(await store.has(version.id))) forbidden.add(version);
    }
    return forbidden;
  }
}

const isEarly = ({ admission }: Arrival): boolean => admission.state === 'early';

const isReadable = (version: Version | undefined): version is Version => version !== undefined;

/**
 * Returns the author that an envelope names, without verifying it. Undefined if it is malformed.
 */
function authorOf(clusterId: ClusterId, envelope: Uint8Array): PeerId | undefined {
  try {
    return readStoredVersion(clusterId, { id: '' as VersionId, envelope }).author;
  } catch {
    // A malformed envelope cannot be attributed to anyone.
    return undefined;
  }
}

const isStored = (state: Admission['state']): boolean => state === 'added' || state === 'known';
