/**
 * Finds the files whose latest content no member has. It scans this host's index of addresses, and
 * asks the other members in batches about the contents that this host lacks. It runs only on request.
 * @module
 */
import type { PeerId } from '../../base/brands.ts';
import { deadline } from '../../base/deadline.ts';
import { errorText } from '../../base/errors.ts';
import type { Env } from '../../base/ports.ts';
import { nextTurn } from '../../system/system.ts';
import { parseSeries } from '../../ucxl/parse.ts';
import { LOCATE_BATCH } from '../../ucxl/versions/locate.ts';
import type { LatestEntry } from '../../ucxl/versions/store/address-index.ts';
import type { VersionStore } from '../../ucxl/versions/store/store.ts';
import type { Versions } from '../../ucxl/versions/versions.ts';

export interface LostContentDeps extends Pick<Env, 'clock' | 'log'> {
  readonly store: Pick<VersionStore, 'scanAddresses' | 'latest'>;
  readonly versions: Pick<Versions, 'findAbsent' | 'isDeleted' | 'isPurged'>;
}

export interface FindOptions {
  /** Members whose copies do not count, such as those about to be removed. May include this host. */
  readonly without?: readonly PeerId[];
  /** The most files to name in each group. @default 100 */
  readonly limit?: number;
  /** The scan ends after this time, and returns what it has found. @default 60000 */
  readonly timeoutMs?: number;
}

interface FileGroup {
  count: number;
  readonly files: { readonly address: string; readonly version: number }[];
}

export interface LostFiles {
  /** Every member has responded without the content. */
  readonly lost: FileGroup;
  /** No member that responded has the content, but one of `silent` may. */
  readonly unreachable: FileGroup;
  /** The members that were needed, and are offline or did not respond. */
  readonly silent: readonly PeerId[];
  /** False if the scan timed out, so that more files may be affected. */
  readonly isComplete: boolean;
}

type Stored = LatestEntry & { readonly pin: string };

export class LostContent {
  readonly #deps: LostContentDeps;

  constructor(deps: LostContentDeps) {
    this.#deps = deps;
  }

  /**
   * Covers the files that this host knows of, except those whose content was deleted on purpose.
   * @throws DISK_FAILED.
   */
  async find({
    without = [],
    limit = 100,
    timeoutMs = 60_000,
  }: FindOptions = {}): Promise<LostFiles> {
    const { clock, log, versions } = this.#deps;
    const groups: Pick<LostFiles, 'lost' | 'unreachable'> = {
      lost: { count: 0, files: [] },
      unreachable: { count: 0, files: [] },
    };
    const silent = new Set<PeerId>();
    const { signal, end } = deadline(clock, timeoutMs);
    try {
      for await (const batch of this.#batches(signal)) {
        const absent = await versions.findAbsent(batch, { without, silent, signal });
        for (const file of batch) {
          const absence = absent.get(file.pin);
          if (absence === undefined || !(await this.#isNeeded(file))) continue;
          const group = groups[absence];
          if (group.count++ < limit) group.files.push({ address: file.at, version: file.seq });
        }
      }
      return { ...groups, silent: [...silent], isComplete: true };
    } catch (thrown) {
      if (thrown !== signal.reason) throw thrown;
      log.debug({ error: errorText(thrown) }, 'the search for lost files is incomplete');
      return { ...groups, silent: [...silent], isComplete: false };
    } finally {
      end();
    }
  }

  /** Yields the latest versions that have content. */
  async *#batches(signal: AbortSignal): AsyncGenerator<readonly Stored[]> {
    const batch: Stored[] = [];
    let scanned = 0;
    for await (const [, read] of this.#deps.store.scanAddresses('a/')) {
      const entry = read();
      if (entry.pin !== null) batch.push({ ...entry, pin: entry.pin });
      if (batch.length === LOCATE_BATCH) yield batch.splice(0);
      if (++scanned % LOCATE_BATCH === 0) await nextTurn();
      signal.throwIfAborted();
    }
    yield batch;
  }

  /** The file may have been replaced, and its content pruned or purged, since the scan read it. */
  async #isNeeded(file: Stored): Promise<boolean> {
    const { store, versions } = this.#deps;
    if (versions.isDeleted(file) || (await versions.isPurged(file))) return false;
    return (await store.latest(parseSeries(file.at)))?.id === file.id;
  }
}
