/**
 * Shares that exist only in memory: those of delegates and of temporary parties. A restart loses
 * them.
 *
 * | share of  | key certified | `key share` | after 15 minutes | process ends |
 * | --------- | ------------- | ----------- | ---------------- | ------------ |
 * | delegate  | signs         | see below   | wiped            | lost         |
 * | temporary | signs         | refused     | stays            | lost         |
 *
 * The command `key share` writes a delegate's share to a file for its operator. It borrows the
 * share, and then reports whether the file was written:
 *
 * | state here | `lend`         | `endLoan`, written | `endLoan`, not written | after 15 minutes |
 * | ---------- | -------------- | ------------------ | ---------------------- | ---------------- |
 * | signs      | lent           | -                  | -                      | wiped            |
 * | lent       | lent once more | wiped              | signs                  | wiped            |
 *
 * A lent share never signs here, because a command that was killed may have left a complete file.
 * Only the command that borrowed last can end the loan, so that two commands at once make one file.
 *
 * The operator can pass the file back with `sign --share`, for one signature. That this party
 * attested its share is on disk, so a restart loses nothing else (K4).
 * @module
 */
import type { KeyId, SessionId } from '../../base/brands.ts';
import { equalBytes } from '../../base/bytes.ts';
import type { Cancel, Clock } from '../../base/ports.ts';
import type { Role } from '../../roster/types.ts';
import type { KeyShare } from '../types.ts';
import { copyShare, wipe } from './sharefile.ts';

interface Held {
  readonly share: KeyShare;
  readonly epoch: number;
  readonly stop: Cancel;
}

/** Whether parties of this role keep their share in memory only. */
export const isInMemoryOnly = (role: Role | undefined): boolean =>
  role === 'delegate' || role === 'temporary';

/** The shares in memory. Each is wiped when it is removed. */
export class MemoryShares {
  readonly #clock: Clock;
  readonly #delegateMs: number;
  readonly #pending = new Map<
    SessionId,
    { readonly share: KeyShare; readonly imported?: Uint8Array | undefined }
  >();
  readonly #active = new Map<KeyId, Held>();
  /** Receipts of lent shares. A receipt stays valid after its share has expired. */
  readonly #lent = new Map<KeyId, string>();

  /** @param delegateMs time in ms after which a delegate's share is wiped. */
  constructor(clock: Clock, delegateMs: number) {
    this.#clock = clock;
    this.#delegateMs = delegateMs;
  }

  /**
   * Keeps a copy until the certificate arrives.
   * @param imported the public key, if the session is an import.
   * @returns the copy, which the caller checks (K1).
   */
  putPending(sid: SessionId, share: KeyShare, imported?: Uint8Array): KeyShare {
    this.dropPending(sid);
    const held = copyShare(share);
    this.#pending.set(sid, { share: held, imported });
    return held;
  }

  dropPending(sid: SessionId): void {
    const share = this.#pending.get(sid)?.share;
    if (share !== undefined) wipe(share.signingShare);
    this.#pending.delete(sid);
  }

  /** Wipes the shares of unfinished imports of a public key. */
  eraseImportsOf(publicKey: Uint8Array): void {
    for (const [sid, { imported }] of this.#pending) {
      if (imported !== undefined && equalBytes(imported, publicKey)) this.dropPending(sid);
    }
  }

  /**
   * Makes a pending share usable, because its key is certified. Can be repeated.
   * @param gone is called when a delegate's share has expired.
   * @returns whether there is a share of the key that can sign.
   */
  activate(
    {
      sid,
      keyId,
      epoch,
    }: { readonly sid: SessionId; readonly keyId: KeyId; readonly epoch: number },
    role: Role,
    gone: () => void,
  ): boolean {
    const share = this.#pending.get(sid)?.share;
    if (share === undefined) return this.#signs(keyId);
    this.#pending.delete(sid);
    this.#drop(keyId);
    const end = (): void => {
      this.#drop(keyId);
      gone();
    };
    const stop = role === 'delegate' ? this.#clock.after(this.#delegateMs, end) : () => {};
    this.#active.set(keyId, { share, epoch, stop });
    return true;
  }

  /** A copy of the share for one signature. The caller wipes it. */
  open(keyId: KeyId, epoch: number): KeyShare | undefined {
    const held = this.#signs(keyId) ? this.#active.get(keyId) : undefined;
    return held?.epoch === epoch ? copyShare(held.share) : undefined;
  }

  /** A copy for the operator. The caller wipes it, and ends the loan with the same `receipt`. */
  lend(keyId: KeyId, receipt: string): KeyShare | undefined {
    const held = this.#active.get(keyId);
    if (held === undefined) return undefined;
    this.#lent.set(keyId, receipt);
    return copyShare(held.share);
  }

  /**
   * Ends a loan.
   * @param written whether the file of the operator is complete; then the share here is wiped.
   * @returns whether the share signs here again; undefined if it was lent again since.
   */
  endLoan(keyId: KeyId, receipt: string, written: boolean): boolean | undefined {
    if (this.#lent.get(keyId) !== receipt) return undefined;
    this.#lent.delete(keyId);
    if (written) this.#drop(keyId);
    return this.#signs(keyId);
  }

  /** Removes the share and returns the only copy, which the caller wipes. */
  take(keyId: KeyId): KeyShare | undefined {
    const held = this.#active.get(keyId);
    if (held === undefined) return undefined;
    const share = copyShare(held.share);
    this.#lent.delete(keyId);
    this.#drop(keyId);
    return share;
  }

  close(): void {
    for (const sid of [...this.#pending.keys()]) this.dropPending(sid);
    for (const keyId of [...this.#active.keys()]) this.#drop(keyId);
  }

  #signs(keyId: KeyId): boolean {
    return this.#active.has(keyId) && !this.#lent.has(keyId);
  }

  #drop(keyId: KeyId): void {
    const held = this.#active.get(keyId);
    if (held === undefined) return;
    held.stop();
    wipe(held.share.signingShare);
    this.#active.delete(keyId);
  }
}
