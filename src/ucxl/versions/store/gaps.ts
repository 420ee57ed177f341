/**
 * A version follows a *gap* if its sender has dropped one of its parents. The sender reports those
 * parents, and justifies the report with signed statements of the address's floor (floor.ts). The
 * receiver remembers the report in memory until admission.ts adds the version.
 * @module
 */
import { BoundedMap } from '../../../base/bounded-map.ts';
import type { ClusterId, PeerId, VersionId } from '../../../base/brands.ts';
import type { KeyValue } from '../../../base/ports.ts';
import { seriesId } from '../../address.ts';
import { type Floor, firstKept, includes, mergeFloors } from './floor.ts';
import type { History } from './histories.ts';
import { decodeFeedRow, readIntact, rowKeys } from './rows.ts';
import type { Rank, Version } from './version.ts';

/** Explains why versions lack parents. */
export interface Gaps {
  /** The parents that were dropped. */
  readonly parents: readonly VersionId[];
  /** Versions and compaction records that state the floors of their addresses. */
  readonly floors: readonly Version[];
}

/** The floors that peers have reported for an address. */
export interface ReportedFloor {
  readonly floor: Floor;
  /** Each author's last statement, which includes its earlier ones. */
  readonly statements: ReadonlyMap<PeerId, Version>;
}

export interface GapReportsDeps {
  readonly kv: Pick<KeyValue, 'entries'>;
  readonly clusterId: ClusterId;
  /** The end of the feed when the store was opened. */
  readonly openedAt: number;
  readonly store: {
    readonly hasFloors: boolean;
    isLive(id: VersionId): Promise<boolean>;
    floorOf(at: string): Promise<Floor | undefined>;
    history(at: string): Promise<Readonly<History>>;
    statementsOf(at: string): Promise<readonly Version[]>;
  };
}

/** The reports of gaps that are remembered until their versions are added. */
const MAX_GAPS = 8_192;

/**
 * Whether a floor explains why a version lacks its parent with this index. The first parent has the
 * previous number. The others can have any lower one.
 */
export const mayLackParent = (floor: Floor | undefined, { seq }: Rank, index: number): boolean =>
  firstKept(floor) >= (index === 0 ? Math.max(2, seq) : 2);

export class GapReports {
  readonly #deps: GapReportsDeps;
  readonly #droppedParents = new BoundedMap<VersionId, true>(MAX_GAPS);
  readonly #reportedFloors = new BoundedMap<string, ReportedFloor>(MAX_GAPS);
  /** The offsets of the last versions that followed a gap. */
  readonly #afterGaps = new BoundedMap<number, true>(MAX_GAPS);

  constructor(deps: GapReportsDeps) {
    this.#deps = deps;
  }

  /** See `VersionStore.gapsOf`. */
  async reportFor(versions: readonly Version[]): Promise<Gaps> {
    const { store } = this.#deps;
    const parents: VersionId[] = [];
    const floors = new Map<string, readonly Version[]>();
    for (const { at, parents: ids } of store.hasFloors ? versions : []) {
      for (const id of ids) {
        if (await store.isLive(id)) continue;
        parents.push(id);
        if (!floors.has(at)) floors.set(at, await this.#justify(at));
      }
    }
    return { parents, floors: [...floors.values()].flat() };
  }

  /** A host can have a version after a gap, and never get the later one that states the floor. */
  async #justify(at: string): Promise<readonly Version[]> {
    const { kv, clusterId, store } = this.#deps;
    const statements = [...(await store.statementsOf(at))];
    const stated = statements.map((one) => one.floor).reduce(mergeFloors, undefined);
    const floor = await store.floorOf(at);
    if (floor === undefined || includes(stated, floor)) return statements;
    for await (const [, row] of kv.entries(rowKeys.reported(seriesId(at)))) {
      const reported = readIntact(clusterId, decodeFeedRow(row));
      if (reported?.floor && !includes(stated, reported.floor)) statements.push(reported);
    }
    return statements;
  }

  /** Remembers a report. The caller verifies the floors, and that their authors may write. */
  note({ parents, floors }: Gaps): void {
    for (const id of parents) this.#droppedParents.set(id, true);
    for (const version of floors) {
      const { at, author, floor: stated } = version;
      const known = this.#reportedFloors.get(at);
      if (stated === undefined || includes(known?.floor, stated)) continue;
      const floor = mergeFloors(known?.floor, stated) ?? stated;
      const statements = new Map(known?.statements).set(author, version);
      this.#reportedFloors.set(at, { floor, statements });
    }
  }

  /** Whether a peer has reported that it dropped a version. */
  isInGap(id: VersionId): boolean {
    return this.#droppedParents.get(id) === true;
  }

  reportedFloor(at: string): ReportedFloor | undefined {
    return this.#reportedFloors.get(at);
  }

  /** Call this after the commit of a version that followed a gap. */
  noteAfterGap(n: number): void {
    this.#afterGaps.set(n, true);
  }

  /** See `VersionStore.followsGap`. */
  async isMissed({ at, parents }: Version, n: number, from: number): Promise<boolean> {
    const { store, openedAt } = this.#deps;
    const [parent] = parents;
    if (!store.hasFloors || parent === undefined) return false;
    if (this.#afterGaps.get(n) === true) return true;
    if (from >= n && n >= openedAt) return false;
    return !(await store.isLive(parent)) && (await store.history(at)).missedUpTo > from;
  }
}
