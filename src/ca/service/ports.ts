/**
 * What the CA service needs from its host.
 * @module
 */

import type { KeyId, PeerId } from '../../base/brands.ts';
import type { DiskReserve } from '../../base/disk-reserve.ts';
import type { Direct, Env } from '../../base/ports.ts';
import type { AuthorityRequest } from '../../mpc/policy/authority.ts';
import type { Evidence } from '../../mpc/policy/guard.ts';
import type { CaStateDeps } from '../state/ca-state.ts';
import type { ManagedKey } from '../types.ts';

/** The client behind a signature. The CA's own messages have none. */
export interface Caller {
  readonly requestedBy?: string;
  readonly operationId?: string | undefined;
  readonly evidence?: Evidence;
  readonly meta?: string;
}

export interface CaSignRequest extends Caller {
  readonly key: KeyId;
  readonly message: Uint8Array;
  readonly claim?: Uint8Array;
  readonly timeoutMs: number;
}

export interface CaDeps extends Env, CaStateDeps {
  readonly self: PeerId;
  readonly reserve?: Pick<DiskReserve, 'take' | 'onRecovered'>;
  readonly direct: Pick<Direct, 'request' | 'handle'>;
  /** The other members that are connected. */
  readonly peers: () => readonly PeerId[];
  readonly keys: () => readonly ManagedKey[];
  /** Waits until a key that this host is still writing to disk is in `keys`. */
  readonly keyStored?: (keyId: KeyId) => Promise<void>;
  /** Runs threshold signing. This host's clearance has stored the result when it resolves. */
  readonly sign: (request: CaSignRequest, signal: AbortSignal) => Promise<Uint8Array>;
  /**
   * Checks that this host has validated an ACME order, and that the message is its certificate.
   * @returns the account's thumbprint.
   * @throws REFUSED_BY_POLICY.
   */
  readonly reviewOrder: (request: AuthorityRequest, jws: Uint8Array) => Promise<string>;
}
