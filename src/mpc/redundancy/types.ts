/**
 * The results of checking which hosts have shares of a key (service.ts).
 * @module
 */
import type { PeerId } from '../../base/brands.ts';
import type { LinkRef } from '../keys/links.ts';

/** The contents of a host's newest backup, for one key. */
export interface BackupFacts {
  readonly createdAtMs: number;
  /** The links of which the backup has a share, newest first. */
  readonly links: readonly LinkRef[];
  /** Null if the backup lacks the key, or an earlier release recorded the backup. */
  readonly configHash: string | null;
}

/**
 * The condition of a host's share of the link that this host considers current.
 *
 * - `verified`: the host read the share and proved that it matches its verifying share.
 * - `missing`: the host has no share, or does not know the key.
 * - `damaged`: the stored share is unreadable, or its proof is invalid.
 * - `outdated`: the host has only shares of other links.
 * - `unverifiable`: the host has the link, but runs version 0.3, which has no share proofs.
 * - `unknown`: the host has not responded since this host started or the key changed.
 */
export type ShareCondition =
  | 'verified'
  | 'missing'
  | 'damaged'
  | 'outdated'
  | 'unverifiable'
  | 'unknown';

/** A host's latest response. It is kept while the host is offline. */
export interface HolderReport {
  readonly peerId: PeerId;
  readonly share: ShareCondition;
  /** By this host's wall clock. Null if the share is `unknown`. */
  readonly checkedAtMs: number | null;
  /** Whether the key is stopped on the host, or waits for confirmation after a restore. */
  readonly isStopped: boolean;
  /** The other links of which the host says that it has a share, newest first. */
  readonly retained: readonly LinkRef[];
  /** Null if the host has no backup, and undefined if that is not known. */
  readonly backup: BackupFacts | null | undefined;
}

export interface Measurement {
  /** The holders of the current link, in index order. */
  readonly holders: readonly HolderReport[];
  /** The holders of earlier links that hold the key no longer, and have responded. */
  readonly formerHolders: readonly HolderReport[];
  /** Whether every holder has confirmed the current state, and this host retains no older share. */
  readonly isSettled: boolean;
  /** The holders that have yet to confirm. Empty once settled. */
  readonly waitingFor: readonly PeerId[];
}
