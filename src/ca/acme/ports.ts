/**
 * The port through which a holder checks an ACME challenge on the network.
 * @module
 */
import type { ACME_CHALLENGES } from '../../mpc/policy/formats/x509-limits.ts';

export type ChallengeType = (typeof ACME_CHALLENGES)[number];

/** The time limit of one probe, including name resolution and redirects. */
export const PROBE_TIMEOUT_MS = 10_000;

export interface Challenge {
  readonly type: ChallengeType;
  /** A valid lowercase DNS name that the CA's rules allow, without a wildcard label. */
  readonly name: string;
  /** In base64url. */
  readonly token: string;
  /** RFC 8555, section 8.1. `dns-01` and `tls-alpn-01` expect its SHA-256 hash. */
  readonly keyAuthorization: string;
}

/** The error types of RFC 8555, section 6.7, with which a challenge can fail. */
export const FAILURE_TYPES = [
  'connection',
  'dns',
  'incorrectResponse',
  'tls',
  'unauthorized',
] as const;

export interface ProbeFailure {
  readonly type: (typeof FAILURE_TYPES)[number];
  /** Anonymous clients see this, so it must not quote the response. */
  readonly detail: string;
}

export interface ProbePort {
  /**
   * Returns undefined if the challenge is met. Resolves within {@link PROBE_TIMEOUT_MS}, and never
   * rejects. A host on which validation is disabled fails with `unauthorized`.
   */
  check(challenge: Challenge): Promise<ProbeFailure | undefined>;
}
