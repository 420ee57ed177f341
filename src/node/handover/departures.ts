/**
 * The one way in which an operator takes a host out of the cluster. The host hands over its data
 * (handover.ts), this host checks that nothing would be lost (losses.ts), and only then does the roster
 * change. A forced departure skips both, and reports its losses.
 * @module
 */

import type { PeerId } from '../../base/brands.ts';
import { toHex } from '../../base/bytes.ts';
import { BzzzError, toBzzzError } from '../../base/errors.ts';
import { pause, unlessAborted } from '../../base/pause.ts';
import { mayRemoveAlone } from '../../base/previous-release.ts';
import { endorsersOf, quorumFor } from '../../roster/endorsement.ts';
import type { Endorsements } from '../../roster/endorsements.ts';
import { checkChange } from '../../roster/membership.ts';
import { Handover, type OnSent } from './handover.ts';
import { Losses, type LossesDeps, type LossReport } from './losses.ts';
import {
  awaitHandover,
  copyFromAll,
  type Push,
  renewHandover,
  type WaitDeps,
} from './removal-wait.ts';
import { LeasedRuns, pushRpc, RUN_BYTES } from './requests.ts';
import { handoverStores, type StoresDeps } from './stores.ts';
import { VersionCopies } from './version-copies.ts';

export interface DeparturesDeps extends Omit<StoresDeps, 'copies'>, LossesDeps {
  readonly endorsements: Pick<Endorsements, 'isApproved' | 'pending'>;
}

export interface DepartureOptions {
  /** Skips the handover and the checks. */
  readonly force?: boolean | undefined;
  /** The hosts that the same request removes. */
  readonly together?: readonly PeerId[];
  /** Aborts this host's own departure. Another host's removal continues without its client. */
  readonly signal: AbortSignal;
  /** Called with the number of bytes that have been copied so far. */
  readonly onProgress?: ((bytes: number) => void) | undefined;
}

interface Wait {
  /** Rejects if the removal is refused. */
  readonly prepared: Promise<void>;
  readonly end: AbortController;
  /** That of the latest request. */
  onProgress: DepartureOptions['onProgress'];
}

/** The time limits of the search for a report. One before a removal must not delay it. */
const SEARCH_MS = { before: 2_000, after: 10_000 } as const;
/** How long a host that has left refuses writes while its own roster still lists it. */
const REMOVAL_ENTRY_MS = 60_000;

const removalOf = (peer: PeerId) => ({ kind: 'remove', peer, reason: 'removed' }) as const;

/** Serves peers from construction on. */
export class Departures {
  readonly handover: Handover;
  readonly #deps: DeparturesDeps;
  readonly #waitDeps: WaitDeps;
  readonly #losses: Losses;
  readonly #copies: VersionCopies;
  readonly #servedHandovers: LeasedRuns;
  readonly #waits = new Map<PeerId, Wait>();
  /** Ends the renewal of each handover that this host has requested. */
  readonly #renewals = new Map<PeerId, AbortController>();
  /** The hosts whose latest removal came after a complete handover. */
  readonly #handedOver = new Set<PeerId>();
  readonly #stop = new AbortController();
  #ownLoss: LossReport = {};
  #leftAt = Number.NEGATIVE_INFINITY;

  constructor(deps: DeparturesDeps) {
    const { roster, network, records, clock, log } = deps;
    const { direct } = network;
    this.#deps = deps;
    this.#waitDeps = { clock, log, connected: () => direct.connected() };
    this.#losses = new Losses(deps);
    this.#servedHandovers = new LeasedRuns(clock);
    this.#copies = new VersionCopies({
      ...deps,
      self: roster.self,
      direct,
      store: records.files.store,
      contents: records.files.contents,
      transfer: records.transfer,
      isLeaving: () => this.handover.refusesWrites,
    });
    this.handover = new Handover({
      ...deps,
      stores: handoverStores({ ...deps, copies: this.#copies }),
      direct,
      isMember: () => roster.status === 'member',
      hasLeft: () => clock.now() < this.#leftAt + REMOVAL_ENTRY_MS,
      canBeRemovedBy: (requesters) => this.#canBeRemovedBy(requesters),
    });
    pushRpc.handle(direct, async (from, { run }) => {
      // Check every request, so that the lease of a former endorser ends.
      if (!endorsersOf(roster.view).includes(from))
        throw new BzzzError('NOT_A_VOTER', `${from} cannot remove this host`);
      const serve = (signal: AbortSignal): Promise<void> => this.#serveHandover(from, signal);
      const isDone = await this.#servedHandovers.poll(from, toHex(run), serve);
      return { isDone, sentBytes: this.handover.sentBytes };
    });
    roster.onChange(({ members }) => {
      for (const [peer, { end }] of this.#waits) if (!members.has(peer)) end.abort();
      if (!members.has(roster.self)) this.#leftAt = Number.NEGATIVE_INFINITY;
    });
  }

  async stop(): Promise<void> {
    this.#stop.abort(new BzzzError('DRAINING', 'this host is shutting down'));
    await Promise.all([this.#servedHandovers.stop(), this.#copies.stop()]);
  }

  /**
   * Hands over a host's data, checks for losses, and then calls `remove`. That records this host's
   * approval, so every endorser checks for itself, and none can complete a removal that another has
   * refused or is still waiting for.
   * @throws CONFLICT if something would be lost; the errors of `remove`; for this host, those of
   * {@link Handover.run}; INTERRUPTED after {@link cancel}.
   */
  async depart<T>(peer: PeerId, options: DepartureOptions, remove: () => Promise<T>): Promise<T> {
    const { roster } = this.#deps;
    const { membership, genesis } = roster.chain;
    if (!roster.view.members.has(peer)) return remove();
    checkChange(membership, genesis.policy, removalOf(peer), undefined);
    this.#handedOver.delete(peer);
    // A host that has left cannot ask the others what they have.
    if (peer === roster.self)
      this.#ownLoss = options.force ? await this.predictLoss([peer], true) : {};
    if (options.force) return remove();
    if (peer === roster.self) return this.#removeSelf(options, remove);
    // `remove` explains why this host cannot remove another.
    if (!endorsersOf(roster.view).includes(roster.self)) return remove();
    return this.#removeOther(peer, options, remove);
  }

  /** Leaves the cluster. @throws the errors of {@link depart} and `MembershipRequests.leave`. */
  leave(options: DepartureOptions): Promise<number> {
    const { roster, network, clock } = this.#deps;
    return this.depart(roster.self, options, async () => {
      const epoch = await network.membershipRequests.leave();
      if (roster.status === 'member') this.#leftAt = clock.now();
      return epoch;
    });
  }

  /** Cancels a removal that is waiting for data. @returns whether there was one. */
  cancel(peer: PeerId): boolean {
    const wait = this.#waits.get(peer);
    wait?.end.abort(new BzzzError('INTERRUPTED', 'the removal was canceled'));
    return wait !== undefined;
  }

  /** The other members whose removal is under way here, or can take effect without another check. */
  #alsoDeparting(peer: PeerId, named: readonly PeerId[] = []): readonly PeerId[] {
    const { roster, endorsements } = this.#deps;
    return [...roster.view.members.keys()].filter(
      (one) =>
        one !== peer &&
        (named.includes(one) || this.#waits.has(one) || endorsements.isApproved(removalOf(one))),
    );
  }

  #checkLosses(peer: PeerId, named?: readonly PeerId[]): Promise<void> {
    return this.#losses.check(peer, () => this.#alsoDeparting(peer, named));
  }

  #copyFromAll(signal: AbortSignal, onSent: OnSent): Promise<void> {
    const pull = this.#copies.pull.bind(this.#copies);
    return copyFromAll(this.#waitDeps, this.#deps.roster.self, pull, signal, onSent);
  }

  async #removeSelf<T>(options: DepartureOptions, remove: () => Promise<T>): Promise<T> {
    const { self } = this.#deps.roster;
    const signal = AbortSignal.any([options.signal, this.#stop.signal]);
    options.onProgress?.(0);
    await unlessAborted(signal, this.#checkLosses(self));
    // Other hosts may have files for which this one is the only reader.
    await this.#copyFromAll(signal, () => {});
    return this.handover.run({ ...options, signal }, async () => {
      await unlessAborted(signal, this.#checkLosses(self, this.#copies.leavingPeers));
      return remove();
    });
  }

  /** A repeated request joins the running wait. */
  async #removeOther<T>(
    peer: PeerId,
    { onProgress, together }: DepartureOptions,
    remove: () => Promise<T>,
  ): Promise<T> {
    this.#losses.checkKeys(peer, this.#alsoDeparting(peer, together));
    const wait = this.#waits.getOrInsertComputed(peer, () => this.#beginWait(peer, together));
    wait.onProgress = onProgress;
    onProgress?.(0);
    try {
      await wait.prepared.catch((thrown: unknown) => {
        // Other endorsers may have completed the removal.
        if (this.#deps.roster.view.members.has(peer)) throw thrown;
      });
      return await remove();
    } finally {
      wait.end.abort();
    }
  }

  #beginWait(peer: PeerId, together?: readonly PeerId[]): Wait {
    const end = new AbortController();
    const signal = AbortSignal.any([end.signal, this.#stop.signal]);
    const push = this.#requestHandover(peer, signal);
    let bytes = 0;
    const onSent: OnSent = (more) => {
      bytes += more;
      this.#waits.get(peer)?.onProgress?.(bytes);
    };
    const prepare = async (): Promise<void> => {
      const isHandedOver = await awaitHandover(this.#waitDeps, peer, push, signal, onSent).catch(
        (thrown: unknown) => {
          const { message, reason } = toBzzzError(thrown);
          const remedy = 'check the hosts with `bzzz peers`, and try again';
          throw this.#losses.refusal([peer], `its handover failed: ${message}; ${reason}`, remedy);
        },
      );
      await this.#copyFromAll(signal, onSent);
      signal.throwIfAborted();
      if (isHandedOver) this.#handedOver.add(peer);
      else await this.#losses.checkContent(peer);
      await this.#checkLosses(peer, together);
    };
    const prepared = unlessAborted(signal, prepare()).finally(() => this.#waits.delete(peer));
    return { end, prepared, onProgress: undefined };
  }

  /** Begins a new handover of `peer`, which lasts as long as the request or this host's approval. */
  #requestHandover(peer: PeerId, request: AbortSignal): Push {
    const { roster, network, endorsements, random } = this.#deps;
    const run = random.bytes(RUN_BYTES);
    const push: Push = () => pushRpc.call(network.direct, peer, { run });
    const lease = new AbortController();
    this.#renewals.get(peer)?.abort();
    this.#renewals.set(peer, lease);
    const isWanted = (): boolean =>
      roster.view.members.has(peer) &&
      (!request.aborted || endorsements.isApproved(removalOf(peer)));
    const signal = AbortSignal.any([lease.signal, this.#stop.signal]);
    void renewHandover(this.#waitDeps, peer, push, signal, isWanted);
    return push;
  }

  /** Whether these endorsers, and those that have approved already, are enough to remove this host. */
  #canBeRemovedBy(requesters: readonly PeerId[]): boolean {
    const { roster, endorsements } = this.#deps;
    const { self, view } = roster;
    if (mayRemoveAlone(view)) return true;
    const removal = removalOf(self);
    const approvers = endorsements
      .pending()
      .flatMap(({ change, endorsedBy }) =>
        change.kind === 'remove' && change.peer === self ? endorsedBy : [],
      );
    const own = endorsements.isApproved(removal) ? [self] : [];
    return new Set([...requesters, ...approvers, ...own]).size >= quorumFor(view, removal).need;
  }

  /** Hands over at the request of a host that wants to remove this one, until its lease ends. */
  #serveHandover(from: PeerId, signal: AbortSignal): Promise<void> {
    const { roster, clock, log } = this.#deps;
    log.info({ peer: from }, 'handing over the data, because another host is removing this one');
    return new Promise((resolve, reject) => {
      this.handover
        .run({ signal, requestedBy: from }, async () => {
          // An endorser that is behind may lack a key, and only this host has learned which others
          // are leaving at the same time.
          const leaving = this.#copies.leavingPeers;
          if (leaving.length === 0) this.#losses.checkKeys(roster.self, []);
          else await this.#losses.check(roster.self, () => leaving);
          resolve();
          await pause(clock, Number.POSITIVE_INFINITY, signal);
        })
        .catch(reject);
    });
  }

  /** What the removal of these hosts would lose. Files count even if a handover may save them. */
  predictLoss(peers: readonly PeerId[], force: boolean): Promise<LossReport> {
    const { online } = this.#losses;
    const members = peers.filter((peer) => this.#deps.roster.view.members.has(peer));
    const handsOver = (peer: PeerId): boolean => !force && online.includes(peer);
    return this.#losses.report(members, handsOver, SEARCH_MS.before);
  }

  /** What the removal of these hosts has lost. Hosts that are still members are ignored. */
  async lossAfter(peers: readonly PeerId[]): Promise<LossReport> {
    const { self, view } = this.#deps.roster;
    if (peers.includes(self)) return this.#ownLoss;
    const removed = peers.filter((peer) => !view.members.has(peer) && !this.#handedOver.has(peer));
    return this.#losses.report(removed, () => false, SEARCH_MS.after);
  }
}
