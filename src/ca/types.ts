/**
 * The types and limits of managed certificate authorities (CAs). README.md explains the design.
 * @module
 */
import type { PeerId } from '../base/brands.ts';
import { BzzzError } from '../base/errors.ts';
import { refusalHint } from '../mpc/request-errors.ts';
import type { CaConfig, KeyInfo } from '../mpc/types.ts';

export const MINUTE_MS = 60_000;
export const HOUR_MS = 60 * MINUTE_MS;
export const DAY_MS = 24 * HOUR_MS;
/** The largest tolerated difference between two hosts' clocks. */
export const CLOCK_SKEW_MS = 10 * MINUTE_MS;
/** The longest lifetime of a root certificate. */
export const MAX_ROOT_DAYS = 7_305;
const MIB = 1_048_576;

export const CA_LIMITS = {
  /** Every host stores every CA, so this bounds what one member can make the others store. */
  authoritiesPerCreator: 16,
  /** A voter can admit hosts of its own, so there are also limits for all creators together. */
  authorities: 64,
  totalMemoryBytes: 512 * MIB,
  certificateBytes: 64 * 1_024,
  chainLength: 8,
  inventoryBytes: 64 * MIB,
  /** The estimated memory of one creator's inventories, and what each of them can use in any case. */
  creatorMemoryBytes: 256 * MIB,
  guaranteedMemoryBytes: 8 * MIB,
  /** Removing a user revokes them all, which must fit in a typical revocation quota. */
  clientCertificatesPerUser: 2_000,
  adoptedClientCertificatesPerUser: 500,
  /** For each host and each kind of certificate or request that needs no rule or user. */
  maintenanceRate: { burst: 32, everyMs: 15 * MINUTE_MS },
  /** How long the inventory keeps an expired certificate. */
  keepExpiredMs: 7 * DAY_MS,
  /** For each name. See state/acme-pace.ts. */
  acmePace: { burst: 50, intervalsPerLifetime: 100 },
  listValidityMs: 7 * DAY_MS,
  listRenewalMs: DAY_MS,
  listEntries: 20_000,
  /** Merging concurrent lists may exceed `listEntries`. A message of 1 MiB has room for this many. */
  mergedEntries: 24_000,
  listBytes: MIB + 4_096,
  /** Lists that no newer one has replaced yet. */
  storedLists: 64,
  storedListBytes: 4 * MIB,
  serialsPerRequest: 1_000,
  unknownSerialsPerDay: 100,
} as const;

/** A key that has `ca` in its configuration, with the facts that follow from its history. */
export interface ManagedKey<Config = CaConfig> extends KeyInfo {
  readonly ca: Config & CaConfig;
  readonly creator: PeerId;
  readonly isRetired: boolean;
  /** Whether the key could sign before it was managed. This includes imported keys. */
  readonly isAdopted: boolean;
  /** The longest `max` that the key ever had. Undefined if it is adopted. */
  readonly longestLifetimeMs: number | undefined;
}

/** For X.509, lowercase hex without leading zero bytes. For SSH, a decimal number. */
export type Serial = string;

/** The searchable fields of a certificate. Times are Unix ms. */
export interface Leaf {
  readonly serial: Serial;
  /** The subject of an X.509 certificate, or the identity of an SSH certificate. */
  readonly subject: string;
  /** The alternative names and the common name, or the principals. */
  readonly names: readonly string[];
  /** `client` is an SSH user certificate, or an X.509 certificate that no server can use. */
  readonly role: 'client' | 'server';
  readonly from: number;
  readonly until: number;
}

/** Who requested a certificate. The CA's signature does not cover this. */
export interface Attribution {
  readonly source: 'manual' | 'acme' | 'listener' | 'import';
  readonly via: PeerId;
  /** The caller, such as `login alice`, or the thumbprint of the ACME account. May be empty. */
  readonly by: string;
}

/** A row of the inventory, without the certificate's bytes. */
export interface Entry extends Leaf, Attribution {
  /** The hash of the signed part. ECDSA signatures are malleable, so it leaves them out. */
  readonly id: string;
  /** False if a host agreed to sign the certificate, but has seen no signature. */
  readonly isSigned: boolean;
}

/** The reasons of RFC 5280, section 5.3.1, after which the certificate's key is still safe to use. */
export const ROUTINE_REASONS = [
  'superseded',
  'cessationOfOperation',
  'affiliationChanged',
] as const;
export type RoutineReason = (typeof ROUTINE_REASONS)[number];

/** Revocation dates in Unix ms, by serial. */
export type Revocations = ReadonlyMap<Serial, number>;

/** The content of a revocation list. The entries are in the order in which they are encoded. */
export interface ListContent {
  readonly number: bigint;
  readonly from: number;
  readonly until: number;
  readonly entries: Revocations;
}

/** The CA's own certificate, followed by those above it, each in DER. */
export interface Chain {
  readonly certificates: readonly Uint8Array[];
  /** The earliest expiry among them. */
  readonly until: number;
}

/**
 * Everything that differs between X.509 and SSH, for one key. A *message* is the part that the key
 * signs. Readers return undefined for any invalid input, and never throw.
 */
export interface CaFormat {
  /** Whether the text is a serial in its one canonical form. */
  isSerial(text: string): boolean;
  /** Returns undefined unless the message is an end-entity certificate. */
  readLeaf(message: Uint8Array): Leaf | undefined;
  /** Checks a new certificate against the CA's profile. @param user the requesting user, if any. */
  leafProblem(message: Uint8Array, user: string | undefined): string | undefined;
  encodeCertificate(message: Uint8Array, signature: Uint8Array): Uint8Array;
  /** Returns the message, if this CA signed the certificate. */
  verifyCertificate(certificate: Uint8Array): Uint8Array | undefined;
  listMessage(list: ListContent): Uint8Array;
  encodeList(list: ListContent, signature: Uint8Array): Uint8Array;
  /** Reads any complete list that this CA signed, including one from before it was managed. */
  verifyList(
    list: Uint8Array,
  ): (Pick<ListContent, 'from' | 'entries'> & { readonly message: Uint8Array }) | undefined;
  readonly x509?: X509Format;
}

/** The parts of {@link CaFormat} that SSH lacks. */
interface X509Format {
  /** Recognizes the CA's own root certificate or signing request, by rebuilding it. */
  ownMessage(
    message: Uint8Array,
    stored: Chain | undefined,
    wallMs: number,
  ): 'root' | 'request' | undefined;
  /** The public key of a signed or unsigned certificate, in one encoding for each key. */
  subjectKey(certificate: Uint8Array): Uint8Array | undefined;
  /** Whether revoking this serial could revoke one of the CA's own roots. */
  isRootSerial(serial: Serial, stored: Chain | undefined): boolean;
  /** Checks a certificate for the hosts' own listeners, by rebuilding it. */
  listenerProblem(message: Uint8Array, wallMs: number): string | undefined;
  /** @throws BAD_REQUEST unless the chain is valid now, and matches the key's configuration. */
  verifyChain(certificates: readonly Uint8Array[], wallMs: number): Chain;
}

/** `ca-outdated` means that the proposer should fetch the holders' lists and try again. */
export type CaRule =
  | 'ca'
  | 'ca-outdated'
  | 'ca-quota'
  | 'ca-restored'
  | 'ca-adoption'
  | 'ca-revoked-key'
  | 'ca-total-quota'
  | 'ca-unvalidated';

export const caRefusal = (rule: CaRule, message: string, waitMs?: number): BzzzError =>
  new BzzzError('REFUSED_BY_POLICY', message, {
    ...refusalHint(rule),
    details: { rule, ...(waitMs !== undefined && { waitMs }) },
  });
