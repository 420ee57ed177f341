/**
 * The results of checking which hosts have shares of a key (service.ts).
 * @module
 */

import type { ClusterId, PeerId } from '../../base/brands.ts';
import type { Direct, Env, KeyValue } from '../../base/ports.ts';
import type { RosterView } from '../../roster/types.ts';
import type { Suites } from '../../threshold/types.ts';
import type { Keyring } from '../keys/keyring.ts';
import type { Keystore } from '../keys/keystore.ts';
import type { LinkRef } from '../keys/links.ts';
import type { StoppedKeys } from '../keys/stopped-keys.ts';
import type { Protection } from '../protection/protection.ts';
import type { Sealer } from '../protection/seal.ts';

/**
 * The condition of a host's share of the link that this host considers current.
 *
 * - `verified`: the host read the share and proved that it matches its verifying share.
 * - `missing`: the host has no share, or does not know the key.
 * - `damaged`: the stored share is unreadable, or its proof is invalid.
 * - `outdated`: the host has only shares of other links.
 * - `unconfirmed`: the host reports the share, but was restored and may not prove it yet.
 * - `unknown`: the host has not responded since this host started or the key changed.
 */
export type ShareCondition =
  'verified' | 'missing' | 'damaged' | 'outdated' | 'unconfirmed' | 'unknown';

/** A host's latest response. It is kept while the host is offline. */
export interface HolderReport {
  readonly peerId: PeerId;
  readonly share: ShareCondition;
  /** By this host's wall clock. Null if the share is `unknown`. */
  readonly checkedAtMs: number | null;
  /** Whether the key is stopped on the host, or waits for confirmation after a restore. */
  readonly isStopped: boolean;
  /** Set if the host waits for confirmation of a protected key, which `key start` cannot give. */
  readonly isUnconfirmed?: boolean;
  /** Set if the holder of a protected key sent no seal, or one for an unlisted recipient. */
  readonly sealProblem?: 'unsealed' | 'mismatched';
  /** The other links of which the host says that it has a share, newest first. */
  readonly retained: readonly LinkRef[];
  /** Whether the host has sent a receipt, or is this host. */
  readonly isChecked: boolean;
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

/** A complete snapshot that this host has saved. */
export interface SnapshotFacts {
  readonly createdAtMs: number;
  /** The `coverage` of each collected key that has one. */
  readonly coverage: readonly string[];
}

/** The dependencies of the classes that store and exchange seals. See `PartyDeps`. */
export interface SealDeps extends Env {
  readonly self: PeerId;
  readonly clusterId: ClusterId;
  readonly roster: () => RosterView;
  readonly direct: Direct;
  readonly keyring: Keyring;
  readonly keystore: Keystore;
  readonly stops: StoppedKeys;
  readonly suites: Suites;
  readonly protection: Protection;
  readonly sealer: Sealer;
  readonly seals: KeyValue;
  readonly hostState?: () => Promise<Uint8Array>;
}
