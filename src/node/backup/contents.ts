/**
 * The contents of a backup: the node's identity, rows of its store, and its key shares, with the
 * schemas for both forms of the file. There is no place for nonces, which exist in memory only, nor
 * for votes: a restored node would act as if it remembered all of them.
 * @module
 */
import { z } from 'zod';
import type { ClusterId } from '../../base/brands.ts';
import { decode, field } from '../../base/codec.ts';
import { BzzzError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import { wipe } from '../../mpc/keys/sharefile.ts';
import type { BackupDocument } from '../schemas/schemas.ts';

const bytes = (max: number): z.ZodType<Uint8Array> => field.bytesUpTo(max);

/** The passphrase has opened the backup, so nobody altered it. */
export const otherVersion = (cause?: unknown): BzzzError =>
  new BzzzError('BAD_MESSAGE', 'this version cannot read what is in the backup', {
    cause,
    why: 'a later version of bzzz wrote it',
    hint: 'restore it with the version that made it',
  });

/** Decodes a part of an opened backup. @throws BAD_MESSAGE. */
export function decodePart<T>(schema: z.ZodType<T>, part: Uint8Array, maxBytes: number): T {
  try {
    return decode('backup', schema, part, maxBytes);
  } catch (thrown) {
    throw otherVersion(thrown);
  }
}

/** Fields of {@link BackupHead}, for the schemas of both forms of the file. */
export const headFields = {
  /** Wall clock of the node that made the backup, for display. */
  createdAtMs: field.uint,
  self: field.peerId,
  clusterId: field.hash<ClusterId>(),
  clusterName: field.text(LIMITS.nameBytes),
  /** Number of the run that made the backup. */
  boot: field.uint,
  /** Protobuf of the identity key. */
  identity: bytes(128),
  genesis: bytes(LIMITS.genesisBytes),
} as const;

export const headSchema = z.strictObject(headFields);

/** Whose backup it is. `identity` is secret. */
export type BackupHead = Readonly<z.infer<typeof headSchema>>;

/** One row of the embedded store: key and value. */
export const rowSchema = z.tuple([z.string().max(1_024), bytes(2 * LIMITS.recordBytes)]);

export const tableName = z.string().max(64);

export const shareSchema = z.strictObject({
  state: z.enum(['active', 'pending']),
  /** In hex: the key's id; for a pending share, the session's id. */
  id: z.string().regex(/^[0-9a-f]{64}$/),
  epoch: field.uint,
  index: z.int().min(1).max(LIMITS.parties),
  signingShare: bytes(64),
  attached: bytes(LIMITS.recordBytes),
});

/**
 * The namespace of stopped keys. A backup with such rows needs form 2, because versions that know
 * only form 1 would start using these keys again.
 */
export const STOPPED = 'stopped';

/** A share in plain text, with the data that the key store attaches to it. */
export type BackupShare = Readonly<z.infer<typeof shareSchema>>;

/** One item of a backup. All items together may not fit into memory. */
export type BackupItem =
  | { readonly table: string; readonly row: Readonly<z.infer<typeof rowSchema>> }
  | { readonly share: BackupShare };

/** Everything that a node backs up. The reader overwrites each item with {@link wipeItem}. */
export interface Backup {
  readonly head: BackupHead;
  readonly items: AsyncIterable<BackupItem>;
}

/** A decrypted backup file. */
export interface OpenedBackup {
  readonly head: BackupHead;
  /** Number of shares among the items. */
  readonly shares: number;
  /** Each call begins anew. An item is valid until the next one is requested. */
  items(): AsyncIterable<BackupItem>;
  /** Overwrites the secrets in memory. */
  close(): void;
}

/** Overwrites the secrets in an item. */
export const wipeItem = (item: BackupItem): void => {
  if ('share' in item) wipe(item.share.signingShare);
};

/** A backup as the command line shows it. */
export type BackupSummary = Omit<BackupDocument, 'backup'>;

export const summaryOf = (head: BackupHead, shares: number): BackupSummary => ({
  peerId: head.self,
  cluster: head.clusterName,
  createdAt: new Date(head.createdAtMs).toISOString(),
  shares,
});
