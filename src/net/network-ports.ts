/**
 * The options and dependencies of `Network`, the node's libp2p layer.
 * @module
 */
import type { Ed25519PrivateKey } from '@libp2p/interface';
import type { BootstrapPeer } from '../../bootstrap/peer-address.ts';
import type { ResolveSrv } from '../../bootstrap/srv-discovery.ts';
import type { BzzzError } from '../base/errors.ts';
import type { Clock, KeyValue, Logger, Random, Signer } from '../base/ports.ts';
import type { Backend } from '../base/switch.ts';
import type { Invitation } from '../roster/invitation.ts';
import type { InvitationStore } from '../roster/invitation-store.ts';
import type { JoinDeps } from '../roster/join.ts';
import type { RosterService } from '../roster/service.ts';
import type { SelfState } from './announcer.ts';
import type { HostDeps } from './host.ts';

/** Times are in ms. */
export interface NetworkOptions {
  readonly key: Ed25519PrivateKey;
  /** The durable boot counter of this run. */
  readonly boot: number;
  readonly version: string;
  readonly name: string | undefined;
  readonly listen: readonly string[];
  readonly announce: readonly string[];
  readonly maxConnections: number;
  readonly mdns: boolean;
  /** The configured bootstrap peers. */
  readonly bootstrapPeers: readonly BootstrapPeer[];
  /** DNS names whose SRV records list more bootstrap peers. */
  readonly srvNames?: readonly string[];
  readonly discoveryRefreshMs: number;
  /** @default hybrid */
  readonly discoveryBackend?: Backend;
  /** Discovery falls back after this many consecutive searches without a response. @default 3 */
  readonly fallbackThreshold?: () => number;
  readonly announceIntervalMs: number;
  /** The state to put in the first announcement. */
  readonly state: SelfState;
  /** Present until this node is admitted. */
  readonly invitation: Invitation | undefined;
  /** Shorter timeouts and lower limits, for tests. */
  readonly timing?: {
    readonly nonMemberMs?: number;
    readonly maxNonMembers?: number;
    readonly helloMs?: number;
    readonly frameMs?: number;
  };
}

export interface NetworkDeps {
  readonly roster: RosterService;
  readonly invitations: InvitationStore;
  readonly signer: Signer;
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Logger;
  /** A storage namespace reserved for the network layer. */
  readonly store: KeyValue;
  /**
   * Locates the leader, which decides on joins and departures. Absent if elections are disabled.
   */
  readonly election?: Pick<JoinDeps, 'leader' | 'handOver'>;
  /** The configuration of kad-dht. `datastore` holds its records. */
  readonly kad: HostDeps['kad'];
  readonly datastore: HostDeps['datastore'];
  readonly onHttp?: HostDeps['onHttp'];
  /** Emits a node event, such as `peer.connected`, `identity.copied` or `join.refused`. */
  readonly emit: (kind: string, data: Readonly<Record<string, unknown>>) => void;
  /** Defaults to `node:dns`. */
  readonly resolveSrv?: ResolveSrv;
  /** Called when this node's request to join is permanently refused. */
  readonly onJoinRefused: (reason: BzzzError) => void;
}
