/**
 * Quorum reads of one address, as in ABD: fetches the heads that a majority has. Consistent reads
 * use it, and so do quorum writes, which must be numbered above every earlier one.
 *
 * A write is acknowledged by a majority of the members, but a conditional write by a majority of
 * the voters, so a read tries to reach both.
 *
 * Requests are hedged. A read asks only the peers that completed the previous one, and turns to
 * the others if one of those fails or is slow.
 * @module
 */
import type { PeerId, VersionId } from '../../../base/brands.ts';
import { errorText } from '../../../base/errors.ts';
import { LIMITS } from '../../../base/limits.ts';
import { majority } from '../../../roster/entry.ts';
import type { VersionStore } from '../store/store.ts';
import type { SyncDeps } from '../sync/sync-client.ts';
import {
  decodeListResponse,
  encodeListRequest,
  MAX_COPIES,
  MAX_HEADS,
  TOPICS,
} from '../sync/wire.ts';

export interface QuorumReaderDeps extends Pick<SyncDeps, 'clock' | 'log' | 'direct'> {
  readonly self: PeerId;
  readonly store: Pick<VersionStore, 'has'>;
  readonly members: () => readonly PeerId[];
  readonly voters: () => readonly PeerId[];
  /** Fetches versions and their ancestors from a peer, for at most `ms`. */
  readonly backfill: (peer: PeerId, ids: readonly VersionId[], ms: number) => Promise<void>;
  /** Whether this host has completed its first syncs. */
  readonly hasCaughtUp: () => boolean;
  /** Whether this host started so recently that more peers are likely to connect. */
  readonly isConnecting: () => boolean;
}

/** The majorities whose versions of the address are now stored here. */
export interface Majorities {
  readonly ofMembers: boolean;
  readonly ofVoters: boolean;
}

/**
 * The heads are enough to find the `latest` version. The `history` also has branches that end in a
 * copy of a retried write, and a peer must scan the address to list those.
 */
export type ReadScope = 'latest' | 'history';

const TIMEOUT_MS = LIMITS.directRequestMs;
const HEDGE_MS = 100;
/**
 * A host that has not caught up also waits this long for the peers beyond a majority. It may be one
 * of several new hosts, which together are a majority that has no versions yet.
 */
const NEW_HOST_WAIT_MS = 500;

export class QuorumReader {
  readonly #deps: QuorumReaderDeps;
  /** The hosts that completed the last read. */
  #fastest: ReadonlySet<PeerId> = new Set();

  constructor(deps: QuorumReaderDeps) {
    this.#deps = deps;
  }

  /** Resolves when both majorities have responded, when no more peers can, or after 5 s. */
  async read(at: string, scope: ReadScope = 'latest'): Promise<Majorities> {
    const { self, clock, direct, hasCaughtUp, isConnecting } = this.#deps;
    const startMs = clock.now();
    const synced = new Set([self]);
    const asked = new Set<PeerId>();
    let pending = 0;
    let wake = (): void => {};
    const ask = async (peer: PeerId): Promise<void> => {
      if (asked.has(peer)) return;
      asked.add(peer);
      pending++;
      if (await this.#fetch(peer, at, scope)) synced.add(peer);
      pending--;
      wake();
    };
    const isNew = !hasCaughtUp();
    for (const peer of direct.connected()) if (isNew || this.#fastest.has(peer)) void ask(peer);
    for (;;) {
      const elapsedMs = clock.now() - startMs;
      const reached = this.#majoritiesIn(synced);
      if (reached.ofMembers && reached.ofVoters) {
        if (!isNew) this.#fastest = new Set(synced);
        if (!isNew || pending === 0 || elapsedMs >= NEW_HOST_WAIT_MS) return reached;
      }
      if (elapsedMs >= TIMEOUT_MS) return reached;
      if (pending === 0 || elapsedMs >= HEDGE_MS)
        for (const peer of direct.connected()) void ask(peer);
      if (pending === 0 && !isConnecting()) return reached;
      const next = Promise.withResolvers<void>();
      wake = next.resolve;
      const cancel = clock.after(HEDGE_MS, wake);
      await next.promise;
      cancel();
    }
  }

  #majoritiesIn(synced: ReadonlySet<PeerId>): Majorities {
    const includesMajority = (hosts: readonly PeerId[]): boolean =>
      hosts.filter((host) => synced.has(host)).length >= majority(hosts.length);
    const members = this.#deps.members();
    return {
      ofMembers: members.length < 2 || includesMajority(members),
      ofVoters: members.length < 2 || includesMajority(this.#deps.voters()),
    };
  }

  /** @returns whether all of the peer's heads are stored here. */
  async #fetch(peer: PeerId, at: string, scope: ReadScope): Promise<boolean> {
    const { direct, backfill, log } = this.#deps;
    try {
      const copies = scope === 'history';
      const body = encodeListRequest({ bytes: [], after: null, at, ...(copies && { copies }) });
      const response = await direct.request(peer, TOPICS.ids, body, TIMEOUT_MS);
      const ids = decodeListResponse(response).ids.slice(0, MAX_HEADS + (copies ? MAX_COPIES : 0));
      if (await hasAll(this.#deps.store, ids)) return true;
      await backfill(peer, ids, TIMEOUT_MS);
      return await hasAll(this.#deps.store, ids);
    } catch (thrown) {
      log.debug({ peer, error: errorText(thrown) }, 'failed to query host for its versions');
      return false;
    }
  }
}

export async function hasAll(
  store: Pick<VersionStore, 'has'>,
  ids: readonly VersionId[],
): Promise<boolean> {
  for (const id of ids) if (!(await store.has(id))) return false;
  return true;
}
