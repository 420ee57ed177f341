/**
 * The port through which signing consults a managed certificate authority (CA). Such a key's rules
 * are not enough, because its decisions also depend on stored state. `src/ca` implements the port.
 * @module
 */
import type { PeerId } from '../../base/brands.ts';
import type { KeyInfo } from '../types.ts';
import { asValidated, isAcmeRule } from './formats/x509-limits.ts';

export const CLAIM_BYTES = 48 * 1_024;

/** The refusals that follow from a holder's state, and not from the proposer's fault, by rule. */
export const CA_CONFLICTS: ReadonlyMap<string, string> = new Map([
  ['ca-outdated', 'the proposed revocation list is outdated'],
  ['ca-restored', 'a holder of the CA was restored, and may lack recent revocations'],
  ['ca-adoption', 'the adoption of the CA is unfinished'],
  ['ca-revoked-key', 'the public key belongs to a revoked certificate'],
  ['ca-quota', 'a quota of the CA is used up'],
  ['ca-total-quota', 'the host, user or token has used its quota of revocations'],
  ['ca-unvalidated', 'a holder has not validated the ACME order'],
]);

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
 * | Kind | Rules | Caller and user | Removed rules | Rate limit | Proposer |
 * | --- | --- | --- | --- | --- | --- |
 * | `manual` | those without `acme` | may sign | refuse | yes | requester |
 * | `revocation` | none | may revoke the serials | refuse | no | requester |
 * | `acme` | those with `acme` | none | ignored | yes | requester or holder |
 * | `maintenance` | none | none | ignored | no | requester or holder |
 */
export type Basis =
  | { readonly kind: 'manual' | 'maintenance' }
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
  /** Whether this host would keep the state of another CA whose key this member created. */
  hasCapacity(creator: PeerId): boolean;
}

/** Whether a request needs no caller and no user. */
export const isUnattended = (clearance: Clearance | undefined): boolean =>
  clearance?.basis.kind === 'acme' || clearance?.basis.kind === 'maintenance';

/** Applies the table of {@link Basis}: returns the key with only the restrictions that remain. */
export function effectiveKey(key: KeyInfo, clearance: Clearance | undefined): KeyInfo {
  const kind = clearance?.basis.kind ?? 'manual';
  if (kind === 'manual') return key;
  const { allow = [], guard, limits: { namedTokens, ...limits } = {}, ...bare } = key;
  const requesters = [...key.requesters, ...key.parties.map(({ peerId }) => peerId)];
  switch (kind) {
    case 'revocation':
      return {
        ...bare,
        ...(guard && { guard: { approvals: 0 } }),
        ...(namedTokens && { limits: { namedTokens } }),
      };
    case 'acme':
      return { ...bare, requesters, limits, allow: allow.filter(isAcmeRule).map(asValidated) };
    case 'maintenance':
      return { ...bare, requesters, policy: 'auto' };
  }
}
