/**
 * The one way in which an operator takes a host out of the cluster: its data is handed over, the roster
 * changes, and any loss is reported. A host that leaves drives its own handover (handover.ts). For
 * any other host, the remaining ones decide how long to wait (removal-wait.ts).
 * @module
 */
import type { PeerId } from '../../base/brands.ts';
import { toHex } from '../../base/bytes.ts';
import { BzzzError, errorText } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import { pause } from '../../base/pause.ts';
import { endorsersOf } from '../../roster/endorsement.ts';
import { majority } from '../../roster/entry.ts';
import { checkChange } from '../../roster/membership.ts';
import type { DataLoss } from '../../schemas/schemas.ts';
import { nextTurn } from '../../system/system.ts';
import { NAMESPACES } from '../../ucxl/namespaces.ts';
import { Handover } from './handover.ts';
import { type RemovalWaitDeps, waitForData } from './removal-wait.ts';
import { LeasedRuns, pollUntil, pushRpc, RUN_BYTES } from './requests.ts';
import { handoverStores, type StoresDeps } from './stores.ts';
import { VersionCopies } from './version-copies.ts';

export interface DepartureOptions {
  /** Skips the handover. */
  readonly force?: boolean | undefined;
  /** Aborts this host's own departure. Another host's removal continues without its client. */
  readonly signal: AbortSignal;
  /** Called with the number of bytes that have been copied so far. */
  readonly onProgress?: ((bytes: number) => void) | undefined;
}

/** Empty if no data is at risk. */
type LossReport = { readonly loss?: DataLoss };

interface Wait {
  readonly isCopied: Promise<boolean>;
  readonly end: AbortController;
  /** That of the latest request. */
  onProgress: DepartureOptions['onProgress'];
}

/** The time limits of the search for lost files. One before a removal must not delay it. */
const SEARCH_MS = { before: 2_000, after: 10_000 } as const;
const MAX_FILES = 100;
/** Versions scanned before yielding to the event loop. */
const YIELD_EVERY = 256;
/** How long a host that has left refuses writes while its own roster still lists it. */
const REMOVAL_ENTRY_MS = 60_000;

/** Serves peers from construction on. */
export class Departures {
  readonly handover: Handover;
  readonly #deps: Omit<StoresDeps, 'copies'>;
  readonly #copies: VersionCopies;
  readonly #pushes: LeasedRuns;
  readonly #waits = new Map<PeerId, Wait>();
  /** The hosts whose latest removal came after a copy of all their versions. */
  readonly #copied = new Set<PeerId>();
  readonly #stop = new AbortController();
  #ownLoss: LossReport = {};
  #leftAt = Number.NEGATIVE_INFINITY;

  constructor(deps: Omit<StoresDeps, 'copies'>) {
    const { roster, network, records, clock } = deps;
    const { direct, tags } = network;
    this.#deps = deps;
    this.#pushes = new LeasedRuns(clock);
    this.#copies = new VersionCopies({
      ...deps,
      self: roster.self,
      direct,
      tags,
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
    });
    pushRpc.handle(direct, async (from, { run }) => {
      // Check every request, so that a demotion ends the sender's lease.
      const { view } = roster;
      if (!(view.hardenedAt === undefined ? view.voters : endorsersOf(view)).includes(from))
        throw new BzzzError('NOT_A_VOTER', `${from} cannot remove this host`);
      const push = (signal: AbortSignal): Promise<void> => this.#push(from, signal);
      return { isDone: await this.#pushes.poll(from, toHex(run), push) };
    });
    roster.onChange(({ members }) => {
      for (const [peer, { end }] of this.#waits) if (!members.has(peer)) end.abort();
      if (!members.has(roster.self)) this.#leftAt = Number.NEGATIVE_INFINITY;
    });
  }

  async stop(): Promise<void> {
    this.#stop.abort(new BzzzError('DRAINING', 'this host is shutting down'));
    await Promise.all([this.#pushes.stop(), this.#copies.stop()]);
  }

  /**
   * Hands over a host's data, and then calls `remove`. In a hardened cluster, `remove` records the
   * approval, so neither another endorser nor a retry can complete a removal that is still waiting.
   * @throws the errors of `remove`; for this host, those of {@link Handover.run}; INTERRUPTED after
   * {@link cancel}.
   */
  async depart<T>(peer: PeerId, options: DepartureOptions, remove: () => Promise<T>): Promise<T> {
    const { roster } = this.#deps;
    const { membership, genesis } = roster.chain;
    if (!roster.view.members.has(peer)) return remove();
    checkChange(membership, genesis.policy, { kind: 'remove', peer, reason: 'removed' }, undefined);
    this.#copied.delete(peer);
    // A host that has left cannot ask the others what they have.
    if (peer === roster.self)
      this.#ownLoss = options.force ? await this.predictLoss([peer], true) : {};
    if (options.force) return remove();
    if (peer !== roster.self) return this.#removeOther(peer, options, remove);
    const signal = AbortSignal.any([options.signal, this.#stop.signal]);
    return this.handover.run({ ...options, signal }, remove);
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

  /** A repeated request joins the running wait. */
  async #removeOther<T>(
    peer: PeerId,
    { onProgress }: DepartureOptions,
    remove: () => Promise<T>,
  ): Promise<T> {
    const wait = this.#waits.get(peer) ?? this.#beginWait(peer);
    this.#waits.set(peer, wait);
    wait.onProgress = onProgress;
    onProgress?.(0);
    try {
      if (await wait.isCopied) this.#copied.add(peer);
      this.#stop.signal.throwIfAborted();
      const { reason } = wait.end.signal;
      if (reason instanceof BzzzError) throw reason;
      return await remove();
    } finally {
      wait.end.abort();
    }
  }

  #beginWait(peer: PeerId): Wait {
    const end = new AbortController();
    const signal = AbortSignal.any([end.signal, this.#stop.signal]);
    let bytes = 0;
    const isCopied = waitForData(this.#waitDeps(), peer, signal, (more) => {
      bytes += more;
      this.#waits.get(peer)?.onProgress?.(bytes);
    });
    return {
      end,
      onProgress: undefined,
      isCopied: isCopied.finally(() => this.#waits.delete(peer)),
    };
  }

  #waitDeps(): RemovalWaitDeps {
    const { roster, network, records, clock, random, log } = this.#deps;
    const { direct, tags } = network;
    const { blocks } = records.content;
    const { self } = roster;
    return {
      self,
      clock,
      log,
      connected: () => direct.connected(),
      isLearner: () => records.transfer.isLearner,
      pull: async (peer, ...rest) => {
        if (!tags.supports(peer, 'handover/1'))
          throw new BzzzError('NOT_SUPPORTED', `${peer} runs an older release`);
        await this.#copies.pull(peer, ...rest);
      },
      async push(target, signal) {
        if (!tags.supports(target, 'handover/1')) return;
        const request = { run: random.bytes(RUN_BYTES) };
        const ask = async (): Promise<boolean> =>
          (await pushRpc.call(direct, target, request)).isDone;
        await pollUntil(clock, signal, ask);
        // Renew the lease. Otherwise the target would accept writes again before its removal.
        pollUntil(clock, signal, async () => ask().then(() => false)).catch((thrown: unknown) => {
          if (!signal.aborted) log.debug({ target, error: errorText(thrown) }, 'lost a handover');
        });
      },
      large: {
        async absent(signal) {
          const roots = new Set<string>();
          const { store } = records.files;
          let left = store.end;
          for await (const { pin, size } of store.feed(0)) {
            if (pin !== null && size > LIMITS.contentBytes && !blocks.has(pin)) roots.add(pin);
            if (--left <= 0 || signal.aborted) break;
            if (left % YIELD_EVERY === 0) await nextTurn();
          }
          return [...roots];
        },
        async onlyOn(target, roots, signal) {
          const others = direct.connected().filter((peer) => peer !== target);
          const absent = roots.filter((root) => !blocks.has(root));
          const lacking = await blocks.handover.missingOn(others, absent, signal);
          const denied = new Set(
            await blocks.handover.missingOn([target], lacking, signal, 'held'),
          );
          return lacking.filter((root) => !denied.has(root));
        },
        async fetch(target, root) {
          const list = (await records.backends.store.get(NAMESPACES.content, root))?.value;
          if (list === undefined) throw new BzzzError('NOT_FOUND', `${root} has no block list`);
          await blocks.takeOver(target, list);
          await records.backends.store.put(NAMESPACES.content, root, list);
        },
        receivedBytes: (root) => blocks.receivedBytes(root),
      },
    };
  }

  #isLearner(peer: PeerId): boolean {
    const { roster, records, network } = this.#deps;
    if (peer === roster.self) return records.transfer.isLearner;
    return network.announcer.latest(peer)?.announcement.learner !== undefined;
  }

  /**
   * Hands over at the request of a host that is about to remove this one, and then refuses writes until
   * the lease ends. In a hardened cluster it keeps accepting them, because no single host may stop it.
   */
  #push(from: PeerId, signal: AbortSignal): Promise<void> {
    const { roster, clock, log } = this.#deps;
    const staysWritable = roster.view.hardenedAt !== undefined;
    log.info({ peer: from }, 'handing over the data, because another host is removing this one');
    return new Promise((resolve, reject) => {
      this.handover
        .run({ signal, staysWritable }, () => {
          resolve();
          return pause(clock, Number.POSITIVE_INFINITY, signal);
        })
        .catch(reject);
    });
  }

  /** What the removal of these hosts would lose. Files count even if a handover may save them. */
  predictLoss(peers: readonly PeerId[], force: boolean): Promise<LossReport> {
    const { roster } = this.#deps;
    const online = this.#online();
    const members = peers.filter((peer) => roster.view.members.has(peer));
    return this.#loss(members, (peer) => !force && online.includes(peer), SEARCH_MS.before);
  }

  /** What the removal of these hosts has lost. Hosts that are still members are ignored. */
  async lossAfter(peers: readonly PeerId[]): Promise<LossReport> {
    const { self, view } = this.#deps.roster;
    if (peers.includes(self)) return this.#ownLoss;
    const removed = peers.filter((peer) => !view.members.has(peer));
    return this.#loss(removed, (peer) => this.#copied.has(peer), SEARCH_MS.after);
  }

  #online(): readonly PeerId[] {
    return [this.#deps.roster.self, ...this.#deps.network.direct.connected()];
  }

  async #loss(
    without: readonly PeerId[],
    handsOver: (peer: PeerId) => boolean,
    timeoutMs: number,
  ): Promise<LossReport> {
    const { roster, records } = this.#deps;
    if (without.length === 0) return {};
    const found = await records.lostContent.find({ without, limit: MAX_FILES, timeoutMs });
    const members = new Set([...roster.view.members.keys(), ...without]).size;
    const informed = this.#online().filter(
      (peer) => !without.includes(peer) && !this.#isLearner(peer),
    );
    const missesQuorum = members - informed.length >= majority(members);
    const writes = without.every(handsOver) ? 'none' : missesQuorum ? 'any' : 'below-quorum';
    const count = found.lost.count + found.unreachable.count;
    if (count === 0 && found.isComplete && writes === 'none') return {};
    const files = [...found.lost.files, ...found.unreachable.files].slice(0, MAX_FILES);
    return { loss: { count, files, complete: found.isComplete, writes } };
  }
}
