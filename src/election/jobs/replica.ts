/**
 * A voter's replica of the table of background jobs. A new leader recovers the table from these
 * replicas. The leader sends the table as a snapshot: chunks of jobs, plus a signed manifest that
 * lists the chunks' hashes. The replica is replaced atomically, and is on disk before the voter
 * acknowledges the snapshot.
 *
 * Store keys: `manifest` holds the signed manifest, and `c/<hash>` holds each chunk.
 * @module
 */

import type { PeerId, Term } from '../../base/brands.ts';
import { fromHex, toHex } from '../../base/bytes.ts';
import { BzzzError, toBzzzError } from '../../base/errors.ts';
import { CHECK_DISK } from '../../base/hints.ts';
import type { Direct, KeyValue, KeyValueOp } from '../../base/ports.ts';
import { SerialQueue } from '../../base/serial-queue.ts';
import { admitLeader } from './calls.ts';
import type { JobDeps } from './ports.ts';
import {
  isChunk,
  isNewer,
  missingChunks,
  openChunk,
  openManifest,
  openTable,
  type SignedManifest,
} from './snapshot.ts';
import type { JobTable } from './types.ts';
import { jobRpc } from './wire.ts';

export type ReplicaDeps = Pick<
  JobDeps,
  'clusterId' | 'voters' | 'leader' | 'fence' | 'store' | 'log'
>;

/** The chunks received so far of an incomplete snapshot. */
interface Staged {
  readonly root: string;
  readonly chunks: Map<string, Uint8Array>;
}

export class Replica {
  readonly #deps: ReplicaDeps;
  readonly #kv: KeyValue;
  readonly #serial = new SerialQueue();
  #manifest: SignedManifest | undefined;
  #chunks: Map<string, Uint8Array> = new Map();
  #table: JobTable | undefined;
  /** Keys of stored chunks that do not match their hash. */
  #corruptChunks: string[] = [];
  #staged: Staged | undefined;
  /** Set if the stored manifest is unusable. */
  #loadError: BzzzError | undefined;

  private constructor(deps: ReplicaDeps) {
    this.#deps = deps;
    this.#kv = deps.store.sub('snapshot');
  }

  /** Loads the replica. A corrupted one is logged, and the next snapshot replaces it. */
  static async open(deps: ReplicaDeps): Promise<Replica> {
    const replica = new Replica(deps);
    await replica.#load();
    return replica;
  }

  /** The latest complete table, if any. */
  get table(): JobTable | undefined {
    return this.#table;
  }

  /**
   * Registers the handlers for the leader's requests. Each handler rejects requests from earlier
   * terms.
   */
  serve(direct: Pick<Direct, 'handle'>): void {
    jobRpc.state.handle(direct, (from, { term }) =>
      this.#fenced(from, term, async () => {
        // Fail if the replica is damaged. Otherwise the leader would count this voter as one that
        // never stored a table, and could miss committed changes.
        if (this.#loadError !== undefined) throw this.#loadError;
        return { v: 1 as const, manifest: this.#manifestUpTo(term)?.bytes ?? null };
      }),
    );
    jobRpc.chunk.handle(direct, (from, { term, hashes }) =>
      this.#fenced(from, term, async () => {
        const chunks = hashes.flatMap((hash) => this.#chunks.get(toHex(hash)) ?? []);
        return { v: 1 as const, chunks };
      }),
    );
    jobRpc.store.handle(direct, (from, { term, manifest, chunks }) =>
      this.#fenced(from, term, async () => {
        const signed = openManifest(manifest, this.#deps.clusterId);
        if (signed.leader !== from || signed.manifest.term !== term) {
          throw new BzzzError(
            'BAD_MESSAGE',
            `the job table from ${from} is not signed by the leader of term ${term}`,
          );
        }
        return { v: 1 as const, missing: await this.#receive(signed, chunks) };
      }),
    );
  }

  /** Ignores a replica from after the leader's term. A roster rollback has undone that term. */
  #manifestUpTo(term: Term): SignedManifest | undefined {
    return (this.#manifest?.manifest.term ?? 0) > term ? undefined : this.#manifest;
  }

  /** Checks the leader and runs the handler atomically, so that no newer leader can intervene. */
  #fenced<T>(from: PeerId, term: Term, handler: () => Promise<T>): Promise<T> {
    return this.#serial.run(async () => {
      await admitLeader(this.#deps, from, term);
      return handler();
    });
  }

  /**
   * Collects the chunks and returns the hashes of those still missing. If none is missing, the new
   * table is on disk.
   * @throws STALE_TERM or BAD_MESSAGE, in which case the old replica is kept.
   */
  async #receive(signed: SignedManifest, bodies: readonly Uint8Array[]): Promise<Uint8Array[]> {
    const { manifest } = signed;
    if (
      !isNewer(manifest, this.#manifestUpTo(manifest.term)?.manifest) &&
      this.#table !== undefined
    )
      return [];
    const staged = this.#stageFor(manifest.root);
    const wanted = missingChunks(manifest, this.#chunks, staged.chunks);
    for (const bytes of bodies) {
      // A corrupted chunk matches no hash, so it stays missing and is requested again.
      const hash = wanted.find((candidate) => isChunk(candidate, bytes));
      if (hash === undefined) continue;
      openChunk(hash, bytes);
      staged.chunks.set(toHex(hash), bytes);
    }
    const missing = missingChunks(manifest, this.#chunks, staged.chunks);
    if (missing.length === 0) await this.#swap(signed, staged);
    return missing;
  }

  #stageFor(root: Uint8Array): Staged {
    const name = toHex(root);
    if (this.#staged?.root !== name) this.#staged = { root: name, chunks: new Map() };
    return this.#staged;
  }

  /** Verifies the complete snapshot, then replaces the replica in one atomic write. */
  async #swap(signed: SignedManifest, staged: Staged): Promise<void> {
    const { manifest, bytes } = signed;
    const chunks = new Map<string, Uint8Array>();
    for (const hash of manifest.chunks) {
      const name = toHex(hash);
      const chunk = staged.chunks.get(name) ?? this.#chunks.get(name);
      if (chunk !== undefined) chunks.set(name, chunk);
    }
    const table = openTable(manifest, chunks);
    const ops: KeyValueOp[] = [{ type: 'put', key: 'manifest', value: bytes }];
    for (const [name, value] of chunks) {
      if (!this.#chunks.has(name)) ops.push({ type: 'put', key: `c/${name}`, value });
    }
    for (const name of [...this.#chunks.keys(), ...this.#corruptChunks]) {
      if (!chunks.has(name)) ops.push({ type: 'del', key: `c/${name}` });
    }
    await this.#kv.batch(ops, { sync: true });
    this.#manifest = signed;
    this.#chunks = chunks;
    this.#table = table;
    this.#corruptChunks = [];
    this.#staged = undefined;
    this.#loadError = undefined;
  }

  async #load(): Promise<void> {
    const bytes = await this.#kv.get('manifest');
    if (bytes === undefined) return;
    try {
      this.#manifest = openManifest(bytes, this.#deps.clusterId);
      for await (const [key, chunk] of this.#kv.entries('c/')) {
        const name = key.slice(2);
        const hash = fromHex(name);
        if (hash !== undefined && isChunk(hash, chunk)) this.#chunks.set(name, chunk);
        else this.#corruptChunks.push(name);
      }
      this.#table = openTable(this.#manifest.manifest, this.#chunks);
    } catch (thrown) {
      const error = toBzzzError(thrown);
      // If the manifest is intact, a new leader can fetch the chunks from other voters.
      if (this.#manifest === undefined) this.#loadError = loadErrorOf(error);
      this.#deps.log.error(
        { err: error, hint: CHECK_DISK },
        'failed to load the stored job table; waiting for a new replica from the leader',
      );
    }
  }
}

const loadErrorOf = (error: BzzzError): BzzzError =>
  error.code === 'SCHEMA_TOO_NEW'
    ? error
    : new BzzzError('DISK_FAILED', 'the stored job table is corrupt', { cause: error });
