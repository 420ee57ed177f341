/**
 * Shares that are kept only in memory, and so are lost on restart. Hosts with the role `delegate`
 * or `temporary` keep their shares this way. A key is certified once all participants of its key
 * generation have signed the result.
 *
 * | role      | once the key is certified | `key share` | after 15 minutes | on exit |
 * | --------- | ------------------------- | ----------- | ---------------- | ------- |
 * | delegate  | signs                     | see below   | wiped            | lost    |
 * | temporary | signs                     | refused     | kept             | lost    |
 *
 * `key share` exports a delegate's share to a file for its operator, in two phases. The command
 * borrows the share with `lend`, and then reports with `endLoan` whether it wrote the file:
 *
 * | state  | `lend`     | `endLoan`, written | `endLoan`, not written | after 15 minutes |
 * | ------ | ---------- | ------------------ | ---------------------- | ---------------- |
 * | usable | lent       | -                  | -                      | wiped            |
 * | lent   | lent again | wiped              | usable                 | wiped            |
 *
 * This host never signs with a lent share, because a command that was killed may have left a
 * complete file. Only the latest borrower can end the loan, so two concurrent commands produce one
 * file.
 *
 * The operator can supply the file for a single signature with `sign --share`.
 *
 * This host records on disk that it signed the result of the key generation. A restart therefore
 * loses only the share. The host still knows that it signed, and never reports the opposite to the
 * other participants (invariant K4 in src/INVARIANTS.md).
 * @module
 */
import type { KeyId, SessionId } from '../../base/brands.ts';
import { equalBytes } from '../../base/bytes.ts';
import type { Cancel, Clock } from '../../base/ports.ts';
import type { Role } from '../../roster/types.ts';
import type { KeyShare } from '../../threshold/types.ts';
import { copyShare } from './sharefile.ts';

interface ActiveShare {
  readonly share: KeyShare;
  readonly epoch: number;
  readonly cancelExpiry: Cancel;
}

/** Whether parties with this role keep their share only in memory. */
export const isInMemoryOnly = (role: Role | undefined): boolean =>
  role === 'delegate' || role === 'temporary';

/** The in-memory shares. Each is wiped when it is removed. */
export class MemoryShares {
  readonly #clock: Clock;
  readonly #delegateMs: number;
  readonly #pending = new Map<
    SessionId,
    { readonly share: KeyShare; readonly imported?: Uint8Array | undefined }
  >();
  readonly #active = new Map<KeyId, ActiveShare>();
  /** The receipt (an id) of each open loan. A receipt stays valid after the share has expired. */
  readonly #lent = new Map<KeyId, string>();

  /** @param delegateMs how long a delegate's share is kept. */
  constructor(clock: Clock, delegateMs: number) {
    this.#clock = clock;
    this.#delegateMs = delegateMs;
  }

  /**
   * Keeps a copy of a new share until its key is certified.
   * @param imported the public key, if the session is an import.
   * @returns the stored copy, which the caller verifies (invariant K1).
   */
  putPending(sid: SessionId, share: KeyShare, imported?: Uint8Array): KeyShare {
    this.dropPending(sid);
    const held = copyShare(share);
    this.#pending.set(sid, { share: held, imported });
    return held;
  }

  dropPending(sid: SessionId): void {
    const share = this.#pending.get(sid)?.share;
    share?.signingShare.wipe();
    this.#pending.delete(sid);
  }

  /** Wipes the shares of unfinished imports of a public key. */
  eraseImportsOf(publicKey: Uint8Array): void {
    for (const [sid, { imported }] of this.#pending) {
      if (imported !== undefined && equalBytes(imported, publicKey)) this.dropPending(sid);
    }
  }

  /**
   * Makes a pending share usable once its key is certified. Idempotent.
   * @param onExpired called when a delegate's share expires.
   * @returns whether the key has a usable share.
   */
  activate(
    {
      sid,
      keyId,
      epoch,
    }: { readonly sid: SessionId; readonly keyId: KeyId; readonly epoch: number },
    role: Role,
    onExpired: () => void,
  ): boolean {
    const share = this.#pending.get(sid)?.share;
    if (share === undefined) return this.#isUsable(keyId);
    this.#pending.delete(sid);
    this.#drop(keyId);
    const expire = (): void => {
      this.#drop(keyId);
      onExpired();
    };
    const cancelExpiry =
      role === 'delegate' ? this.#clock.after(this.#delegateMs, expire) : () => {};
    this.#active.set(keyId, { share, epoch, cancelExpiry });
    return true;
  }

  /** Returns a copy of the share for one signature. The caller wipes it. */
  open(keyId: KeyId, epoch: number): KeyShare | undefined {
    const held = this.#isUsable(keyId) ? this.#active.get(keyId) : undefined;
    return held?.epoch === epoch ? copyShare(held.share) : undefined;
  }

  /**
   * Returns a copy for the operator. The caller wipes it, and passes `receipt` to {@link endLoan}.
   */
  lend(keyId: KeyId, receipt: string): KeyShare | undefined {
    const held = this.#active.get(keyId);
    if (held === undefined) return undefined;
    this.#lent.set(keyId, receipt);
    return copyShare(held.share);
  }

  /**
   * Ends a loan.
   * @param written whether the operator's file is complete. If so, this host's share is wiped.
   * @returns whether the share is usable again, or undefined if a later loan has replaced this one.
   */
  endLoan(keyId: KeyId, receipt: string, written: boolean): boolean | undefined {
    if (this.#lent.get(keyId) !== receipt) return undefined;
    this.#lent.delete(keyId);
    if (written) this.#drop(keyId);
    return this.#isUsable(keyId);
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

  #isUsable(keyId: KeyId): boolean {
    return this.#active.has(keyId) && !this.#lent.has(keyId);
  }

  #drop(keyId: KeyId): void {
    const held = this.#active.get(keyId);
    if (held === undefined) return;
    held.cancelExpiry();
    held.share.signingShare.wipe();
    this.#active.delete(keyId);
  }
}
