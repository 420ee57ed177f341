/**
 * The options and dependencies of the party service, which runs this host's side of all threshold
 * protocols. The daemon supplies real implementations, and tests and the simulator supply their
 * own.
 * @module
 */

import type { AccessLists } from '../../access/replication/service.ts';
import type { StatementVerifier } from '../../access/verifier.ts';
import type { PeerId } from '../../base/brands.ts';
import type { Clock, Direct, Gossip, KeyValue, Logger, Random, Signer } from '../../base/ports.ts';
import type { PeerSpeed } from '../../base/slow-peers.ts';
import type { TagSupport } from '../../base/tags.ts';
import type { RosterView } from '../../roster/types.ts';
import type { Suites } from '../../threshold/types.ts';
import type { RoundTrip } from '../distance.ts';
import type { Keyring } from '../keys/keyring.ts';
import type { Keystore } from '../keys/keystore.ts';
import type { StoppedKeys } from '../keys/stopped-keys.ts';
import type { AuthorityPort } from '../policy/authority.ts';
import type { PolicyHook } from '../policy/policy-program.ts';
import type { PartyPool } from '../pool.ts';
import type { Protection } from '../protection/protection.ts';
import type { Sealer } from '../protection/seal.ts';
import type { SessionStore } from '../sessions/store.ts';
import type { PartySettings } from '../settings.ts';

/** A signing result on its way to the DHT. */
export interface ResultToPublish {
  readonly address: string;
  /** The `seriesId` of the address. */
  readonly id: string;
  readonly author: PeerId;
  readonly record: Uint8Array;
}

/** Packs, in which the signing results of one author share the cost of their replication. */
export interface PacksPort {
  /** Whether this host can publish packs now. */
  isAvailable(): boolean;
  /**
   * Publishes up to `LIMITS.packedResults` of this host's own results.
   * @returns those that must be published as single records instead.
   */
  publish(results: readonly ResultToPublish[]): Promise<readonly ResultToPublish[]>;
  /** Returns the results that are in no pack on this host. */
  missing(results: readonly ResultToPublish[]): Promise<readonly ResultToPublish[]>;
}

/** Public records in the DHT. */
export interface RecordsPort {
  readonly packs: PacksPort;
  /**
   * Writes a record to local storage and then replicates it. Resolves after the local write.
   * @param role an `author` replicates at once. A `witness` keeps the record in case the author
   * fails, and may replicate it later.
   */
  publish(address: string, bytes: Uint8Array, role: 'author' | 'witness'): Promise<void>;
  /** Like `publish` with the role `author`, for a record that most replicas already store. */
  complete(address: string, bytes: Uint8Array): Promise<void>;
  /** Whether every member gets a replica of each record that this host publishes. */
  reachesAllMembers(): boolean;
  /**
   * Stores a local replica of a signing result, unless this host already has a record at that address.
   * @returns the records that were already there.
   */
  keep(address: string, bytes: Uint8Array): Promise<readonly Uint8Array[]>;
  /**
   * Returns the records at an address. An address can hold one record per author.
   * @param where `local` reads only this host's store and is fast, but finds only signing results.
   * `anywhere` also queries the network.
   * @returns an empty list if there is no record or no peer responded.
   */
  candidates(address: string, where: 'local' | 'anywhere'): Promise<readonly Uint8Array[]>;
}

/** Connectivity information about members. */
export interface ReachPort extends PeerSpeed {
  /** The round-trip time to a connected member in ms, or null if none was measured. */
  readonly roundTrip: RoundTrip;
  /** False if the member announces that it is not ready. */
  isReady(peer: PeerId): boolean;
  /** This host's own addresses, best first. */
  addresses(): readonly string[];
  /**
   * Dials a member at once, at addresses from a token that the operator pasted. This works without
   * peer discovery.
   */
  addAddresses(peer: PeerId, addresses: readonly string[]): void;
}

export interface PartyOptions {
  /** A reload can change the settings that are marked `live`, so read them on every use. */
  readonly settings: { readonly current: PartySettings };
  /**
   * The maximum duration of a signing session. A request with a longer timeout uses several
   * sessions.
   * @default LIMITS.sessionTtlMs
   */
  readonly longestSigningMs?: number;
  /** A persistent counter that increases with each start of the daemon. */
  readonly boot: number;
  /** A session is reported as stalled after this time without progress. @default 10,000 */
  readonly stallMs?: number;
  /** Whether this host archives key management sessions in the DHT. @default false */
  readonly archivesSessions?: boolean;
}

export interface PartyDeps {
  readonly roster: () => RosterView;
  readonly direct: Direct;
  readonly gossip: Gossip;
  readonly clock: Clock;
  readonly random: Random;
  readonly signer: Signer;
  readonly log: Logger;
  readonly pool: PartyPool;
  readonly reach: ReachPort;
  readonly tags: Pick<TagSupport, 'supports'>;
  /** Without it, this host has no users and refuses all requests for guarded keys. */
  readonly access?: {
    readonly lists: Pick<
      AccessLists,
      'mode' | 'current' | 'replica' | 'serving' | 'started' | 'ask' | 'onChange'
    >;
    readonly verifier: Pick<StatementVerifier, 'verify'>;
  };
  /** Without it, this host refuses all requests for managed CAs. */
  readonly authority?: AuthorityPort;
  readonly keystore: Keystore;
  /** This host's recovery list and pass. */
  readonly protection: Protection;
  readonly sealer: Sealer;
  /** The keys that the operator has stopped on this host. */
  readonly stops: StoppedKeys;
  /** Stores proposed key changes. */
  readonly changes: KeyValue;
  /** Stores the operator's decisions on host replacements. */
  readonly replacements: KeyValue;
  /** The work that `snapshot restore` has left for the daemon. */
  readonly restoration?: KeyValue;
  /** Stores what each key has spent. */
  readonly ledgers: KeyValue;
  /** Stores seal sets and host seals. */
  readonly seals: KeyValue;
  /** Returns the plaintext of this host's host seal, which the caller wipes. */
  readonly hostState?: () => Promise<Uint8Array>;
  readonly keyring: Keyring;
  readonly sessions: SessionStore;
  readonly records: RecordsPort;
  readonly suites: Suites;
  /** The operator's external program that allows or denies each signing request, if configured. */
  readonly policyProgram?: PolicyHook;
  /** A host's name for suggested commands. By default, they contain peer ids. */
  readonly nameOf?: (peer: PeerId) => string;
  /** The roster epoch that removed a host, for suggested commands. */
  readonly removedAt?: (peer: PeerId) => number | undefined;
  /** Emits an event on this host's event stream. */
  readonly emit: (kind: string, data: Readonly<Record<string, unknown>>) => void;
  /** Yields to the event loop, so that pending writes are sent before a long computation. */
  readonly nextTurn: () => Promise<void>;
}
