/**
 * The access list and the limits of everything that users sign. README.md describes the model.
 * @module
 */
import type { ClusterId, KeyId, PeerId } from '../base/brands.ts';

const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;

export const ACCESS_LIMITS = {
  listBytes: 65_536,
  /** A list together with its administrators' signatures. */
  signedListBytes: 131_072,
  /** Also the highest quorum. */
  listSignatures: 16,
  listParents: 16,
  /** How far a merge may raise the serial. Without a bound, one list could use up all serials. */
  serialLead: 1_000_000,
  credentialsPerUser: 16,
  /** Enough for an RSA key of 8,192 bits. */
  sshSignatureBytes: 3_072,
  idTokenBytes: 8_192,
  /** A request with its approvals. It must fit into one frame with a message of 1 MiB. */
  evidenceBytes: 49_152,
  approvals: 16,
  /** The difference between a client's and a host's clock that is tolerated. */
  clockSkewMs: 10 * MINUTE_MS,
  delegationMs: 12 * HOUR_MS,
  /** A delegation is extended to cover a long request, up to this. */
  longestDelegationMs: 24 * HOUR_MS,
  loginMs: 15 * MINUTE_MS,
  /** How long an ID token is accepted after it was issued. Its own expiry is ignored. */
  browserTokenMs: 12 * HOUR_MS,
  workloadTokenMs: HOUR_MS,
} as const;

/** More users than fit into an access list. */
export const MAX_USERS = 1_024;

/** Lowercase, so that two users never differ only in case. */
export const LOGIN_NAME = /^[a-z0-9][a-z0-9._@-]{0,63}$/;

/** The caller's label in audit logs and request origins. */
export const loginCaller = (name: string): string => `login ${name}`;

/** The inverse of {@link loginCaller}. Returns undefined for tokens and local callers. */
export const loginNameOf = (caller: string | undefined): string | undefined =>
  caller?.startsWith('login ') ? caller.slice('login '.length) : undefined;

/** An SSH signature includes its public key, so the list needs only the fingerprint. */
interface SshCredential {
  readonly type: 'ssh';
  /** As `ssh-keygen -l` prints it: `SHA256:` and 43 base64 characters. */
  readonly fingerprint: string;
}

export interface OidcCredential {
  readonly type: 'oidc';
  readonly issuer: string;
  /** The client ID, for a person who signs in with a browser. A workload has none. */
  readonly client?: string;
  /** An ID token must have all these claims, with exactly these values. Sorted by name. */
  readonly claims: readonly (readonly [name: string, value: string])[];
}

export type Credential = SshCredential | OidcCredential;

/** A person or a workload. */
export interface User {
  readonly name: string;
  readonly admin: boolean;
  readonly credentials: readonly Credential[];
  /** In the syntax of `--may`, such as `sign:release`. */
  readonly may: readonly string[];
  /** Limited permissions to sign: a key's name, and a rule such as `x509:dns=wiki.lab`. */
  readonly allow: readonly (readonly [key: string, rule: string])[];
  /** Unix time in ms. */
  readonly expires?: number;
}

/** The hash of an encoded list, without its signatures, in hex. */
export type ListHash = string;

export interface AccessList {
  readonly v: 1;
  readonly clusterId: ClusterId;
  /** Counts changes, from 1. It also keeps a reinstalled list from equaling an earlier one. */
  readonly serial: number;
  /** The lists that this one replaces: none if an owner installs it, and several for a merge. */
  readonly parents: readonly ListHash[];
  /** The number of administrators who must sign the next list. */
  readonly quorum: number;
  /** The keys that permissions name. Key names are not unique in a cluster. Sorted by name. */
  readonly keys: readonly (readonly [name: string, keyId: KeyId])[];
  /** Sorted by name. */
  readonly users: readonly User[];
}

/** How clients reach and authenticate a host. */
export interface HostAddress {
  readonly peerId: PeerId;
  readonly name: string;
  /** The base64 SHA-256 hash of the host's TLS public key. */
  readonly pin: string;
  /** Each is `host:port`. */
  readonly endpoints: readonly string[];
  /** An observer only reads records, so clients use it only if the user names it. */
  readonly observer?: true;
}

export const TLS_PIN = /^[A-Za-z0-9+/]{43}=$/;

/** Addresses end up in every user's link, so one member's nonsense must not get that far. */
export const isEndpoint = (text: unknown): boolean =>
  typeof text === 'string' &&
  /^(?:[\w.-]{1,253}|\[[0-9a-fA-F:.]{2,45}\]):\d{1,5}$/.test(text) &&
  URL.canParse(`http://${text}`);
