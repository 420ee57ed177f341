/**
 * What a node's network is given: its settings, and the parts of the node that it works with.
 * @module
 */
import type { Ed25519PrivateKey } from '@libp2p/interface';
import type { Entrance } from '../../bootstrap/entrance.ts';
import type { ResolveSrv } from '../../bootstrap/services.ts';
import type { BzzzError } from '../base/errors.ts';
import type { Clock, KeyValue, Logger, Random, Signer } from '../base/ports.ts';
import type { Backend } from '../base/switch.ts';
import type { Invitation } from '../roster/invitation.ts';
import type { InvitationBook } from '../roster/invitation-book.ts';
import type { JoinDeps } from '../roster/join.ts';
import type { RosterService } from '../roster/service.ts';
import type { SelfState } from './announcer.ts';
import type { HostDeps } from './host.ts';

/** Settings; times in ms. */
export interface NetworkOptions {
  readonly key: Ed25519PrivateKey;
  /** Durable boot counter of this run. */
  readonly boot: number;
  readonly version: string;
  readonly name: string | undefined;
  readonly listen: readonly string[];
  readonly announce: readonly string[];
  readonly maxConnections: number;
  readonly mdns: boolean;
  /** From `bootstrap/loader.ts`. */
  readonly entrances: readonly Entrance[];
  /** Also from there: DNS names whose SRV records list peers. */
  readonly services?: readonly string[];
  readonly discoveryRefreshMs: number;
  /** @default hybrid */
  readonly discoveryBackend?: Backend;
  /** Searches in a row without any answer after which discovery counts as failed. @default 3 */
  readonly fallbackThreshold?: () => number;
  readonly announceIntervalMs: number;
  /** The first announcement's state. */
  readonly state: SelfState;
  /** Present until this node is admitted. */
  readonly invitation: Invitation | undefined;
  /** Shorter time-outs for tests. */
  readonly timing?: {
    readonly strangerMs?: number;
    readonly strangers?: number;
    readonly helloMs?: number;
    readonly frameMs?: number;
  };
}

export interface NetworkDeps {
  readonly roster: RosterService;
  readonly invitations: InvitationBook;
  readonly signer: Signer;
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Logger;
  /** A namespace of its own. */
  readonly store: KeyValue;
  /** Knows the leader, which decides on joining and leaving; absent with the election off. */
  readonly election?: Pick<JoinDeps, 'leader' | 'handOver'>;
  /** From `kad/kad-init.ts` and `storage/guard.ts`. */
  readonly kad: HostDeps['kad'];
  readonly datastore: HostDeps['datastore'];
  readonly visitors?: HostDeps['visitors'];
  /** Event log: `peer.connected`, `identity.copied`, `join.refused`, `backend.fallback`, ... */
  readonly emit: (kind: string, data: Readonly<Record<string, unknown>>) => void;
  /** @default node:dns */
  readonly resolveSrv?: ResolveSrv;
  /** Called when this node's request to join was refused for good. */
  readonly joinRefused: (reason: BzzzError) => void;
}
