/**
 * What the party service needs of the world.
 * @module
 */
import type { PeerId } from '../../base/brands.ts';
import type { Clock, Direct, Gossip, KeyValue, Logger, Random, Signer } from '../../base/ports.ts';
import type { TagSupport } from '../../base/tags.ts';
import type { RosterView } from '../../roster/types.ts';
import type { RoundTrip } from '../distance.ts';
import type { Keyring } from '../keys/keyring.ts';
import type { Keystore } from '../keys/keystore.ts';
import type { StoppedKeys } from '../keys/stopped-keys.ts';
import type { PolicyHook } from '../policy/policy-program.ts';
import type { PartyPool } from '../pool.ts';
import type { SessionStore } from '../sessions/store.ts';
import type { Suites } from '../suites/types.ts';
import type { PolicyMode } from '../types.ts';

/** Public records at their addresses. */
export interface RecordsPort {
  /**
   * Journals, then replicates; resolves when the record is safe here.
   * @param role the `author` spreads it at once; a `witness` keeps it in case the author dies, and
   * may take its time.
   */
  publish(address: string, bytes: Uint8Array, role: 'author' | 'witness'): Promise<void>;
  /** As an author publishes, a record that most of those that should hold it have already. */
  complete(address: string, bytes: Uint8Array): Promise<void>;
  /**
   * Stores a candidate here, as one of its holders, unless something stands at its address.
   * @returns what does.
   */
  keep(address: string, bytes: Uint8Array): Promise<readonly Uint8Array[]>;
  /**
   * What stands at an address that takes one candidate per author.
   * @param where `local`: only what this node stores; fast. `anywhere`: asks the network too.
   * @returns no candidate when there is none or nobody answered.
   */
  candidates(address: string, where: 'local' | 'anywhere'): Promise<readonly Uint8Array[]>;
}

/** The ways to members, also to those whom discovery does not find. */
export interface ReachPort {
  /** The last round trip to a connected member, in ms; null while there is none. */
  readonly roundTrip: RoundTrip;
  /** false for a member that says that it cannot do its part now. */
  isReady(peer: PeerId): boolean;
  /** Where others reach this node, best first. */
  addresses(): readonly string[];
  /** An operator's token says where a member is: it is tried at once. */
  addAddresses(peer: PeerId, addresses: readonly string[]): void;
}

export interface PartyOptions {
  /** Life of a session for which nothing else is asked, in ms. `BZZZ_SESSION_TIMEOUT` */
  readonly sessionTimeoutMs: number;
  /**
   * Longest signing session, in ms. A request that waits for longer takes several.
   * @default LIMITS.sessionTtlMs
   */
  readonly longestSigningMs?: number;
  /** The durable boot counter: tells two runs of this node apart. */
  readonly boot: number;
  /** Longest life of a delegate's share in memory. `BZZZ_DELEGATE_TTL` @default 15 min */
  readonly delegateMs?: number;
  /** Policy of a new key that names none. `BZZZ_SIGN_POLICY` @default auto */
  readonly signPolicy?: PolicyMode;
  /** Age at which shares are due for a refresh. `BZZZ_KEY_REFRESH` */
  readonly keyRefreshMs?: number | undefined;
  /** Age of the shares at which a key stops signing here. `BZZZ_KEY_MAX_AGE` */
  readonly keyMaxAgeMs?: number | undefined;
  /** A session without progress for so long is reported. @default 10,000 */
  readonly stallMs?: number;
  /** Whether this node publishes what it saw of key sessions. @default false */
  readonly archivesSessions?: boolean;
}

export interface PartyDeps {
  readonly roster: () => RosterView;
  readonly direct: Direct;
  readonly gossip: Gossip;
  readonly clock: Clock;
  readonly random: Random;
  readonly signer: Signer;
  readonly logger: Logger;
  readonly pool: PartyPool;
  readonly reach: ReachPort;
  /** What each member understands, and so may be sent. */
  readonly tags: TagSupport;
  readonly keystore: Keystore;
  /** Keys that this host's operator has stopped here. */
  readonly stops: StoppedKeys;
  /** Changes of keys that somebody asked for. */
  readonly changes: KeyValue;
  readonly keyring: Keyring;
  readonly sessions: SessionStore;
  readonly records: RecordsPort;
  readonly suites: Suites;
  /** Says yes or no to every signing request, when the operator has set a program. */
  readonly policyProgram?: PolicyHook;
  /** Tells the node's event log. */
  readonly emit: (kind: string, data: Readonly<Record<string, unknown>>) => void;
  /** Lets written frames leave before a long computation. */
  readonly nextTurn: () => Promise<void>;
}
