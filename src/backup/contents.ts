/**
 * The types and schemas of a backup's contents: the node's identity, rows from its store and its
 * key shares. Both file format versions use them. A backup has no signing nonces and no
 * election votes. Nonces exist only in memory. Backed-up votes would mislead a restored node,
 * which may have voted again after the backup.
 * @module
 */
import { z } from 'zod';
import type { ClusterId } from '../base/brands.ts';
import { decode, field } from '../base/codec.ts';
import { BzzzError } from '../base/errors.ts';
import { LIMITS } from '../base/limits.ts';
import { CA_LIMITS } from '../ca/types.ts';
import { Secret } from '../threshold/secret.ts';

const bytes = (max: number): z.ZodType<Uint8Array> => field.bytesUpTo(max);

/**
 * The error for contents that decrypt but do not parse.
 */
export const unsupportedVersion = (cause?: unknown): BzzzError =>
  new BzzzError('BAD_MESSAGE', 'unsupported backup format', {
    cause,
    why: 'the file decrypts, but its contents are not those of a bzzz backup',
    hint: 'use another backup, or a snapshot',
  });

/**
 * Decodes part of a decrypted backup.
 * @throws BAD_MESSAGE.
 */
export function decodePart<T>(schema: z.ZodType<T>, part: Uint8Array, maxBytes: number): T {
  try {
    return decode('backup', schema, part, maxBytes);
  } catch (thrown) {
    throw unsupportedVersion(thrown);
  }
}

/** The fields of {@link BackupHead}, shared by the schemas of both format versions. */
export const headFields = {
  /** The wall-clock time of the backup, for display. */
  createdAtMs: field.uint,
  self: field.peerId,
  clusterId: field.hash<ClusterId>(),
  clusterName: field.text(LIMITS.nameBytes),
  /** The node's boot counter at the time of the backup. */
  boot: field.uint,
  /** The private identity key, in libp2p's protobuf encoding. */
  identity: bytes(128),
  genesis: bytes(LIMITS.genesisBytes),
} as const;

export const headSchema = z.strictObject(headFields);

/** The backup's header, which identifies the node. `identity` is secret. */
export type BackupHead = Readonly<z.infer<typeof headSchema>>;

/** The largest row is a CA's revocation list. */
export const ROW_BYTES = CA_LIMITS.listBytes;

/** A key and value from the embedded store. */
export const rowSchema = z.tuple([z.string().max(1_024), bytes(ROW_BYTES)]);

export const tableName = z.string().max(64);

export const shareSchema = z.strictObject({
  state: z.enum(['active', 'pending']),
  /**
   * The key id in hex. A share from an unfinished key generation or reshare has the session id
   * instead.
   */
  id: z.string().regex(/^[0-9a-f]{64}$/),
  epoch: field.uint,
  index: z.int().min(1).max(LIMITS.parties),
  signingShare: bytes(64).transform((plain) => new Secret(plain)),
  attached: bytes(LIMITS.recordBytes),
});

/** A share and the metadata that the key store keeps with it. */
export type BackupShare = Readonly<z.infer<typeof shareSchema>>;

/** One item of a backup. Items are streamed, because they may not all fit in memory. */
export type BackupItem =
  | { readonly table: string; readonly row: Readonly<z.infer<typeof rowSchema>> }
  | { readonly share: BackupShare };

/** A decrypted backup file. */
export interface DecryptedBackup {
  readonly head: BackupHead;
  /** The number of shares among the items. */
  readonly shares: number;
  /** Each call iterates from the start. An item is valid only until the next one is requested. */
  items(): AsyncIterable<BackupItem>;
  /** Wipes the secrets from memory. */
  close(): void;
}

/** Wipes the secrets in an item. */
export const wipeItem = (item: BackupItem): void => {
  if ('share' in item) item.share.signingShare.wipe();
};

/** The summary of a backup that the CLI prints. */
export interface BackupSummary {
  readonly peerId: string;
  readonly cluster: string;
  readonly createdAt: string;
  readonly shares: number;
}

export const summaryOf = (head: BackupHead, shares: number): BackupSummary => ({
  peerId: head.self,
  cluster: head.clusterName,
  createdAt: new Date(head.createdAtMs).toISOString(),
  shares,
});
