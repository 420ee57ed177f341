/**
 * Hands this host's replicated state over to the other members before it leaves the cluster.
 *
 * As in the live migration of a virtual machine, there are two passes over all stores. The first
 * copies the bulk while the host still serves. The host then refuses writes, and the final pass copies
 * what has changed. Each pass covers what a store had when it began, so writers cannot prolong it.
 * @module
 */
import type { PeerId } from '../../base/brands.ts';
import { BzzzError, errorText, toBzzzError } from '../../base/errors.ts';
import { unlessAborted } from '../../base/pause.ts';
import type { Direct, Env } from '../../base/ports.ts';
import { progressDeadline } from '../../base/progress-deadline.ts';
import { SerialQueue } from '../../base/serial-queue.ts';

/** One kind of replicated state. */
export interface HandoverStore {
  /** Names the state in messages. */
  readonly what: string;
  /** Resolves once the remaining members have what this host has now. */
  handOver(pass: Pass): Promise<void>;
}

/** The progress of a copy. Report only bytes that are new, because they extend its timeout. */
export type OnSent = (bytes: number) => void;

/** A copy to one member. It must end soon after the signal aborts. */
export type Send = (peer: PeerId, signal: AbortSignal, onSent: OnSent) => Promise<void>;

/** One store's part in a pass. */
export interface Pass {
  readonly isFinal: boolean;
  /** The connected members, without those for which this store has failed. */
  readonly peers: readonly PeerId[];
  readonly signal: AbortSignal;
  readonly onSent: OnSent;
  /**
   * Copies to all `peers` concurrently, and gives up on those that fail or stall.
   * @returns the members that have finished.
   * @throws a member's error, if none has.
   */
  toEach(send: Send): Promise<readonly PeerId[]>;
}

export interface HandoverDeps extends Pick<Env, 'clock' | 'log'> {
  readonly stores: readonly HandoverStore[];
  readonly direct: Pick<Direct, 'connected' | 'onPeer'>;
  readonly isMember: () => boolean;
  /** Whether the voters have removed this host, although its own roster does not say so yet. */
  readonly hasLeft: () => boolean;
  /** Whether the removal can take effect once these hosts approve it. */
  readonly canBeRemovedBy: (requesters: readonly PeerId[]) => boolean;
}

export interface HandoverOptions {
  readonly signal: AbortSignal;
  /** Called with the number of bytes that have been copied so far. */
  readonly onProgress?: ((bytes: number) => void) | undefined;
  /**
   * The host that wants to remove this one. No single host may stop another, so writes are refused
   * only once enough hosts want the removal. The last of them then gets a final pass without writes.
   */
  readonly requestedBy?: PeerId;
}

/** A member that makes no progress for this long is given up. */
const STALL_MS = 15_000;
/**
 * Once all other members have finished, the last one must be this many times faster than the minimum
 * rate of a transfer. Otherwise a faulty member could delay the handover for days.
 */
const STRAGGLER_FACTOR = 32;

/** The code is DRAINING after the removal too, so that clients fail over. */
const leaving = (isMember: boolean, details: { readonly sent?: false }): BzzzError =>
  new BzzzError(
    'DRAINING',
    `this host ${isMember ? 'is leaving' : 'was removed from'} the cluster`,
    {
      why: 'the other hosts would not receive its changes',
      hint: 'use another host',
      details,
    },
  );

export class Handover {
  readonly #deps: HandoverDeps;
  /** A member runs one copy at a time for this host, so passes must not overlap. */
  readonly #passes = new SerialQueue();
  /** The handovers that have begun their final pass. */
  readonly #finishing = new Set<Pick<HandoverOptions, 'requestedBy'>>();
  /** The bytes that all handovers have copied. */
  sentBytes = 0;

  constructor(deps: HandoverDeps) {
    this.#deps = deps;
  }

  get refusesWrites(): boolean {
    if (this.#deps.hasLeft()) return true;
    if (this.#finishing.size === 0) return false;
    const requesters = [...this.#finishing].flatMap(({ requestedBy }) => requestedBy ?? []);
    return requesters.length < this.#finishing.size || this.#deps.canBeRemovedBy(requesters);
  }

  /**
   * Runs a client's write. A write that ends after the final pass has begun is not acknowledged, so
   * the handover need not wait for slow uploads or pending approvals.
   * @throws DRAINING.
   */
  async guardWrite<T>(write: () => Promise<T>): Promise<T> {
    const { isMember } = this.#deps;
    if (this.refusesWrites) throw leaving(isMember(), { sent: false });
    const wasMember = isMember();
    const result = await write();
    if (this.refusesWrites || (wasMember && !isMember())) throw leaving(isMember(), {});
    return result;
  }

  /**
   * Hands everything over, and then calls `leave`. Writes are refused until that has ended.
   * @throws if no member has taken some state; the signal's reason; the errors of `leave`.
   */
  async run<T>(options: HandoverOptions, leave: () => Promise<T>): Promise<T> {
    const { signal, onProgress } = options;
    const failed = new Map(this.#deps.stores.map((store) => [store, new Set<PeerId>()]));
    let bytes = 0;
    const onSent: OnSent = (more) => {
      bytes += more;
      this.sentBytes += more;
      onProgress?.(bytes);
    };
    const pass = (isFinal: boolean): Promise<void> =>
      unlessAborted(
        signal,
        this.#passes.run(() => this.#pass(failed, { isFinal, signal, onSent })),
      );
    onSent(0);
    await pass(false);
    const finishing = { ...options };
    this.#finishing.add(finishing);
    try {
      await pass(true);
      return await leave();
    } finally {
      this.#finishing.delete(finishing);
    }
  }

  /** A store that fails does not stop the others, because the departure may then be forced. */
  async #pass(
    stores: ReadonlyMap<HandoverStore, Set<PeerId>>,
    shared: Pick<Pass, 'isFinal' | 'signal' | 'onSent'>,
  ): Promise<void> {
    shared.signal.throwIfAborted();
    const results = await Promise.allSettled(
      [...stores].map(async ([store, failed]) => {
        const peers = this.#deps.direct.connected().filter((peer) => !failed.has(peer));
        const pass: Pass = {
          ...shared,
          peers,
          toEach: (send) => this.#toEach(store, pass, failed, send),
        };
        await store.handOver(pass).catch((thrown: unknown) => {
          throw notHandedOver(store, thrown);
        });
      }),
    );
    for (const result of results) if (result.status === 'rejected') throw result.reason;
  }

  async #toEach(
    { what }: HandoverStore,
    { peers, signal, onSent, isFinal }: Pass,
    failed: Set<PeerId>,
    send: Send,
  ): Promise<readonly PeerId[]> {
    const { direct, clock, log } = this.#deps;
    const done: PeerId[] = [];
    let error: unknown = new BzzzError('PEER_UNREACHABLE', 'no other host is online');
    // Of two members that claim to have finished, one is honest. The final pass blocks writes, so
    // it is less patient.
    const isStraggler = (): boolean => done.length >= Math.max(isFinal ? 1 : 2, peers.length - 1);
    const copy = async (peer: PeerId): Promise<void> => {
      const lost = new AbortController();
      const unsubscribe = direct.onPeer((one, isLive) => {
        if (one === peer && !isLive)
          lost.abort(new BzzzError('PEER_UNREACHABLE', `${peer} has disconnected`));
      });
      const limit = progressDeadline(
        clock,
        { idleMs: STALL_MS },
        AbortSignal.any([signal, lost.signal]),
      );
      const advance: OnSent = (bytes) => {
        limit.advance(isStraggler() ? bytes / STRAGGLER_FACTOR : bytes);
        onSent(bytes);
      };
      try {
        await unlessAborted(limit.signal, send(peer, limit.signal, advance));
        done.push(peer);
      } catch (thrown) {
        error = thrown;
        failed.add(peer);
        if (!signal.aborted)
          log.info({ peer, error: errorText(thrown) }, `failed to hand over ${what} to a host`);
      } finally {
        limit.end();
        unsubscribe();
      }
    };
    await Promise.all(peers.map(copy));
    if (done.length === 0) throw error;
    return done;
  }
}

function notHandedOver({ what }: HandoverStore, thrown: unknown): BzzzError {
  const { code, message } = toBzzzError(thrown);
  const isFull = code === 'TOO_LARGE' || code === 'DISK_FAILED';
  const remedy = isFull
    ? 'free disk space or raise storage.capacity on another host'
    : 'check the other hosts with `bzzz peers`';
  return new BzzzError(isFull ? 'TOO_LARGE' : 'PEER_UNREACHABLE', `cannot hand over ${what}`, {
    why: `${message}; this host is still a member`,
    hint: `${remedy}, and try again; to lose what only this host has, add --force`,
    cause: thrown,
  });
}
