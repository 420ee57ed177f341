/**
 * Has other members copy a host's versions and small contents. They pull, as they always do, so they
 * verify everything themselves.
 * @module
 */
import type { PeerId, VersionId } from '../../base/brands.ts';
import { toHex } from '../../base/bytes.ts';
import { contentPin } from '../../base/codec.ts';
import { BzzzError, toBzzzError } from '../../base/errors.ts';
import { pause } from '../../base/pause.ts';
import type { Direct, Env } from '../../base/ports.ts';
import type { TagSupport } from '../../base/tags.ts';
import { parseSeries } from '../../ucxl/parse.ts';
import type { StateTransfer } from '../../ucxl/versions/quorum/state-transfer.ts';
import type { ContentStore } from '../../ucxl/versions/store/content-store.ts';
import type { VersionStore } from '../../ucxl/versions/store/store.ts';
import { VersionSyncClient } from '../../ucxl/versions/sync/sync-client.ts';
import { encodePush, MAX_WANTS, TOPICS } from '../../ucxl/versions/sync/wire.ts';
import type { OnSent, Pass } from './handover.ts';
import { LeasedRuns, type PullResponse, pollUntil, pullRpc, RUN_BYTES } from './requests.ts';

export interface VersionCopiesDeps extends Env {
  readonly self: PeerId;
  readonly direct: Direct;
  readonly tags: Pick<TagSupport, 'support'>;
  readonly store: VersionStore;
  readonly contents: ContentStore;
  readonly transfer: Pick<StateTransfer, 'copyFrom' | 'sync' | 'isLearner'>;
  /** Whether this host is in the final pass of its own handover. */
  readonly isLeaving: () => boolean;
}

/** How long a host of release 0.6 gets to pull before it is checked again. */
const RECHECK_MS = 1_000;

/** Serves peers from construction on. */
export class VersionCopies {
  readonly #deps: VersionCopiesDeps;
  readonly #runs: LeasedRuns;
  /** For hosts of release 0.6, the offset in this host's feed up to which they have everything. */
  readonly #checked = new Map<PeerId, number>();

  constructor(deps: VersionCopiesDeps) {
    this.#deps = deps;
    this.#runs = new LeasedRuns(deps.clock);
    pullRpc.handle(deps.direct, (from, { run, source }) => this.#serve(from, run, source));
  }

  stop(): Promise<void> {
    return this.#runs.stop();
  }

  get #storedBytes(): number {
    const { store, contents } = this.#deps;
    return store.usage.bytes + contents.usage.bytes;
  }

  async handOver({ isFinal, toEach }: Pass): Promise<void> {
    const { self, tags, clock, store } = this.#deps;
    if (!isFinal) this.#checked.clear();
    await toEach(async (peer, signal, onSent) => {
      await pollUntil(clock, signal, async () => tags.support(peer, 'handover/1') !== 'unknown');
      if (tags.support(peer, 'handover/1') === 'no') return this.#readBack(peer, signal, onSent);
      // A member cannot gain time by reporting more than this host has.
      const most = this.#storedBytes;
      let [first, sent]: [number | undefined, number] = [undefined, 0];
      await this.pull(peer, self, signal, ({ storedBytes }) => {
        first ??= storedBytes;
        const more = Math.max(0, Math.min(most, storedBytes - first) - sent);
        sent += more;
        onSent(more);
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

  /**
   * A host of release 0.6 can be asked to sync, but does not say when it is done. This host therefore
   * reads its versions back from there, with the contents of the latest ones. The peer may have
   * pruned the others.
   */
  async #readBack(peer: PeerId, signal: AbortSignal, onSent: OnSent): Promise<void> {
    const { store, contents, direct, clock } = this.#deps;
    const { end } = store;
    const [ids, pins] = [new Map<string, VersionId>(), new Set<string>()];
    for (let n = this.#checked.get(peer) ?? 0; n < end; n++) {
      const { id, envelope, at, pin } = await store.at(n);
      ids.set(contentPin(envelope), id);
      const isLatest = pin !== null && (await store.latest(parseSeries(at)))?.id === id;
      if (isLatest && (await contents.has(pin))) pins.add(pin);
      signal.throwIfAborted();
    }
    const peering = { syncPeers: () => [peer], isEnabled: () => true, onRollback: () => {} };
    const client = new VersionSyncClient({ ...this.#deps, ...peering }, peer, signal);
    const check = async <T>(wanted: readonly T[], ask: (page: T[]) => Wants): Promise<void> => {
      for (let at = 0; at < wanted.length; ) {
        const response = await client.get(ask(wanted.slice(at, at + MAX_WANTS)));
        for (const bytes of [...response.versions, ...response.contents]) {
          const hash = contentPin(bytes);
          const [isVersion, isContent] = [ids.delete(hash), pins.delete(hash)];
          if (isVersion || isContent) onSent(bytes.length);
        }
        at += response.done;
      }
    };
    for (;;) {
      await check([...ids.values()], (page) => ({ ids: page, pins: [] }));
      await check([...pins], (page) => ({ ids: [], pins: page }));
      // A purge or the retention policy may have deleted a content since.
      for (const pin of pins) if (!(await contents.has(pin))) pins.delete(pin);
      if (ids.size + pins.size === 0) break;
      await direct.request(peer, TOPICS.push, encodePush({ versions: [], contents: [] }));
      await pause(clock, RECHECK_MS, signal);
    }
    this.#checked.set(peer, end);
  }
}

type Wants = Parameters<VersionSyncClient['get']>[0];
