/**
 * The data model of `bzzz doctor`. It collects facts about the host, the daemon and the running
 * node, and applies rules that turn the facts into findings. Facts travel over the control API as
 * JSON, so their field names are fixed.
 * @module
 */

import type { PeerId } from '../../base/brands.ts';
import type { ErrorShape } from '../../base/errors.ts';
import type { Step } from '../../base/step-text.ts';
import type { Warning } from '../../base/warning.ts';
import type { NoteId, WarningId } from '../../base/warning-ids.ts';

/**
 * The possible results of probing an address, best first.
 *
 * | Result | Meaning |
 * | --- | --- |
 * | open | A bzzz daemon responds. |
 * | narrow | It responds, but large packets are lost. |
 * | mute | The connection is accepted, but nothing is sent. |
 * | foreign | A different program responds. |
 * | refused | The host is up, but nothing listens on the port. |
 * | silent | The connection attempt times out. |
 * | no-route | This host has no route to the address. |
 * | no-name | The DNS name does not resolve. |
 */
export const REACHES = [
  ...(['open', 'narrow', 'mute', 'foreign'] as const),
  ...(['refused', 'silent', 'no-route', 'no-name'] as const),
] as const;
export type Reach = (typeof REACHES)[number];

/** The result of probing an address such as `10.0.0.1:4750`. */
export interface DialResult {
  readonly address: string;
  readonly reach: Reach;
}

/** The result of probing a bootstrap peer, and where the peer's address was configured. */
export interface BootstrapPeerFacts extends DialResult {
  readonly from: 'settings' | 'invitation';
}

/** A non-loopback network interface. */
export interface InterfaceFacts {
  readonly name: string;
  readonly isUp: boolean;
  readonly hasMulticast: boolean;
  /** Excludes link-local addresses, which are not routable. */
  readonly addresses: readonly string[];
}

/** A configured listen address. */
export interface ListenFacts {
  /** A multiaddr. */
  readonly address: string;
  /** True if no interface has this address. */
  readonly isMissing: boolean;
  /** The program that is using the port; empty if its name is unknown. */
  readonly takenBy?: string;
  /** A free port on the same address, to suggest instead. */
  readonly freePort?: number;
}

/** Facts that can be collected without a running node. */
export interface HostFacts {
  /** Why the data directory has no node, if there are signs that it had one. */
  readonly missingNode?: Advice | undefined;
  /** Whether the daemon under diagnosis is the packaged system service. */
  readonly isService: boolean;
  readonly dataDir: string;
  readonly disk: {
    readonly freeBytes: number;
    readonly freeInodes?: number;
    readonly isReadOnly: boolean;
  };
  readonly interfaces: readonly InterfaceFacts[];
  readonly mdns: {
    readonly isEnabled: boolean;
    /** Why mDNS works on no interface; undefined if it works on at least one. */
    readonly failure?: string;
  };
  /** Empty while the daemon is running, because it holds the ports itself. */
  readonly listen: readonly ListenFacts[];
  /** The bootstrap peers. `entrances` is the JSON name. */
  readonly entrances: readonly BootstrapPeerFacts[];
}

/** Why the daemon could not be queried. */
export interface DaemonFacts {
  /**
   * `none`: there is no control socket. `stale`: a dead daemon left the socket behind. `closed`:
   * this user lacks permission. `mute`: the daemon is busy or too slow. `old`: the daemon runs an
   * older release that lacks the API route for these facts.
   */
  readonly is: 'none' | 'stale' | 'closed' | 'mute' | 'old';
  readonly socket: string;
  /** The Unix group that may open the socket. */
  readonly group?: string;
  /** A socket where a daemon does respond, although the settings name a different one. */
  readonly other?: string;
  /**
   * Why a `mute` daemon could not serve the query, if known. For example, the daemon is still
   * starting or has too many connections.
   */
  readonly busy?: ErrorShape;
  /** Describes a `mute` daemon's shortage of file descriptors. */
  readonly descriptors?: string | undefined;
  /** The socket or data directory that was removed under a daemon that still runs. */
  readonly removed?: string | undefined;
  /** Whether the data directory has been set up for a cluster. */
  readonly hasNode: boolean;
  /** The error that would stop a daemon from starting now. */
  readonly obstacle?: ErrorShape;
  /** Why the last start failed. */
  readonly lastFailure?: ErrorShape & { readonly at: string };
}

/** The items of the production checklist that a host checks for itself. Each is a note's id. */
export const HOST_GAPS = [
  'no-recovery-keys',
  'snapshots-manual',
  'no-passphrase',
  'passphrase-on-disk',
  'plain-identity',
  'no-policy-program',
] as const satisfies readonly NoteId[];
export type HostGap = (typeof HOST_GAPS)[number];

export interface MemberFacts {
  /** The name that identifies the member in commands. */
  readonly name: string;
  /** The name that its operator chose, which need not be unique. */
  readonly givenName?: string;
  readonly peerId: string;
  readonly isVoter: boolean;
  readonly isConnected: boolean;
  /** Set if the member is refused because its release is too old. */
  readonly isTooOld?: true;
  /** Whether all connections to the member are relayed through a third member. */
  readonly isDetour: boolean;
  readonly rttMs: number | null;
  readonly version: string | null;
  /** How far its clock is ahead of this host's, in ms. */
  readonly aheadMs: number | null;
  /** The best result of probing its addresses; null if none is known. */
  readonly there: DialResult | null;
  /** The result of the member's attempt to dial this host; null if unavailable. */
  readonly back: DialResult | null;
  /** Absent if the member did not respond. */
  readonly gaps?: readonly HostGap[];
}

/** A host that keeps the leader of an idle cluster from slowing its heartbeats. */
export interface RestBlocker {
  readonly peerId: PeerId;
  /** The election timing settings that it sets. Empty if it does not announce its settings. */
  readonly settings: readonly string[];
}

/** Facts reported by a running node. */
export interface NodeFacts {
  readonly peerId: string;
  readonly givenName?: string;
  readonly version: string;
  readonly isVoter: boolean;
  readonly standing: 'member' | 'stranger' | 'removed';
  /** How a removed host becomes a member again. */
  readonly removalRemedy?: string;
  /** Why this host's request to join the cluster was permanently refused. */
  readonly refusal?: ErrorShape;
  /** Whether the request to join waits for an operator's approval. */
  readonly needsApproval?: boolean;
  /** What a joining host is waiting for. The text follows "this host is". */
  readonly joinWait?: Advice | undefined;
  /** The listen addresses that exceed the limit of an announcement, as `host:port`. */
  readonly omittedAddresses?: readonly string[];
  /** Configured listen addresses that no interface has yet. */
  readonly missingAddresses: readonly string[];
  /** Peer ids that are in use by two processes. */
  readonly duplicateIdentities: readonly string[];
  /** The grace period of base/overload.ts, which is 0 unless this host is overloaded. */
  readonly graceMs: number;
  readonly restBlockers: readonly RestBlocker[];
  /** The keys that have warnings about their signing rules. */
  readonly riskyKeys?: readonly { readonly name: string; readonly warnings: readonly string[] }[];
  readonly checklistNotes?: readonly Note[];
  /** The files whose latest content no member has, and the names of some. */
  readonly lostFiles?: { readonly count: number; readonly names: readonly string[] } | undefined;
  /** Whether the search for lost files timed out, so that there may be more. */
  readonly isSearchIncomplete?: boolean;
  readonly members: readonly MemberFacts[];
  /** The remaining steps of a restore or replacement, and the hosts whose absence they explain. */
  readonly steps?: readonly Step[];
  readonly absent?: readonly string[];
  /** The list that `bzzz status` shows. */
  readonly warnings: readonly Warning[];
}

export interface Facts {
  readonly host: HostFacts;
  readonly daemon?: DaemonFacts;
  readonly node?: NodeFacts;
}

/** The severities of findings. */
export const LEVELS = ['error', 'warning'] as const;
type Level = (typeof LEVELS)[number];

/** A one-sentence problem description and its remedy. */
export interface Advice {
  readonly text: string;
  readonly remedy: string;
}

/** Information that does not affect the exit code. */
export interface Note extends Advice {
  /** A stable id that scripts may rely on. `bzzz help findings` lists them. */
  readonly id: NoteId;
  /** Shown as a warning. It remains a note, because a finding would change a released exit code. */
  readonly level?: 'warning';
}

export interface Finding extends Advice {
  readonly id: WarningId;
  readonly level: Level;
}

/** Detects one kind of problem. A warning without a rule is reported as the node lists it. */
export interface Rule {
  readonly id: WarningId;
  /**
   * Ids of findings that are symptoms of this rule's problem, and are hidden when it is reported.
   */
  readonly explains?: readonly WarningId[];
  /** Replaces the node's warnings with this id, because the probes reveal more about the cause. */
  readonly find?: (facts: Facts) => readonly Advice[];
}
