/**
 * Reads and verifies a snapshot without a daemon. Stored files and CAs are checked as they stream
 * past. The other entries are buffered, and parsed only after the signature has been verified.
 * @module
 */

import { setImmediate } from 'node:timers/promises';
import { decodeSignedList, type SignedList } from '../../access/list.ts';
import type { KeyId, PeerId } from '../../base/brands.ts';
import { equalBytes } from '../../base/bytes.ts';
import { decode } from '../../base/codec.ts';
import { BzzzError, errorText, systemCode } from '../../base/errors.ts';
import { OWN_KEY_ONLY } from '../../base/hints.ts';
import type { KeyValueRow } from '../../base/ports.ts';
import { systemAdvice } from '../../base/system-reason.ts';
import { readState } from '../../mpc/keys/key-rows.ts';
import { hostSealCodec, sealSetCodec, verifySealSet } from '../../mpc/redundancy/seal-set.ts';
import type { Chain } from '../../roster/chain.ts';
import type { Genesis } from '../../roster/genesis.ts';
import { loadRoster } from '../../roster/store.ts';
import { SAVED_LISTS } from '../access-lists.ts';
import { rowSchema } from '../contents.ts';
import { fileSource } from '../file-io.ts';
import { migratedRows, scratchStore } from '../scratch-store.ts';
import { caPart } from './authorities.ts';
import {
  type CheckedHostSeal,
  Completeness,
  hostName,
  type SnapshotKey,
  sealEntries,
} from './contents.ts';
import { type FileEntry, isBlockName } from './files.ts';
import { FilesChecker } from './files-check.ts';
import {
  ArchiveReader,
  damagedSnapshot,
  type Entry,
  type Head,
  isCaEntry,
  isStoredFile,
  type Manifest,
} from './format.ts';
import { NOTHING_RESTORABLE, type Restorable, restorableWith } from './restorable.ts';

export interface SnapshotContents {
  readonly file: string;
  /** Its problems and warnings are the reader's own findings. */
  readonly manifest: Manifest;
  readonly genesis: Genesis;
  readonly chain: Chain;
  /** The roster and the members' addresses, as rows of the store. */
  readonly rows: {
    readonly roster: readonly KeyValueRow[];
    readonly network: readonly KeyValueRow[];
  };
  readonly keys: ReadonlyMap<KeyId, SnapshotKey>;
  readonly hostSeals: ReadonlyMap<PeerId, CheckedHostSeal>;
  /** The saving host's last access lists, oldest first. Only a host seal can vouch for them. */
  readonly accessLists: readonly SignedList[];
  /** The readers of each stored file whose latest version is encrypted. */
  readonly fileReaders: readonly (readonly PeerId[])[];
  nameOf(peer: PeerId): string;
}

export interface Snapshot extends SnapshotContents {
  /**
   * Reads the stored files again. If the file has changed, it throws before it ends. The caller must
   * then discard all entries, because the CIDs of the blocks come from the first pass.
   * @param onCaEntry receives the CAs' entries in the same pass. Only their syntax has been checked.
   */
  files(onCaEntry?: (entry: Entry) => Promise<void>): AsyncGenerator<FileEntry>;
}

interface ReadOptions {
  readonly signal?: AbortSignal;
  /** Receives the number of bytes read so far. */
  readonly onProgress?: (bytes: number) => void;
}

/**
 * Verifies a whole snapshot file. An incomplete snapshot opens, and has `manifest.problems`.
 * @throws NOT_FOUND, DISK_FAILED, BAD_MESSAGE, SCHEMA_TOO_NEW.
 */
export async function openSnapshot(
  path: string,
  options: ReadOptions = {},
  source = fileSource(path),
): Promise<Snapshot> {
  const { blockCids, ...contents } = await readSnapshot(path, source(), options);
  return {
    ...contents,
    async *files(onCaEntry) {
      await using reader = new ArchiveReader(
        watched(path, source(), { ...options, onProgress() {} }),
        path,
      );
      const cids = blockCids.values();
      for await (const entry of reader.entries()) {
        if (isStoredFile(entry))
          yield isBlockName(entry.name) ? { ...entry, cid: cids.next().value } : entry;
        else if (isCaEntry(entry)) await onCaEntry?.(entry);
      }
      if ((await reader.manifest()).digest === contents.manifest.digest) return;
      throw new BzzzError('CONFLICT', `snapshot ${path} was replaced while it was being read`, {
        hint: 'run the command again',
      });
    },
  };
}

/** Like {@link openSnapshot}, for a stream that can be read only once. */
export async function readSnapshot(
  file: string,
  parts: AsyncIterable<Uint8Array>,
  options: ReadOptions = {},
): Promise<SnapshotContents & { readonly blockCids: readonly string[] }> {
  const verifying = async <T>(check: () => T | Promise<T>): Promise<T> => {
    try {
      return await check();
    } catch (thrown) {
      options.signal?.throwIfAborted();
      const isDamage = thrown instanceof BzzzError && thrown.code !== 'DISK_FAILED';
      throw isDamage ? damagedSnapshot(file, errorText(thrown)) : thrown;
    }
  };
  await using reader = new ArchiveReader(watched(file, parts, options), file);
  using files = new FilesChecker(await reader.head());
  const entries = new BufferedEntries();
  for await (const entry of reader.entries(true)) {
    if (isCaEntry(entry)) await verifying(() => caPart.decode(entry.bytes));
    else await verifying(() => (isStoredFile(entry) ? files : entries).add(entry));
  }
  const manifest = await reader.manifest();
  await verifying(() => files.finish(manifest.files));
  const { completeness, ...contents } = await verifying(() => parse(manifest, entries, options));
  return {
    ...contents,
    file,
    blockCids: files.blockCids,
    fileReaders: files.readers,
    manifest: { ...manifest, ...completeness.finish(manifest.files) },
  };
}

/**
 * Reads only the roster, keys and host seals, which precede the stored files. The archive's
 * signature is not checked, so the result is only fit to decide whether a file is worth keeping.
 * @throws file system errors.
 */
export async function readRestorable(path: string, signal?: AbortSignal): Promise<Restorable> {
  await using reader = new ArchiveReader(fileSource(path)(), path);
  try {
    const entries = new BufferedEntries();
    for await (const entry of reader.entries()) {
      if (isStoredFile(entry) || isCaEntry(entry)) break;
      entries.add(entry);
    }
    const head = await reader.head();
    const { keys, hostSeals, chain } = await parse(head, entries, signal ? { signal } : {});
    const restorable = restorableWith(chain.view, keys.values(), hostSeals);
    return restorable;
  } catch (thrown) {
    signal?.throwIfAborted();
    if (thrown instanceof BzzzError) return NOTHING_RESTORABLE;
    throw thrown;
  }
}

async function* watched(
  file: string,
  parts: AsyncIterable<Uint8Array>,
  { signal, onProgress }: ReadOptions,
): AsyncGenerator<Uint8Array> {
  let bytes = 0;
  try {
    for await (const part of parts) {
      if (signal?.aborted) break;
      bytes += part.length;
      onProgress?.(bytes);
      yield part;
    }
  } catch (cause) {
    const code = systemCode(cause) === 'ENOENT' ? 'NOT_FOUND' : 'DISK_FAILED';
    throw new BzzzError(code, `cannot read snapshot ${file}`, {
      cause,
      hint: systemAdvice(cause) ?? 'check the path',
    });
  }
  signal?.throwIfAborted();
}

function ensure(condition: boolean, otherwise: string): asserts condition {
  if (!condition) throw new BzzzError('BAD_MESSAGE', otherwise);
}

/** Entries by name. Each is taken once, so those that remain are unexpected. */
class BufferedEntries {
  readonly #entries = new Map<string, Uint8Array>();

  add({ name, bytes }: Entry): void {
    ensure(!this.#entries.has(name), `duplicate entry ${name}`);
    // Copy the bytes, because the reader may reuse its buffer.
    this.#entries.set(name, new Uint8Array(bytes));
  }

  names(pattern: RegExp): string[] {
    return [...this.#entries.keys()].filter((name) => pattern.test(name));
  }

  take(name: string): Uint8Array {
    const bytes = this.#entries.get(name);
    ensure(bytes !== undefined, `missing entry ${name}`);
    this.#entries.delete(name);
    return bytes;
  }

  takeNumbered(prefix: string): Uint8Array[] {
    const found: Uint8Array[] = [];
    const next = (): string => `${prefix}${found.length}.cbor`;
    while (this.#entries.has(next())) found.push(this.take(next()));
    return found;
  }

  takeCopy({ name, bytes }: Entry): void {
    ensure(equalBytes(this.take(name), bytes), `${name} differs from the original seal`);
  }
}

async function parse(
  head: Head,
  entries: BufferedEntries,
  { signal }: ReadOptions,
): Promise<
  Omit<SnapshotContents, 'file' | 'manifest' | 'fileReaders'> & { completeness: Completeness }
> {
  const rowsOf = (table: string): KeyValueRow[] =>
    entries.takeNumbered(`${table}/`).map((row) => decode(table, rowSchema, row, row.length));
  const saved = { roster: rowsOf('roster'), network: rowsOf('network') };
  const rows = await migratedRows(saved, head.dataFormat);
  const { chain } = await loadRoster(scratchStore(new Map(rows.roster)), {});
  const { genesis, view } = chain;
  const { clusterId, clusterName, savedBy } = head;
  const isSameCluster = genesis.clusterId === clusterId && genesis.name === clusterName;
  ensure(isSameCluster, 'its roster belongs to another cluster');
  ensure(
    view.members.has(savedBy) || view.formerMembers.has(savedBy),
    'its signer is not in its roster',
  );

  const completeness = new Completeness(view);
  const keys = new Map<KeyId, SnapshotKey>();
  for (const name of entries.names(/^keys\/\w+\/state\.cbor$/)) {
    await setImmediate(undefined, { signal });
    const key = takeKey(entries, name, head);
    keys.set(key.entry.key.keyId, key);
    completeness.addKey(key);
  }
  const hostSeals = new Map<PeerId, CheckedHostSeal>();
  for (const name of entries.names(/^hosts\/\w+\.cbor$/)) {
    const hostSeal = hostSealCodec.decode(entries.take(name));
    entries.takeCopy({ name: `hosts/${hostSeal.host}.age`, bytes: hostSeal.seal });
    hostSeals.set(hostSeal.host, completeness.addHost(hostSeal));
  }
  const lists = entries.takeNumbered('access/');
  ensure(lists.length <= SAVED_LISTS, `it has more than ${SAVED_LISTS} access lists`);
  const [unexpected] = entries.names(/^/);
  ensure(unexpected === undefined, `unexpected entry ${unexpected}`);
  return {
    completeness,
    genesis,
    chain,
    rows,
    keys,
    hostSeals,
    accessLists: lists.map((bytes) => decodeSignedList(bytes, clusterId)),
    nameOf: (peer) => hostName(view, peer),
  };
}

function takeKey(entries: BufferedEntries, name: string, { clusterId }: Head): SnapshotKey {
  const deps = { clusterId };
  const entry = readState(entries.take(name), deps);
  const folder = `keys/${entry.key.keyId}/`;
  ensure(name.startsWith(folder), `${name} belongs to another key`);
  const sets = entries.takeNumbered(`${folder}set-`).map((bytes, i) => {
    const set = verifySealSet(sealSetCodec.decode(bytes), deps);
    ensure(set.entry.key.keyId === entry.key.keyId, `${folder} has a seal set of another key`);
    for (const copy of sealEntries(`${folder}set-${i}`, set)) entries.takeCopy(copy);
    return set;
  });
  return { entry, sets };
}

/** Returns each host's recipients. It has several if a seal predates its current recovery key. */
export function recipientsOf({ hostSeals, keys }: SnapshotContents): Map<PeerId, Set<string>> {
  const found = new Map(
    [...hostSeals].map(([host, { recipient }]) => [host, new Set([recipient])]),
  );
  const taken = new Set([...hostSeals.values()].map(({ recipient }) => recipient));
  for (const { sets } of keys.values()) {
    for (const { holder, recipient } of sets.flatMap(({ seals }) => seals)) {
      // A faulty holder can name another host's recipient in a set that it supplied.
      if (taken.has(recipient)) continue;
      found.set(holder, (found.get(holder) ?? new Set()).add(recipient));
    }
  }
  return found;
}

/** @throws NOT_DECRYPTABLE if nothing in the snapshot is sealed to the recipient. */
export function hostOfRecoveryKey(
  snapshot: SnapshotContents,
  recipient: string,
  keyFile: string,
): PeerId {
  for (const [host, recipients] of recipientsOf(snapshot)) {
    if (recipients.has(recipient)) return host;
  }
  throw wrongRecoveryKey(keyFile, recipient, snapshot.file);
}

export const wrongRecoveryKey = (keyFile: string, recipient: string, file: string): BzzzError =>
  new BzzzError(
    'NOT_DECRYPTABLE',
    `recovery key ${keyFile === '-' ? 'on standard input' : keyFile} does not open ${file}`,
    {
      why: `no seal is encrypted to ${recipient}; the key or the file may be from another cluster`,
      hint: `run \`bzzz snapshot verify FILE\` to see a snapshot's cluster and the recovery keys that it needs, but ${OWN_KEY_ONLY}`,
    },
  );
