/**
 * Has other members copy a host's versions and small contents. They pull, as they always do, so they
 * verify everything themselves.
 * @module
 */
import type { PeerId } from '../../base/brands.ts';
import { toHex } from '../../base/bytes.ts';
import { BzzzError, toBzzzError } from '../../base/errors.ts';
import type { Direct, Env } from '../../base/ports.ts';
import type { StateTransfer } from '../../ucxl/versions/quorum/state-transfer.ts';
import type { ContentStore } from '../../ucxl/versions/store/content-store.ts';
import type { VersionStore } from '../../ucxl/versions/store/store.ts';
import type { Pass } from './handover.ts';
import { LeasedRuns, type PullResponse, pollUntil, pullRpc, RUN_BYTES } from './requests.ts';

export interface VersionCopiesDeps extends Env {
  readonly self: PeerId;
  readonly direct: Direct;
  readonly store: VersionStore;
  readonly contents: ContentStore;
  readonly transfer: Pick<StateTransfer, 'copyFrom' | 'sync' | 'isLearner'>;
  /** Whether this host is in the final pass of its own handover. */
  readonly isLeaving: () => boolean;
}

/** Serves peers from construction on. */
export class VersionCopies {
  readonly #deps: VersionCopiesDeps;
  readonly #runs: LeasedRuns;
  readonly #leaving = new Set<PeerId>();

  constructor(deps: VersionCopiesDeps) {
    this.#deps = deps;
    this.#runs = new LeasedRuns(deps.clock);
    pullRpc.handle(deps.direct, (from, { run, source }) => this.#serve(from, run, source));
  }

  stop(): Promise<void> {
    return this.#runs.stop();
  }

  /**
   * The members that refused the latest handover because they are leaving too. Each host refuses
   * before its own final pass, so of two that leave at once, at least one learns of the other.
   */
  get leavingPeers(): readonly PeerId[] {
    return [...this.#leaving];
  }

  get #storedBytes(): number {
    const { store, contents } = this.#deps;
    return store.usage.bytes + contents.usage.bytes;
  }

  async handOver({ isFinal, toEach }: Pass): Promise<void> {
    const { self, store } = this.#deps;
    if (!isFinal) this.#leaving.clear();
    await toEach(async (peer, signal, onSent) => {
      // A member cannot gain time by reporting more than this host has.
      const most = this.#storedBytes;
      let [first, sent]: [number | undefined, number] = [undefined, 0];
      await this.pull(peer, self, signal, ({ storedBytes }) => {
        first ??= storedBytes;
        const more = Math.max(0, Math.min(most, storedBytes - first) - sent);
        sent += more;
        onSent(more);
      }).catch((thrown: unknown) => {
        if (toBzzzError(thrown).code === 'DRAINING') this.#leaving.add(peer);
        throw thrown;
      });
    }).catch((thrown: unknown) => {
      // A host without files has nothing to lose, even if it does not replicate.
      if (store.end > 0) throw thrown;
    });
  }

  /**
   * Has a member, which may be this host, copy everything that `source` has.
   * @throws the member's error; the signal's reason.
   */
  pull(
    peer: PeerId,
    source: PeerId,
    signal: AbortSignal,
    onReport: (report: PullResponse) => void,
  ): Promise<void> {
    const { self, direct, clock, random } = this.#deps;
    const run = random.bytes(RUN_BYTES);
    return pollUntil(clock, signal, async () => {
      const report = await (peer === self
        ? this.#serve(self, run, source)
        : pullRpc.call(direct, peer, { run, source }));
      onReport(report);
      return report.isDone;
    });
  }

  async #serve(from: PeerId, run: Uint8Array, source: PeerId): Promise<PullResponse> {
    const { direct, transfer, isLeaving } = this.#deps;
    if (isLeaving()) throw new BzzzError('DRAINING', 'the host is leaving the cluster too');
    if (!direct.connected().includes(source))
      throw new BzzzError('PEER_UNREACHABLE', `${source} is not connected`);
    const isDone = await this.#runs.poll(`${from} ${source}`, toHex(run), async (signal) => {
      await pollUntil(this.#deps.clock, signal, () => this.#tryCopy(source, signal));
      // A learner may be unable to catch up once the source has left.
      if (transfer.isLearner) await transfer.sync(signal);
    });
    return { isDone, storedBytes: this.#storedBytes };
  }

  /** One sync of versions has a time limit. @returns false if it got only part of the way. */
  async #tryCopy(source: PeerId, signal: AbortSignal): Promise<boolean> {
    const before = this.#storedBytes;
    try {
      await this.#deps.transfer.copyFrom(source, signal);
      return true;
    } catch (thrown) {
      const { code } = toBzzzError(thrown);
      if ((code === 'TIMEOUT' || code === 'BUSY') && this.#storedBytes > before) return false;
      throw thrown;
    }
  }
}
