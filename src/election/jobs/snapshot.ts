/**
 * Encodes the job table as a snapshot for replication and storage: content-addressed chunks of
 * jobs, plus a manifest of their hashes that the leader signs. A receiver verifies the manifest,
 * the chunks and the jobs before using any of them.
 *
 * Jobs are placed in a binary trie by the hash of their id. A subtree becomes one chunk if it fits,
 * and is split otherwise. Changing one job therefore changes one chunk, and only that chunk is
 * sent. The manifest lists the chunks in trie order, along with their Merkle root.
 * @module
 */
import { z } from 'zod';
import type { ClusterId, PeerId, Term } from '../../base/brands.ts';
import { equalBytes, sha256, toHex, utf8Bytes } from '../../base/bytes.ts';
import { decode, encode, field, wireObject } from '../../base/codec.ts';
import { openEnvelope } from '../../base/envelope.ts';
import { BzzzError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import type { Signer } from '../../base/ports.ts';
import { leafHash, merkleRoot } from './merkle.ts';
import { type Job, type JobTable, jobSchema } from './types.ts';

/**
 * Increase this if the meaning of a field changes. A new field needs no increase, because readers
 * ignore unknown fields.
 */
const SNAPSHOT_SCHEMA = 1;

/** Snapshots are ordered by term, then by `stateVersion`. */
export interface StateVersion {
  readonly term: Term;
  readonly stateVersion: number;
}

/** Negative when `a` is older than `b`. */
export const compareVersions = (a: StateVersion, b: StateVersion): number =>
  a.term - b.term || a.stateVersion - b.stateVersion;

export interface Manifest extends StateVersion {
  readonly schemaVersion: number;
  /** Merkle root over `chunks`, 32 bytes. */
  readonly root: Uint8Array;
  /** Leaf hash of each chunk, 32 bytes. */
  readonly chunks: readonly Uint8Array[];
}

/** A manifest with its signer. */
export interface SignedManifest {
  readonly manifest: Manifest;
  readonly leader: PeerId;
  readonly bytes: Uint8Array;
}

/** Chunks, keyed by their hash in hex. */
export type Chunks = ReadonlyMap<string, Uint8Array>;

export interface Snapshot {
  readonly signed: SignedManifest;
  readonly chunks: Chunks;
}

export const MANIFEST_BYTES = LIMITS.snapshotChunks * 36 + 1_024;

const domain = (clusterId: ClusterId): string => `bzzz/${clusterId}/snapshot/1`;

/** The version is checked first, because a newer schema may have different fields. */
const versionSchema = z.looseObject({ schemaVersion: field.uint });
const manifestSchema: z.ZodType<Manifest> = wireObject({
  schemaVersion: z.literal(SNAPSHOT_SCHEMA),
  stateVersion: field.uint,
  term: field.term,
  root: field.bytes(32),
  chunks: z.array(field.bytes(32)).max(LIMITS.snapshotChunks).readonly(),
});
const chunkSchema = z.array(jobSchema);

/** Encodes a table as chunks, and signs its manifest. */
export function signSnapshot(
  table: JobTable,
  term: Term,
  signer: Signer,
  clusterId: ClusterId,
): Snapshot {
  const chunks = chunksOf(table);
  const hashes = chunks.map(({ hash }) => hash);
  const manifest: Manifest = {
    schemaVersion: SNAPSHOT_SCHEMA,
    stateVersion: table.version,
    term,
    root: merkleRoot(hashes),
    chunks: hashes,
  };
  const bytes = signer.seal(domain(clusterId), encode(manifest));
  return {
    signed: { manifest, leader: signer.peerId, bytes },
    chunks: new Map(chunks.map(({ bytes, hash }) => [toHex(hash), bytes])),
  };
}

/**
 * Verifies a manifest's signature, schema and root. The caller must check that the signer is the
 * leader.
 * @throws BAD_MESSAGE or SCHEMA_TOO_NEW.
 */
export function openManifest(bytes: Uint8Array, clusterId: ClusterId): SignedManifest {
  const { signer, payload } = openEnvelope(domain(clusterId), bytes);
  const { schemaVersion } = decode('job table', versionSchema, payload, MANIFEST_BYTES);
  if (schemaVersion > SNAPSHOT_SCHEMA) {
    throw new BzzzError('SCHEMA_TOO_NEW', 'the job table was written by a newer version of bzzz', {
      why: `this version supports schema version ${SNAPSHOT_SCHEMA}`,
      hint: 'upgrade bzzz on this host',
    });
  }
  const manifest = decode('job table', manifestSchema, payload, MANIFEST_BYTES);
  if (!equalBytes(merkleRoot(manifest.chunks), manifest.root)) {
    throw new BzzzError('BAD_MESSAGE', 'the job table does not match its Merkle root');
  }
  return { manifest, leader: signer, bytes: new Uint8Array(bytes) };
}

/**
 * Returns true if the offered snapshot is newer than the stored one, and false if it is the same.
 * @throws STALE_TERM if it is older; BAD_MESSAGE if it has the same version but different content.
 */
export function isNewer(offered: Manifest, held: Manifest | undefined): boolean {
  if (held === undefined) return true;
  const order = compareVersions(offered, held);
  if (order > 0) return true;
  const versions = { offered: versionOf(offered), held: versionOf(held) };
  if (order < 0) {
    throw new BzzzError('STALE_TERM', 'the received job table is older than the stored job table', {
      details: versions,
    });
  }
  if (!equalBytes(offered.root, held.root)) {
    throw new BzzzError('BAD_MESSAGE', 'two different job tables have the same version', {
      details: versions,
    });
  }
  return false;
}

const versionOf = ({ term, stateVersion }: StateVersion): StateVersion => ({ term, stateVersion });

/** Whether `bytes` are the chunk with this hash. */
export const isChunk = (hash: Uint8Array, bytes: Uint8Array): boolean =>
  bytes.length <= LIMITS.snapshotChunkBytes && equalBytes(leafHash(bytes), hash);

/** Returns the distinct hashes of the manifest's chunks that are in none of the `held` maps. */
export function missingChunks(manifest: Manifest, ...held: readonly Chunks[]): Uint8Array[] {
  const missing = new Map<string, Uint8Array>();
  for (const hash of manifest.chunks) {
    const name = toHex(hash);
    if (!held.some((chunks) => chunks.has(name))) missing.set(name, hash);
  }
  return [...missing.values()];
}

/**
 * Decodes the table that a manifest describes.
 * @throws BAD_MESSAGE if a chunk is missing, or a chunk or job is invalid.
 */
export function openTable(manifest: Manifest, chunks: Chunks): JobTable {
  const jobs = new Map<string, Job>();
  for (const hash of manifest.chunks) {
    const bytes = chunks.get(toHex(hash));
    if (bytes === undefined) {
      throw new BzzzError('BAD_MESSAGE', `job table chunk ${shortHash(hash)} is missing`);
    }
    for (const job of openChunk(hash, bytes).jobs) jobs.set(job.id, job);
  }
  if (jobs.size > LIMITS.jobs) {
    throw new BzzzError(
      'BAD_MESSAGE',
      `the job table is too large (${jobs.size} jobs, limit ${LIMITS.jobs})`,
    );
  }
  return { version: manifest.stateVersion, jobs };
}

// -- chunks

/** Returns the short name of a chunk for error messages. */
const shortHash = (hash: Uint8Array): string => toHex(hash).slice(0, 8);

interface Chunk {
  readonly jobs: readonly Job[];
  readonly bytes: Uint8Array;
  /** Leaf hash. */
  readonly hash: Uint8Array;
}

/*
 * A table of 4,096 jobs has about 100 chunks, and a change affects only one chunk. These caches
 * avoid re-encoding and re-verifying the other chunks. The caches rely on jobs and chunks being
 * immutable.
 */
const chunkByBytes = new WeakMap<Uint8Array, Chunk>();
const chunkByFirstJob = new WeakMap<Job, Chunk>();

/**
 * Verifies and decodes a chunk. The result is cached per buffer.
 * @throws BAD_MESSAGE if the chunk does not match the hash or contains an invalid job.
 */
export function openChunk(hash: Uint8Array, bytes: Uint8Array): { readonly jobs: readonly Job[] } {
  const known = chunkByBytes.get(bytes);
  if (known !== undefined && equalBytes(known.hash, hash)) return known;
  if (!isChunk(hash, bytes)) {
    throw new BzzzError('BAD_MESSAGE', `job table chunk ${shortHash(hash)} is corrupt`);
  }
  const jobs = decode('job table', chunkSchema, bytes, LIMITS.snapshotChunkBytes);
  const chunk = { jobs, bytes, hash };
  chunkByBytes.set(bytes, chunk);
  remember(chunk);
  return chunk;
}

function remember(chunk: Chunk): void {
  const [first] = chunk.jobs;
  if (first !== undefined) chunkByFirstJob.set(first, chunk);
}

function encodeChunk(jobs: readonly Job[]): Chunk {
  const [first] = jobs;
  const known = first === undefined ? undefined : chunkByFirstJob.get(first);
  if (known?.jobs.length === jobs.length && known.jobs.every((job, i) => job === jobs[i])) {
    return known;
  }
  const bytes = encode(jobs);
  const chunk = { jobs, bytes, hash: leafHash(bytes) };
  remember(chunk);
  return chunk;
}

/** A job and its path in the trie. */
interface TrieLeaf {
  readonly job: Job;
  readonly path: Uint8Array;
  /** Upper bound on the job's encoded size, in bytes. */
  readonly size: number;
}

const leafCache = new WeakMap<Job, TrieLeaf>();

/**
 * Upper bounds on the encoded size of a job without its strings, and of one entry in its list of
 * past assignees.
 */
const JOB_BYTES = 400;
const PAST_OWNER_BYTES = 80;
/** Largest header of a CBOR array (RFC 8949, section 3). */
const ARRAY_BYTES = 5;

function leafOf(job: Job): TrieLeaf {
  const known = leafCache.get(job);
  if (known !== undefined) return known;
  const texts = job.id.length + utf8Bytes(job.subject).length + utf8Bytes(job.result ?? '').length;
  const size = JOB_BYTES + texts + job.past.length * PAST_OWNER_BYTES;
  const leaf = { job, path: sha256(utf8Bytes(job.id)), size };
  leafCache.set(job, leaf);
  return leaf;
}

function chunksOf(table: JobTable): readonly Chunk[] {
  const chunks: Chunk[] = [];
  const split = (part: readonly TrieLeaf[], bit: number): void => {
    if (part.length === 0) return;
    const size = part.reduce((sum, item) => sum + item.size, ARRAY_BYTES);
    if (size <= LIMITS.snapshotChunkBytes) {
      // Sort by path, so that equal tables produce identical chunks on all nodes.
      const ordered = [...part].sort((a, b) => Buffer.compare(a.path, b.path));
      chunks.push(encodeChunk(ordered.map(({ job }) => job)));
      return;
    }
    split(
      part.filter((item) => !bitAt(item.path, bit)),
      bit + 1,
    );
    split(
      part.filter((item) => bitAt(item.path, bit)),
      bit + 1,
    );
  };
  split([...table.jobs.values()].map(leafOf), 0);
  return chunks;
}

const bitAt = (path: Uint8Array, bit: number): boolean =>
  (((path[bit >> 3] ?? 0) >> (7 - (bit & 7))) & 1) === 1;
