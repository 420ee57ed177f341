/**
 * Manages pending shares: the shares on disk that are not in use. Each key generation, refresh or
 * reshare is a session that deals a new epoch (generation) of shares, and its signed result is
 * called a link. A pending share comes from an unfinished session, or is a retained share: one that
 * was active until the key moved to another link. It is erased only when every holder has confirmed
 * a later epoch, or on `key retire --wipe`.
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
import { decode, field } from '../../base/codec.ts';
import { LIMITS } from '../../base/limits.ts';
import { SerialQueue } from '../../base/serial-queue.ts';
import { ELEMENT_BYTES } from '../../threshold/suite-sizes.ts';
import { isImportTranscript } from '../certificate/statement.ts';
import { type Keystore, unlessCorrupt } from './keystore.ts';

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
  /** Whether the share has been active, so that no session waits for it. */
  readonly isRetained: boolean;
  /** The public key, if the session is an import. */
  readonly imported: Uint8Array | undefined;
}

/**
 * Derives a stand-in session id from the verifying share. An active share does not record its
 * session, but needs an id to become pending again.
 */
export const displacedId = (keyId: KeyId, verifyingShare: Uint8Array): SessionId =>
  taggedHashHex('bzzz/key/displaced/1', keyId, verifyingShare) as SessionId;

/** An index of the pending shares by key. Each row is decrypted once, after it is written. */
export class PendingShares {
  readonly #keystore: Keystore;
  readonly #byId = new Map<SessionId, PendingShare>();
  readonly #byKey = new Map<KeyId, Set<PendingShare>>();
  /** The rows that have changed since they were indexed. */
  readonly #dirty = new Set<SessionId>();
  readonly #queue = new SerialQueue();
  #isListed = false;

  constructor(keystore: Keystore) {
    this.#keystore = keystore;
    keystore.onPendingChange((id) => this.#dirty.add(id));
  }

  /** Lists all readable pending shares. */
  async list(): Promise<readonly PendingShare[]> {
    await this.#queue.run(() => this.#reindex());
    return [...this.#byId.values()];
  }

  /** Lists a key's readable pending shares. */
  async of(keyId: KeyId): Promise<readonly PendingShare[]> {
    await this.#queue.run(() => this.#reindex());
    return [...(this.#byKey.get(keyId) ?? [])];
  }

  /** Returns the ids of a key's pending shares from epochs before `epoch`. */
  async before(keyId: KeyId, epoch: number): Promise<readonly SessionId[]> {
    return (await this.of(keyId)).flatMap((pending) => (pending.epoch < epoch ? pending.id : []));
  }

  /** Erases the shares of unfinished imports of a public key. */
  async eraseImportsOf(publicKey: Uint8Array): Promise<void> {
    for (const { id, imported } of await this.list()) {
      if (imported && equalBytes(imported, publicKey)) await this.#keystore.dropPending(id);
    }
  }

  async #reindex(): Promise<void> {
    if (!this.#isListed) {
      for (const id of await this.#keystore.pendingSessions()) this.#dirty.add(id);
      this.#isListed = true;
    }
    for (const id of [...this.#dirty]) {
      // Cleared first, so that a write during the read marks the row again.
      this.#dirty.delete(id);
      const found = await this.#identify(id).catch((error: unknown) => {
        this.#dirty.add(id);
        throw error;
      });
      this.#unindex(id);
      if (found === undefined) continue;
      this.#byId.set(id, found);
      this.#byKey.set(
        found.keyId,
        (this.#byKey.get(found.keyId) ?? new Set<PendingShare>()).add(found),
      );
    }
  }

  #unindex(id: SessionId): void {
    const known = this.#byId.get(id);
    if (known === undefined) return;
    this.#byId.delete(id);
    const ofKey = this.#byKey.get(known.keyId);
    ofKey?.delete(known);
    if (ofKey?.size === 0) this.#byKey.delete(known.keyId);
  }

  async #identify(id: SessionId): Promise<PendingShare | undefined> {
    const stored = await unlessCorrupt(() => this.#keystore.pending(id));
    if (stored === undefined) return undefined;
    stored.share.signingShare.wipe();
    const { keyId, groupKey, transcript } = decode(
      'pending share',
      attachedSchema,
      stored.attached,
      LIMITS.recordBytes,
    );
    const imported = transcript && isImportTranscript(id, transcript) ? groupKey : undefined;
    return { id, keyId, imported, epoch: stored.epoch, isRetained: transcript === undefined };
  }
}
