/**
 * The keys that the operator has stopped (disabled) on this host. Stopping needs nobody else's
 * consent, and other hosts keep using the key. The encrypted share is moved to a row that
 * signing does not read.
 *
 * | state   | event                          | next state |
 * | ------- | ------------------------------ | ---------- |
 * | in use  | `key stop` or `key retire`     | stopped    |
 * | stopped | `key start`                    | in use     |
 * | stopped | `key retire --wipe`            | wiped      |
 *
 * The row written by this class is the commit point. If the host crashes before the share is moved,
 * the next startup completes the move.
 * @module
 */
import { z } from 'zod';
import type { KeyId } from '../../base/brands.ts';
import { decode, encode, field } from '../../base/codec.ts';
import { CountingMap } from '../../base/memoize.ts';
import type { KeyValue } from '../../base/ports.ts';
import type { Keystore } from './keystore.ts';

/** The command that stopped the key. */
export type StopReason = 'stopped' | 'retired';

const schema = z.strictObject({
  v: z.literal(1),
  reason: z.enum(['stopped', 'retired']),
  atMs: field.uint,
});

export class StoppedKeys {
  readonly #kv: KeyValue;
  readonly #keystore: Keystore;
  readonly #reasons = new CountingMap<KeyId, StopReason>();

  private constructor(kv: KeyValue, keystore: Keystore) {
    this.#kv = kv;
    this.#keystore = keystore;
  }

  /**
   * @throws BAD_MESSAGE for a corrupt row, because the node must not use a key that may be stopped.
   */
  static async open(kv: KeyValue, keystore: Keystore): Promise<StoppedKeys> {
    const stops = new StoppedKeys(kv, keystore);
    for await (const [row, bytes] of kv.entries()) {
      const keyId = row as KeyId;
      stops.#reasons.set(keyId, decode('stopped key', schema, bytes, 256).reason);
      await keystore.disable(keyId);
    }
    return stops;
  }

  /** A counter that increases whenever a key is stopped or started. */
  get changes(): number {
    return this.#reasons.changes;
  }

  isStopped(keyId: KeyId): boolean {
    return this.#reasons.has(keyId);
  }

  /** Returns why a key is stopped on this host, or undefined if it is not. */
  reason(keyId: KeyId): StopReason | undefined {
    return this.#reasons.get(keyId);
  }

  /**
   * Durably stops a key. If it is already stopped, only the reason changes. The reason `stopped`
   * never overwrites `retired`. Any client that may start keys can undo `stopped`, but only the
   * node's owner can undo `retired`.
   */
  async stop(keyId: KeyId, given: StopReason, atMs: number): Promise<void> {
    const reason = given === 'stopped' ? (this.reason(keyId) ?? given) : given;
    this.#reasons.set(keyId, reason);
    await this.#kv.put(keyId, encode({ v: 1, reason, atMs }), { sync: true, retry: true });
    await this.#keystore.disable(keyId);
  }

  /** Makes a stopped key usable again. */
  async start(keyId: KeyId): Promise<void> {
    if (!this.isStopped(keyId)) return;
    await this.#keystore.enable(keyId);
    await this.#kv.del(keyId, { sync: true });
    this.#reasons.delete(keyId);
  }

  /** Destroys the share of a stopped key. The key stays stopped. */
  async wipe(keyId: KeyId): Promise<void> {
    await this.#keystore.dropDisabled(keyId);
  }
}
