/**
 * Divides the setting `storage.capacity` into the quotas of the file store, and derives the
 * limits of the record store from `dht.capacity`. Pure.
 *
 * Each kind of data has a fixed part, so that large files cannot crowd out the version records
 * that every host needs.
 * @module
 */

import { LIMITS } from '../base/limits.ts';

export const DEFAULT_CAPACITY = 32 * 1_073_741_824;

/** In bytes. */
export interface Quotas {
  /** Version records, and small contents. One author can use half of each. */
  readonly records: number;
  readonly small: number;
  readonly large: number;
  /**
   * The large content of one other member. Content of unknown authors has the same quota, and the
   * two together leave room for the remaining members.
   */
  readonly largeShare: number;
}

export const quotasOf = (capacity: number): Quotas => ({
  records: Math.floor(capacity / 8),
  small: Math.floor(capacity / 4),
  large: Math.floor((5 * capacity) / 8),
  largeShare: Math.floor(capacity / 4),
});

export const DEFAULT_QUOTAS = quotasOf(DEFAULT_CAPACITY);

export const recordStoreLimits = (maxBytes: number): { maxBytes: number; maxRecords: number } => ({
  maxBytes,
  maxRecords: Math.floor((maxBytes / LIMITS.recordStoreBytes) * LIMITS.recordStoreRecords),
});
