/**
 * Creates snapshots on a running node. The archive is produced only as fast as it is read. A
 * snapshot is recorded once its reader has stored all of it.
 * @module
 */

import { setImmediate } from 'node:timers/promises';
import { BoundedMap } from '../../base/bounded-map.ts';
import { BzzzError, errorText } from '../../base/errors.ts';
import { OFF_CLUSTER } from '../../base/hints.ts';
import type { Clock, KeyValue, KeyValueRow, Logger, Signer } from '../../base/ports.ts';
import type { Authorities } from '../../ca/service/authorities.ts';
import { CA_TABLE } from '../../ca/state/rows.ts';
import type { SnapshotFacts } from '../../mpc/redundancy/types.ts';
import type { Party } from '../../mpc/service/party.ts';
import type { RosterService } from '../../roster/service.ts';
import { loadRoster } from '../../roster/store.ts';
import { DATA_FORMAT } from '../../storage/migrations/table.ts';
import { type ListSource, recentLists } from '../access-lists.ts';
import { scratchStore } from '../scratch-store.ts';
import { caEntries } from './authorities.ts';
import {
  accessEntries,
  Completeness,
  hostEntries,
  isOwnRow,
  keyEntries,
  rowEntries,
  type SnapshotKey,
} from './contents.ts';
import { FileCounts, type FileEntry, type FilesSummary } from './files.ts';
import { type ExportedRecords, exportFiles } from './files-export.ts';
import { ArchiveWriter, type Entry, isSnapshotIntact } from './format.ts';
import { readRestorable } from './read.ts';
import { type Restorable, restorableWith } from './restorable.ts';
import { limitSize, type SavedSnapshot, storeSnapshot } from './save.ts';
import { VerifiedSets } from './verified-sets.ts';

export interface SnapshotDeps {
  /** The root of the embedded store. */
  readonly store: KeyValue;
  readonly roster: Pick<RosterService, 'view' | 'exclusive'>;
  readonly party: Pick<Party, 'protection' | 'sealSets' | 'redundancy'>;
  readonly accessLists: ListSource;
  readonly authorities: Pick<Authorities, 'list'>;
  readonly records: ExportedRecords;
  readonly signer: Signer;
  readonly clock: Clock;
  readonly log: Logger;
}

/** How many recent snapshots a client can still confirm. */
const MAX_UNCONFIRMED = 8;
/** Keys are written in time slices. With a write for each key, a busy host would need minutes. */
const SLICE_MS = 20;

const noFiles = (failure: string): FilesSummary => ({
  ...new FileCounts(),
  addresses: 0,
  missingExamples: [],
  isStale: false,
  failure,
});

export class SnapshotMaker {
  readonly #deps: SnapshotDeps;
  /** Complete snapshots by digest. */
  readonly #made = new BoundedMap<string, SnapshotFacts & { restorable: Restorable }>(
    MAX_UNCONFIRMED,
  );
  readonly #verified = new VerifiedSets();
  #last: SavedSnapshot | undefined;

  constructor(deps: SnapshotDeps) {
    this.#deps = deps;
  }

  /**
   * Streams a new snapshot. A part is valid only until the next one is requested.
   * @param reusesReceipts challenges the holders only for the keys whose receipts are outdated.
   * @param withoutFiles the reason to leave out the stored files, if there is one.
   * @throws CONFLICT before the first byte if this host has no recovery list.
   */
  async *stream(
    signal?: AbortSignal,
    reusesReceipts = false,
    withoutFiles?: string,
  ): AsyncGenerator<Uint8Array> {
    if (this.#deps.party.protection.list.length === 0) {
      throw new BzzzError('CONFLICT', 'cannot save a snapshot without recovery keys', {
        why: "a snapshot contains each host's shares, encrypted to that host's recovery key",
        hint: `run \`bzzz recovery keygen HOST --out HOST.key >> hosts.txt\` for each host ${OFF_CLUSTER}, then copy hosts.txt to every host and run \`bzzz recovery set hosts.txt\` there`,
      });
    }
    try {
      for await (const part of this.#archive(signal, reusesReceipts, withoutFiles)) {
        signal?.throwIfAborted();
        yield part;
      }
    } catch (thrown) {
      // An HTTP client sees only a closed connection.
      const fields = { error: errorText(thrown), hint: 'fix the cause, then save a new snapshot' };
      if (!signal?.aborted) this.#deps.log.warn(fields, 'failed to create a snapshot');
      throw thrown;
    }
  }

  /**
   * Writes an automatic snapshot, as {@link storeSnapshot} does, and records it if complete.
   * If the disk cannot take it, an incomplete snapshot without the stored files is written instead.
   * @param maxBytes the room that the database can spare, if the file is on its disk.
   */
  async save(path: string, signal?: AbortSignal, maxBytes = Infinity): Promise<SavedSnapshot> {
    const { clusterId } = this.#deps.roster.view;
    const store = (withoutFiles?: string): Promise<SavedSnapshot> => {
      const parts = limitSize(this.stream(signal, true, withoutFiles), maxBytes);
      return storeSnapshot(path, parts, { clusterId, signal });
    };
    const saved = await store().catch((thrown: unknown) => {
      if (!(thrown instanceof BzzzError && thrown.code === 'DISK_FAILED')) throw thrown;
      return store([errorText(thrown), thrown.hint].filter(Boolean).join('; '));
    });
    if (saved.isComplete) await this.confirm(saved.digest);
    this.#last = saved;
    return saved;
  }

  /**
   * Records that a snapshot is stored. Its digest is known only to a client that read all of it.
   * @throws NOT_FOUND unless this process recently created it, and it is complete.
   */
  async confirm(digest: string): Promise<void> {
    const made = this.#made.get(digest);
    if (made === undefined) {
      throw new BzzzError('NOT_FOUND', 'this daemon has no record of that snapshot', {
        why: 'the snapshot is incomplete, or the daemon has restarted since',
        hint: 'save a new snapshot',
      });
    }
    await this.#deps.party.redundancy.snapshotSaved(made);
  }

  /** Like {@link readRestorable}, but only checks the signature of the file that it saved last. */
  async restorable(path: string, signal: AbortSignal): Promise<Restorable> {
    const made = this.#last?.file === path ? this.#made.get(this.#last.digest) : undefined;
    if (made !== undefined && (await isSnapshotIntact(path, signal))) return made.restorable;
    return readRestorable(path, signal);
  }

  async *#archive(
    signal: AbortSignal | undefined,
    reusesReceipts: boolean,
    withoutFiles: string | undefined,
  ): AsyncGenerator<Uint8Array> {
    const { roster, party, records, signer, clock } = this.#deps;
    const createdAtMs = clock.wallMs();
    // This fixes the set of versions first, so that the roster knows all their authors.
    await using files = exportFiles(records, signal);
    // Without the lock, a rollback during the scan would mix two forks.
    const rosterRows = await roster.exclusive(() => this.#rows('roster'));
    // Verify the roster and the sets as a reader will, so that damage cannot replace a good file.
    const { view } = (await loadRoster(scratchStore(new Map(rosterRows)), {})).chain;
    const { clusterId, clusterName } = view;
    const writer = new ArchiveWriter({
      clusterId,
      clusterName,
      savedBy: signer.peerId,
      dataFormat: DATA_FORMAT,
      createdAtMs,
    });
    const pack = (entries: readonly Entry[]): Uint8Array =>
      Buffer.concat(entries.map((entry) => writer.add(entry)));
    const authorities = this.#deps.authorities.list();
    yield writer.start(authorities.length > 0);
    const addresses = await this.#rows('network');
    yield pack([...rowEntries('roster', rosterRows), ...rowEntries('network', addresses)]);

    const completeness = new Completeness(view);
    const coverage: string[] = [];
    const saved: SnapshotKey[] = [];
    const challenged = reusesReceipts ? party.redundancy.unconfirmedKeys() : undefined;
    const { keys, hostSeals } = await party.sealSets.collect(signal, challenged);
    const slice: Entry[] = [];
    let startedAt = clock.now();
    for await (const found of keys) {
      const key = this.#verified.verify(found, { clusterId });
      saved.push(key);
      completeness.addKey(key);
      if (found.coverage !== undefined) coverage.push(found.coverage);
      slice.push(...keyEntries(key));
      if (clock.now() - startedAt < SLICE_MS) continue;
      yield pack(slice.splice(0));
      // Most keys need no I/O, and must not delay signing.
      await setImmediate();
      startedAt = clock.now();
    }
    if (slice.length > 0) yield pack(slice);
    const checked = new Map(hostSeals.map((seal) => [seal.host, completeness.addHost(seal)]));
    const restorable = restorableWith(view, saved, checked);
    for (const hostSeal of hostSeals) yield pack(hostEntries(hostSeal));
    yield pack(accessEntries(await recentLists(this.#deps.accessLists)));
    for (const { state } of authorities) {
      for await (const entry of caEntries(this.#deps.store.sub(CA_TABLE), state))
        yield writer.add(entry);
    }

    let next: IteratorResult<FileEntry, FilesSummary> =
      withoutFiles === undefined
        ? await files.next()
        : { done: true, value: noFiles(withoutFiles) };
    for (; !next.done; next = await files.next()) yield* writer.addParts(next.value);
    const outcome = completeness.finish(next.value);
    const { bytes, digest } = writer.finish(outcome, signer);
    if (outcome.problems.length === 0)
      this.#made.set(digest, { createdAtMs, coverage, restorable });
    yield bytes;
  }

  async #rows(table: string): Promise<KeyValueRow[]> {
    const rows: KeyValueRow[] = [];
    for await (const [key, value] of this.#deps.store.sub(table).entries('')) {
      if (!isOwnRow(table, key)) rows.push([key, new Uint8Array(value)]);
    }
    return rows;
  }
}
