/**
 * Encryption at rest for the host's own private keys, `identity.key` and `http.key`. A file holds
 * either the plain key, or this:
 *
 * ```
 * file = "bzzz-encrypted-key\n", DAG-CBOR {v: 1, peerId, kdf, body}
 * body = AES-256-GCM of the plain file, with the kind of key and peerId as associated data
 * ```
 *
 * Each file has its own Argon2id parameters, so it opens without the database. They normally equal
 * those of the shares, so that a process derives the key only once.
 * @module
 */
import { readdir, rename } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { z } from 'zod';
import type { PeerId } from '../base/brands.ts';
import { equalBytes, utf8Bytes } from '../base/bytes.ts';
import { decode, encode, field } from '../base/codec.ts';
import { BzzzError, toBzzzError } from '../base/errors.ts';
import type { Random } from '../base/ports.ts';
import { findKek, kdfSchema, kekForWriting } from '../mpc/keys/kek.ts';
import type { KeySource } from '../mpc/keys/keyfile.ts';
import { decrypt, encrypt, wipe } from '../mpc/keys/sharefile.ts';
import { syncDir } from '../system/atomic-write.ts';
import {
  type DataDirPaths,
  exists,
  readPrivateFile,
  removePrivateFile,
  writePrivateFile,
} from './datadir.ts';

/** In the order of writing. `identity.key` decides whether a host encrypts its keys, so it is last. */
const HOST_KEYS = ['httpKey', 'identityKey'] as const;
type HostKey = (typeof HOST_KEYS)[number];

export const HOST_KEY_BYTES = 65_536;
const MAGIC = utf8Bytes('bzzz-encrypted-key\n');
const VERSION = 1;

const REMEDIES: Readonly<Record<HostKey, string>> = {
  identityKey: 'restore this host from a backup or snapshot',
  httpKey: 'move the file aside and create new API tokens',
};

const encryptedSchema = z.strictObject({
  v: z.literal(VERSION),
  peerId: field.peerId,
  kdf: kdfSchema,
  body: field.bytesUpTo(HOST_KEY_BYTES),
});
type Encrypted = z.infer<typeof encryptedSchema>;

/** How to write a key. It is encrypted only if `source` is a passphrase. */
export interface Encryption {
  readonly source: KeySource;
  readonly random: Random;
  readonly peerId: PeerId;
}

const associatedData = (name: HostKey, peerId: PeerId): Uint8Array =>
  encode(['bzzz/host-key', VERSION, name, peerId]);

const stagedPath = (path: string): string => `${path}.new`;

async function readStored(
  path: string,
  name: HostKey,
): Promise<Uint8Array | Encrypted | undefined> {
  const bytes = await readPrivateFile(path, HOST_KEY_BYTES);
  if (bytes === undefined || !equalBytes(bytes.subarray(0, MAGIC.length), MAGIC)) return bytes;
  try {
    return decode('encrypted key', encryptedSchema, bytes.subarray(MAGIC.length), HOST_KEY_BYTES);
  } catch (cause) {
    throw new BzzzError('DISK_FAILED', `${path} is not a valid encrypted key`, {
      why: 'the file is damaged, or was written by a newer version of bzzz',
      hint: REMEDIES[name],
      cause,
    });
  }
}

/** @returns undefined if the file is missing, or if none of the sources decrypts it. */
async function tryRead(
  path: string,
  name: HostKey,
  sources: readonly KeySource[],
): Promise<Uint8Array | undefined> {
  const stored = await readStored(path, name);
  if (stored === undefined || stored instanceof Uint8Array) return stored;
  let plain: Uint8Array | undefined;
  for (const source of sources.filter(({ kind }) => kind === 'passphrase')) {
    await findKek(source, stored.kdf, (key) => {
      plain = decrypt(key, stored.body, associatedData(name, stored.peerId));
      return plain !== undefined;
    });
    if (plain !== undefined) break;
  }
  return plain;
}

async function locked(path: string, name: HostKey, source?: KeySource): Promise<BzzzError> {
  const hint = (await exists(stagedPath(path)))
    ? '`bzzz key passphrase` was interrupted; run the same command again'
    : `set BZZZ_KEY_PASSPHRASE_FILE to this host's passphrase file; if the passphrase is lost, ${REMEDIES[name]}`;
  return source?.kind === 'passphrase'
    ? new BzzzError(
        'WRONG_PASSPHRASE',
        `cannot decrypt ${path} with the passphrase in ${source.path}`,
        {
          why: 'the passphrase is wrong, or the file was modified',
          hint,
        },
      )
    : new BzzzError(
        'KEYSTORE_LOCKED',
        `${path} is encrypted with a passphrase, but no passphrase is configured`,
        { hint },
      );
}

/**
 * @returns the plain key, which the caller wipes, or undefined if the file does not exist.
 * @throws WRONG_PASSPHRASE, KEYSTORE_LOCKED, LOOSE_PERMISSIONS, DISK_FAILED.
 */
export async function readHostKey(
  paths: DataDirPaths,
  name: HostKey,
  source?: KeySource,
): Promise<Uint8Array | undefined> {
  if (!(await exists(paths[name]))) return undefined;
  const plain = await tryRead(paths[name], name, source ? [source] : []);
  if (plain === undefined) throw await locked(paths[name], name, source);
  return plain;
}

/** Returns the peer ID in an encrypted file's header, or undefined if the file is plain or missing. */
export async function encryptedFor(
  paths: DataDirPaths,
  name: HostKey,
): Promise<PeerId | undefined> {
  const stored = await readStored(paths[name], name);
  if (!(stored instanceof Uint8Array)) return stored?.peerId;
  wipe(stored);
  return undefined;
}

const isPlain = async (paths: DataDirPaths, name: HostKey): Promise<boolean> =>
  (await exists(paths[name])) && (await encryptedFor(paths, name)) === undefined;

/** Returns the names of the key files that are not encrypted. */
export async function plainHostKeys(paths: DataDirPaths): Promise<string[]> {
  const names: string[] = [];
  for (const name of HOST_KEYS) if (await isPlain(paths, name)) names.push(basename(paths[name]));
  return names;
}

/** Returns the contents of the file that stores `plain`. */
export async function encodeHostKey(
  name: HostKey,
  plain: Uint8Array,
  encryption?: Encryption,
): Promise<Uint8Array> {
  if (encryption?.source.kind !== 'passphrase') return plain;
  const { source, random, peerId } = encryption;
  const { kek, kdf } = await kekForWriting(source, random);
  const body = encrypt(kek, plain, associatedData(name, peerId), random);
  return Buffer.concat([MAGIC, encode({ v: VERSION, peerId, kdf, body })]);
}

/** Encrypts a plain `http.key` that predates the identity, such as that of a waiting daemon. */
export async function encryptExistingTlsKey(
  paths: DataDirPaths,
  encryption: Encryption,
): Promise<void> {
  const stored = await readStored(paths.httpKey, 'httpKey');
  if (!(stored instanceof Uint8Array)) return;
  const file = await encodeHostKey('httpKey', stored, encryption).finally(() => wipe(stored));
  await writePrivateFile(paths.httpKey, file, 'replace');
}

/**
 * The first phase of a passphrase change: writes both keys under temporary names.
 * @param from the sources of the old and the new passphrase. After an interrupted change, either
 * may be the one that opens a file.
 * @param to undefined to write plain keys.
 * @throws the errors of {@link readHostKey}.
 */
export async function stageHostKeys(
  paths: DataDirPaths,
  from: readonly KeySource[],
  to: Encryption | undefined,
): Promise<void> {
  for (const name of HOST_KEYS) {
    const [path, staged] = [paths[name], stagedPath(paths[name])];
    if (!(await exists(path)) || (to === undefined && (await isPlain(paths, name)))) {
      await removePrivateFile(staged);
      continue;
    }
    const current = await tryRead(path, name, from);
    const plain = current ?? (await tryRead(staged, name, from));
    if (plain === undefined) throw await locked(path, name, from[0]);
    try {
      // The staged file of an interrupted change is the only readable copy. Do not overwrite it.
      if (current === undefined) await commit(paths, name);
      await writePrivateFile(staged, await encodeHostKey(name, plain, to), 'replace');
    } finally {
      wipe(plain);
    }
  }
}

/** The second phase: replaces the keys, and deletes copies that interrupted writes left behind. */
export async function commitHostKeys(paths: DataDirPaths): Promise<void> {
  const files = (await readdir(paths.dir)).map((file) => join(paths.dir, file));
  for (const name of HOST_KEYS) {
    for (const file of files) {
      if (file.startsWith(`${paths[name]}.`) && /\.\d+-\d+\.tmp$/.test(file))
        await removePrivateFile(file);
    }
    if (files.includes(stagedPath(paths[name]))) await commit(paths, name);
  }
}

async function commit(paths: DataDirPaths, name: HostKey): Promise<void> {
  try {
    await rename(stagedPath(paths[name]), paths[name]);
    await syncDir(paths.dir);
  } catch (thrown) {
    throw toBzzzError(thrown, 'DISK_FAILED');
  }
}
