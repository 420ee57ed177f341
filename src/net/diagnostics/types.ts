/**
 * What `bzzz doctor` knows, and what it says. Plain data: `host-facts.ts` and `node-facts.ts`
 * collect it, `diagnose.ts` judges it.
 * @module
 */
import type { ErrorShape } from '../../base/errors.ts';
import type { IgnorableWarning } from '../../config/rows-host.ts';

/**
 * How a fresh dial of an address ended, best first.
 *
 * | reach    | what happened                                                   |
 * | -------- | --------------------------------------------------------------- |
 * | open     | a bzzz daemon answers                                           |
 * | narrow   | it answers, but does not get large packets                      |
 * | mute     | something accepts the connection, and says nothing              |
 * | foreign  | another program answers                                         |
 * | refused  | the host answers, and nothing listens on the port               |
 * | silent   | nothing answers                                                 |
 * | no-route | this host has no way to the address                             |
 * | no-name  | the name has no address                                         |
 */
export const REACHES = [
  ...(['open', 'narrow', 'mute', 'foreign'] as const),
  ...(['refused', 'silent', 'no-route', 'no-name'] as const),
] as const;
export type Reach = (typeof REACHES)[number];

/** An address, such as `10.0.0.1:4750`, and how a dial of it ended. */
export interface Dialled {
  readonly address: string;
  readonly reach: Reach;
}

/** An address of a list of peers, and where it stands. */
export interface EntranceFacts extends Dialled {
  readonly from: 'settings' | 'invitation';
}

/** An interface other than loopback. */
export interface InterfaceFacts {
  readonly name: string;
  readonly isUp: boolean;
  readonly hasMulticast: boolean;
  /** Without link-local ones, which lead nowhere by themselves. */
  readonly addresses: readonly string[];
}

/** A socket that the settings ask for. */
export interface ListenFacts {
  /** Multiaddr. */
  readonly address: string;
  /** Whether no interface has the address. */
  readonly isMissing: boolean;
  /** The program that has the port; empty if its name cannot be known. */
  readonly takenBy?: string;
  /** Another port of this address that nobody has. */
  readonly freePort?: number;
}

/** What can be seen without a node. */
export interface HostFacts {
  /** Whether the package's service is the daemon in question. */
  readonly isService: boolean;
  readonly dataDir: string;
  readonly disk: {
    readonly freeBytes: number;
    readonly isReadOnly: boolean;
  };
  readonly interfaces: readonly InterfaceFacts[];
  readonly mdns: {
    readonly isEnabled: boolean;
    /** Why no interface can be used; undefined if one can. */
    readonly trouble?: string;
  };
  /** Empty while the daemon runs, which has them. */
  readonly listen: readonly ListenFacts[];
  readonly entrances: readonly EntranceFacts[];
}

/** Why the daemon cannot be asked. */
export interface DaemonFacts {
  /**
   * `none`: there is no socket; `stale`: an earlier daemon left it behind; `closed`: this user may
   * not open it; `mute`: it is busy or too slow; `old`: it does not know the question.
   */
  readonly is: 'none' | 'stale' | 'closed' | 'mute' | 'old';
  readonly socket: string;
  /** The group that may open the socket. */
  readonly group?: string;
  /** A socket at which a daemon answers, though the settings name another one. */
  readonly other?: string;
  /** The limit that a `mute` daemon has reached, if that is known. */
  readonly busy?: ErrorShape;
  /** Whether there is a node to run. */
  readonly hasNode: boolean;
  /** What keeps a daemon from starting, as its files are now. */
  readonly obstacle?: ErrorShape;
  /** Why the last start failed. */
  readonly lastFailure?: ErrorShape & { readonly at: string };
}

export interface MemberFacts {
  /** As commands take it. */
  readonly name: string;
  /** What its operator calls it; several members may have one. */
  readonly givenName?: string;
  readonly peerId: string;
  readonly isVoter: boolean;
  readonly isConnected: boolean;
  /** Whether all connections pass by way of a third member. */
  readonly isDetour: boolean;
  readonly rttMs: number | null;
  readonly version: string | null;
  /** How far its clock is ahead of this host's, in ms. */
  readonly aheadMs: number | null;
  /** The best result of all its addresses; null if none is known. */
  readonly there: Dialled | null;
  /** How its own dial of this host ended; null if it cannot tell. */
  readonly back: Dialled | null;
}

/** What a running node knows. */
export interface NodeFacts {
  readonly peerId: string;
  readonly givenName?: string;
  readonly version: string;
  readonly isVoter: boolean;
  readonly standing: 'member' | 'stranger' | 'removed';
  /** Why the request to join was refused for good. */
  readonly refusal?: ErrorShape;
  /** Addresses to listen on that the host does not have yet. */
  readonly missingAddresses: readonly string[];
  /** Peer ids that two processes use. */
  readonly copies: readonly string[];
  /** Why the store takes no writes, or takes too long. */
  readonly disk?: string;
  readonly slowDisk?: string;
  /** Why the election ended on this host, until the next start. */
  readonly electionStop?: string;
  readonly members: readonly MemberFacts[];
  readonly risks: readonly Risk[];
  /** Other warnings of `bzzz status`, each with what helps at its end. */
  readonly warnings?: readonly string[];
}

export interface Facts {
  readonly host: HostFacts;
  readonly daemon?: DaemonFacts;
  readonly node?: NodeFacts;
}

/** `error`: the host cannot do its part; `warning`: it can, and somebody should act. */
export const LEVELS = ['error', 'warning'] as const;
type Level = (typeof LEVELS)[number];

/** One sentence, and what to type or do about it. */
export interface Advice {
  readonly text: string;
  readonly remedy: string;
}

/** A risk that `bzzz status` reports too; see ../risks.ts. */
export interface Risk extends Advice {
  /** The id of its finding. */
  readonly id: 'member-away' | 'key-cannot-sign' | 'key-no-spare' | 'restored' | IgnorableWarning;
}

export interface Finding extends Advice {
  /** From the table in docs/doctor.md; programs may rely on it. */
  readonly id: string;
  readonly level: Level;
}

/** A cause that can be found. */
export interface Rule {
  readonly id: string;
  readonly level: Level;
  /** Findings that are left out beside this one, as they follow from it. */
  readonly explains?: readonly string[];
  readonly find: (facts: Facts) => readonly Advice[];
}
