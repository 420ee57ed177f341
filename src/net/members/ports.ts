/**
 * The interfaces through which the network layer uses the roster, and adapters that implement them
 * with the roster service. The roster is the cluster's member list, kept as a chain of signed,
 * hash-linked entries.
 * @module
 */
import type { Connection } from '@libp2p/interface';
import type { PeerId } from '../../base/brands.ts';
import { BzzzError } from '../../base/errors.ts';
import type { Clock, Signer } from '../../base/ports.ts';
import type { Invitation } from '../../roster/invitation.ts';
import { acceptJoinResponse, type MembershipRequests } from '../../roster/join.ts';
import {
  decodeMembershipResponse,
  encodeJoin,
  encodeListRequest,
  type RecoveryKeyText,
} from '../../roster/join-wire.ts';
import { runExchange } from '../../roster/run-exchange.ts';
import type { RosterService } from '../../roster/service.ts';
import { firstTicketIndex, type Ticket } from '../../roster/tickets.ts';
import type { FrameStream, MemberStatus, RosterView } from '../../roster/types.ts';

export interface RosterPort {
  view(): RosterView;
  /**
   * False while a joining node's chain lacks the entry that its invitation names. Until then, the
   * node's member list may be too old to trust.
   */
  ready(): boolean;
  /**
   * Calls `listener` whenever the chain changes.
   * @returns a function that unsubscribes.
   */
  onChange(listener: () => void): () => void;
  /**
   * Compares chains with a peer and extends the shorter one. Both sides call this.
   * @throws `RefusedRecovery`, ROSTER_FORK, BAD_MESSAGE, TIMEOUT, PEER_UNREACHABLE.
   */
  exchange(stream: FrameStream, remote: PeerId, timeoutMs: number): Promise<void>;
  /** Admits or refuses a joining host. Never rejects. */
  serveJoin(request: Uint8Array, from: PeerId): Promise<Uint8Array>;
}

/**
 * This node's own request to join. An invitation holds one or more tickets, each of which admits
 * one host.
 */
export interface JoinPort {
  readonly vetting: JoinVetting | undefined;
  /** Whether to sync the roster before the next request, because endorsers refuse an outdated one. */
  needsSync(): boolean;
  /**
   * Fetches an access list with the ticket in use.
   * @throws the member's refusal; NOT_FOUND if it lacks the list.
   */
  fetchList(hash: string, call: (request: Uint8Array) => Promise<Uint8Array>): Promise<Uint8Array>;
  /**
   * Encodes the request. Call it for each attempt, because the request says how far this node's
   * chain reaches.
   */
  request(): Uint8Array;
  /**
   * Processes a member's response.
   * @returns whether this node is now a member; false while roster entries are still missing.
   * @throws the member's refusal.
   */
  accept(response: Uint8Array): Promise<boolean>;
  /** The index of the ticket in use, counted from the first one tried. */
  readonly ticket: number;
  /**
   * Moves to the next ticket, because another host has already used `ticket`.
   * @returns false if no tickets are left.
   */
  skip(ticket: number): boolean;
  /** When the invitation expires, in Unix ms. */
  readonly expiresAt: number;
}

/** A peer from which a joining host learns about the cluster. */
export interface Vetted {
  readonly peerId: PeerId;
  readonly syncRoster: () => Promise<void>;
  readonly fetchList: (hash: string) => Promise<Uint8Array>;
}

/** The joining host's own check of the cluster, which must pass before each request to join. */
export interface JoinVetting {
  vet(peer: Vetted): Promise<'passed' | 'refused' | 'undecided'>;
}

/** Decides whether a connected peer is a member. */
export interface MembershipCheck {
  /** The peer's status as known now. It is `member` only if this node is a member too. */
  status(peer: PeerId): MemberStatus;
  /** Like `status`, but waits up to a few seconds for the roster exchange on this connection. */
  settledStatus(connection: Connection): Promise<MemberStatus>;
}

export function rosterPort(
  roster: RosterService,
  membershipRequests: MembershipRequests,
  clock: Clock,
): RosterPort {
  return {
    view: () => roster.view,
    ready: () => roster.checkpointReached,
    onChange: (listener) => roster.onChange(() => listener()),
    async exchange(stream, remote, timeoutMs) {
      await runExchange(stream, { roster, clock, remote, timeoutMs });
    },
    serveJoin: (request, from) => membershipRequests.serveJoin(request, from),
  };
}

/** What a host presents with its invitation. */
export interface JoinDetails {
  readonly vetting?: JoinVetting | undefined;
  /** Its own line of the recovery list. */
  readonly recoveryKey?: RecoveryKeyText | undefined;
  /** The hash of the access list that it has or is waiting for, perhaps from an earlier invitation. */
  readonly accessList?: () => string | undefined;
}

/**
 * @throws INVITATION_FOREIGN if the invitation is for another cluster; BAD_USAGE for a bad `name`.
 */
export function joinPort(
  roster: RosterService,
  invitation: Invitation,
  signer: Signer,
  name?: string,
  { recoveryKey: recovery, accessList, vetting }: JoinDetails = {},
): JoinPort {
  if (invitation.genesis.clusterId !== roster.view.clusterId) {
    throw new BzzzError('INVITATION_FOREIGN', 'the invitation is for a different cluster');
  }
  const tickets = [invitation, ...invitation.further];
  const first = firstTicketIndex(signer.peerId, tickets.length);
  let ticket = 0;
  const current = (): Ticket => tickets[(first + ticket) % tickets.length] ?? invitation;
  return {
    vetting,
    // A removed host syncs whenever it reconnects. A refused recovery would close the connection.
    needsSync: () =>
      invitation.hardened === true &&
      roster.status === 'stranger' &&
      roster.refusedRecovery === undefined,
    async fetchList(hash, call) {
      const response = decodeMembershipResponse(
        await call(encodeListRequest(current(), signer, hash)),
      );
      if (!response.ok) throw BzzzError.fromShape(response.error);
      if (response.accessList !== undefined) return response.accessList;
      throw new BzzzError('NOT_FOUND', "the member does not have the invitation's access list");
    },
    get ticket() {
      return ticket;
    },
    skip(index) {
      // Several members may report the same ticket as used, so advance only once.
      if (index === ticket) ticket++;
      return ticket < tickets.length;
    },
    request() {
      const list = accessList?.();
      const { epoch, head } = roster.view;
      // An earlier invitation's checkpoint can still be in effect.
      const checkpoint = roster.chain.checkpoint ?? invitation.checkpoint;
      return encodeJoin(current(), signer, {
        have: epoch,
        hardened: invitation.hardened,
        recovery,
        anchors: {
          checkpoint,
          // The checkpoint is pinned (pinned-anchors.ts), and past it the roster is append-only.
          latest: roster.checkpointReached ? { epoch, head } : checkpoint,
          ...(list && { accessList: list }),
        },
        ...(name === undefined ? {} : { name }),
      });
    },
    accept: (response) => acceptJoinResponse(roster, response),
    expiresAt: invitation.token.expiresAt,
  };
}
