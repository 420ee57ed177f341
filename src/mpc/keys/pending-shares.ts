/**
 * Manages pending shares: the shares on disk that are not in use. Each key generation, refresh or
 * reshare is a session that deals a new epoch (generation) of shares, and its signed result is
 * called a link. A pending share comes from an unfinished session, or was displaced when a
 * competing session for the same epoch won. Its link may still become current, so the share is
 * erased only when the key reaches a later epoch, or on `key retire --wipe`.
 *
 * Imports of an existing key are an exception. Every attempt has its own key id but the same
 * private key, so an attempt that completed late would create a second key that bypasses the rules
 * of the first. The share of an unfinished attempt is therefore erased as soon as the operator
 * imports the key again.
 * @module
 */
import { z } from 'zod';
import type { KeyId, SessionId } from '../../base/brands.ts';
import { equalBytes, taggedHashHex } from '../../base/bytes.ts';
import { decode, encode, field } from '../../base/codec.ts';
import { BzzzError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import { isImportTranscript } from '../certificate/statement.ts';
import { ELEMENT_BYTES } from '../suite-sizes.ts';
import { suiteOf } from '../suites/index.ts';
import type { Suites } from '../suites/types.ts';
import type { KeyInfo } from '../types.ts';
import type { Keystore, StoredShare } from './keystore.ts';

/**
 * The keystore stores public data with each pending share. These are the fields that identify the
 * share's key.
 */
const attachedSchema = z.looseObject({
  keyId: field.hash<KeyId>(),
  groupKey: field.bytesUpTo(ELEMENT_BYTES).optional(),
  transcript: field.bytes(32).optional(),
});

export interface PendingShare {
  readonly id: SessionId;
  readonly keyId: KeyId;
  readonly epoch: number;
  /** The public key, if the session is an import. */
  readonly imported: Uint8Array | undefined;
}

/**
 * Derives a stand-in session id from the verifying share. An active share does not record its
 * session, but needs an id to become pending again.
 */
export const displacedId = (keyId: KeyId, verifyingShare: Uint8Array): SessionId =>
  taggedHashHex('bzzz/key/displaced/1', keyId, verifyingShare) as SessionId;

/** Treats a corrupt share as absent. It cannot be identified or used, and is reported as lost. */
async function unlessCorrupt(
  read: Promise<StoredShare | undefined>,
): Promise<StoredShare | undefined> {
  try {
    return await read;
  } catch (error) {
    if (error instanceof BzzzError && error.code === 'SHARE_CORRUPT') return undefined;
    throw error;
  }
}

export class PendingShares {
  readonly #keystore: Keystore;
  readonly #suites: Suites;
  /** Cache, so that each pending share is decrypted only once. */
  #cache = new Map<SessionId, PendingShare>();

  constructor(keystore: Keystore, suites: Suites) {
    this.#keystore = keystore;
    this.#suites = suites;
  }

  /** Lists all readable pending shares. */
  async list(): Promise<readonly PendingShare[]> {
    const found = new Map<SessionId, PendingShare>();
    for (const id of await this.#keystore.pendingSessions()) {
      const pending = this.#cache.get(id) ?? (await this.#identify(id));
      if (pending !== undefined) found.set(id, pending);
    }
    this.#cache = found;
    return [...found.values()];
  }

  /**
   * Erases a key's pending shares from epochs before `epoch`.
   * @returns the key's remaining pending shares. For epoch 0 it reads nothing and returns none.
   */
  async eraseBefore(keyId: KeyId, epoch: number): Promise<readonly PendingShare[]> {
    const all = epoch === 0 ? [] : (await this.list()).filter((pending) => pending.keyId === keyId);
    const erased = all.filter((pending) => pending.epoch < epoch);
    for (const { id } of erased) await this.#keystore.dropPending(id);
    return all.filter((pending) => !erased.includes(pending));
  }

  /** Erases the shares of unfinished imports of a public key. */
  async eraseImportsOf(publicKey: Uint8Array): Promise<void> {
    for (const { id, imported } of await this.list()) {
      if (imported && equalBytes(imported, publicKey)) await this.#keystore.dropPending(id);
    }
  }

  /**
   * Demotes the key's share to pending if it has the current epoch but belongs to a competing link.
   */
  async displaceRival({ keyId, epoch, suite, verifyingShares }: KeyInfo): Promise<void> {
    // Epoch 0 has no competing links: each key generation yields its own key id.
    if (epoch === 0) return;
    const keystore = this.#keystore;
    const stored =
      (await unlessCorrupt(keystore.share(keyId))) ??
      (await unlessCorrupt(keystore.disabledShare(keyId)));
    if (stored === undefined) return;
    using _owned = stored.share.signingShare;
    if (stored.epoch !== epoch) return;
    const point = suiteOf(suite, this.#suites).verifyingShareOf(stored.share);
    const expected = verifyingShares[stored.share.index - 1];
    if (expected !== undefined && equalBytes(point, expected)) return;
    const attached = encode({ keyId });
    await keystore.displace(keyId, displacedId(keyId, point), { ...stored, attached });
  }

  async #identify(id: SessionId): Promise<PendingShare | undefined> {
    const stored = await unlessCorrupt(this.#keystore.pending(id));
    if (stored === undefined) return undefined;
    stored.share.signingShare.wipe();
    const { keyId, groupKey, transcript } = decode(
      'pending share',
      attachedSchema,
      stored.attached,
      LIMITS.recordBytes,
    );
    const imported = transcript && isImportTranscript(id, transcript) ? groupKey : undefined;
    return { id, keyId, imported, epoch: stored.epoch };
  }
}
