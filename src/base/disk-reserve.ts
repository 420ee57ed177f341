/**
 * The port through which components ask whether the disk has room for optional data. The rule is in
 * src/storage/disk-space.ts. Data that the cluster needs, such as votes, roster entries, shares and
 * revocations, is written without asking.
 * @module
 */
import type { BzzzError } from './errors.ts';
import type { Cancel } from './ports.ts';

/**
 * The kinds of optional data, in the order in which a filling disk refuses them:
 *
 * - `large`: blocks of large content.
 * - `replica`: replicated small content, DHT records and CA inventories, and automatic snapshots.
 * - `version`: replicated version records.
 * - `request`: the data that a client's request is waiting for.
 */
export type DiskUse = 'large' | 'replica' | 'version' | 'request';

/** The checks are synchronous. They use the last measurement minus the bytes taken since. */
export interface DiskReserve {
  /** Measures the free space, unless the last measurement is recent. Never rejects. */
  refresh(): Promise<void>;
  /** @returns a DISK_FAILED error if `bytes` more would not leave the reserve. */
  refusal(use: DiskUse, bytes: number): BzzzError | undefined;
  /** Like `refusal`, and otherwise counts the bytes as used. */
  take(use: DiskUse, bytes: number): BzzzError | undefined;
  /** Call before deleting data, which needs space itself, and again in a long job. Never rejects. */
  prepareDeletion(): Promise<void>;
  /** Calls `listener` when writes that were refused or have failed may succeed again. */
  onRecovered(listener: () => void): Cancel;
}

/** @throws the refusal, if there is one. */
export function throwIfRefused(refusal: BzzzError | undefined): void {
  if (refusal !== undefined) throw refusal;
}
