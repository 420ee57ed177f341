/**
 * The port through which signing consults a managed certificate authority (CA). Such a key's rules
 * are not enough, because its decisions also depend on stored state. `src/ca` implements the port.
 * @module
 */
import type { PeerId } from '../../base/brands.ts';
import type { KeyInfo } from '../types.ts';

export const CLAIM_BYTES = 48 * 1_024;

export interface AuthorityRequest {
  readonly key: KeyInfo;
  readonly message: Uint8Array;
  /** The authenticated host that made the request. */
  readonly via: PeerId;
  /** The caller according to that host, such as `login alice`. */
  readonly by: string | undefined;
  /** What a holder needs in order to rebuild the message. It is untrusted, and opaque to signing. */
  readonly claim: Uint8Array | undefined;
}

/**
 * Why a message may be signed, which determines the checks that remain.
 *
 * | Kind | Rules | Caller and user | Operators' approval | Rate limit | Proposer |
 * | --- | --- | --- | --- | --- | --- |
 * | `manual` | those without `acme` | may sign | yes | yes | requester |
 * | `revocation` | none | may revoke the serials | yes | no | requester |
 * | `acme` | checked by the CA | none | not possible | yes | requester or holder |
 * | `upkeep` | none | none | no | no | requester or holder |
 */
export type Basis =
  | { readonly kind: 'manual' | 'upkeep' }
  | { readonly kind: 'acme'; readonly account: string }
  | { readonly kind: 'revocation'; readonly serials: readonly string[] };

export interface Clearance {
  readonly basis: Basis;
  /**
   * Repeats the checks of stored state, and durably records the message. A host must await it after
   * all other checks, and before it uses its share. Idempotent.
   * @throws REFUSED_BY_POLICY, DISK_FAILED.
   */
  record(): Promise<void>;
  /** Stores the result. Every participant calls it with the verified signature. Idempotent. */
  signed(signature: Uint8Array): Promise<void>;
}

export interface AuthorityPort {
  /**
   * Checks a request to a key that has `ca`.
   * @throws REFUSED_BY_POLICY, BAD_MESSAGE.
   */
  review(request: AuthorityRequest): Promise<Clearance>;
}
