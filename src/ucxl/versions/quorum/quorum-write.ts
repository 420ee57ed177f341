/**
 * Counts the members that have stored a version, and pushes it until they are a write quorum
 * (roster/quorums.ts). Writes use it, and so does the write-back of a consistent read.
 * @module
 */
import { backoff } from '../../../base/backoff.ts';
import type { PeerId } from '../../../base/brands.ts';
import { pause } from '../../../base/pause.ts';
import type { Clock, Direct } from '../../../base/ports.ts';
import {
  type Configurations,
  currentOf,
  epochOf,
  isWriteQuorum,
  notAhead,
  type Responders,
  type SyncStatus,
} from '../../../roster/quorums.ts';
import type { Version } from '../store/version.ts';
import type { AckListener, Pusher } from '../sync/pusher.ts';

export interface QuorumWriteDeps {
  readonly self: PeerId;
  readonly clock: Clock;
  readonly roster: () => Configurations;
  readonly status: () => SyncStatus;
  readonly direct: Pick<Direct, 'connected'>;
  readonly pusher: Pick<Pusher, 'pushTo'>;
}

/** The pause before a push is repeated, in which a peer can fetch the version's parents. */
const RETRY_MS = { first: 25, longest: 200 };

/** This host must have stored the version. */
export class QuorumWrite {
  readonly #deps: QuorumWriteDeps;
  readonly #holders: Map<PeerId, SyncStatus>;
  readonly #firstEpoch: number;

  /** @param holders the peers that are known to have the version. */
  constructor(deps: QuorumWriteDeps, holders: Responders = new Map()) {
    this.#deps = deps;
    this.#holders = new Map(holders);
    this.#firstEpoch = epochOf(deps.roster());
  }

  add(peer: PeerId, status: SyncStatus): void {
    this.#holders.set(peer, status);
  }

  get isComplete(): boolean {
    const { self, status } = this.#deps;
    const roster = this.#deps.roster();
    if (!currentOf(roster).members.includes(self)) return false;
    this.#holders.set(self, status());
    return isWriteQuorum(roster, 'members', notAhead(roster, this.#holders));
  }

  /** Whether this host or a holder has received another roster entry since the write began. */
  get hasRosterChanged(): boolean {
    const epochs = [...this.#holders.values()].map(({ epoch }) => epoch);
    return Math.max(epochOf(this.#deps.roster()), ...epochs) > this.#firstEpoch;
  }

  /**
   * Pushes the version repeatedly until `isComplete` is true, for at most `ms`. Each peer is
   * retried on its own, so that a slow one does not delay the retries to the others.
   * @param onAck must call `add` for each peer that counts as a holder.
   */
  async complete(
    version: Version,
    content: Uint8Array | undefined,
    ms: number,
    onAck: AckListener,
  ): Promise<void> {
    const { clock, direct, pusher } = this.#deps;
    const endMs = clock.now() + ms;
    const completed = new AbortController();
    const onPeerAck: AckListener = (peer, ack) => {
      onAck(peer, ack);
      if (this.isComplete) completed.abort('complete');
    };
    const pending = new Set<PeerId>();
    for (let n = 0; !this.isComplete && clock.now() < endMs && !completed.signal.aborted; n++) {
      for (const peer of direct.connected()) {
        if (pending.has(peer)) continue;
        pending.add(peer);
        void pusher.pushTo(peer, version, content, onPeerAck).finally(() => pending.delete(peer));
      }
      await pause(clock, backoff(n, RETRY_MS.first, RETRY_MS.longest), completed.signal);
    }
  }
}
