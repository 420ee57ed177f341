/**
 * The interfaces between the network and the roster, and their implementation by the roster
 * service.
 * @module
 */
import type { PeerId } from '../../base/brands.ts';
import { BzzzError } from '../../base/errors.ts';
import type { Clock, Signer } from '../../base/ports.ts';
import { runExchange } from '../../roster/exchange-driver.ts';
import type { Invitation } from '../../roster/invitation.ts';
import { acceptAnswer, type Petitions } from '../../roster/join.ts';
import { encodeJoin } from '../../roster/join-wire.ts';
import type { RosterService } from '../../roster/service.ts';
import { firstPlace } from '../../roster/tickets.ts';
import type { FrameStream, RosterView, Standing } from '../../roster/types.ts';

/** The roster as the network sees it. */
export interface RosterPort {
  view(): RosterView;
  /** False until a joining node's chain reaches the checkpoint of its invitation. */
  ready(): boolean;
  /** Calls back after the chain grew. @returns a function that unsubscribes. */
  onChange(listener: () => void): () => void;
  /**
   * Compares chains with a peer and extends the shorter one. Both sides call it.
   * @throws ROSTER_FORK, BAD_MESSAGE, TIMEOUT, PEER_UNREACHABLE.
   */
  exchange(stream: FrameStream, remote: PeerId, timeoutMs: number): Promise<void>;
  /** Admits or refuses a joining host. The promise does not reject. */
  serveJoin(request: Uint8Array, from: PeerId): Promise<Uint8Array>;
}

/** This node's own request to join. */
export interface JoinPort {
  /**
   * Encodes the request. Encode it again for each peer, because it names the current epoch here.
   */
  request(): Uint8Array;
  /**
   * Processes a member's answer.
   * @returns whether this node is a member now; false while roster entries are missing.
   * @throws the refusal.
   */
  accept(answer: Uint8Array): Promise<boolean>;
  /** Number of the ticket that requests are for now. */
  readonly turn: number;
  /**
   * Goes on with the invitation's next ticket, after another host used that of `turn`.
   * @returns false if none is left.
   */
  skip(turn: number): boolean;
  /** When the invitation expires: wall clock, in ms. */
  readonly expiresAt: number;
}

/** Decides whether a connected peer is a member. */
export interface Judge {
  /** As known now. `member` only while this node is a member too. */
  standing(peer: PeerId): Standing;
  /** The same, but waits a few seconds for the roster exchange with the peer if necessary. */
  settled(peer: PeerId): Promise<Standing>;
}

/** Implements {@link RosterPort} with the roster service. */
export function rosterPort(roster: RosterService, petitions: Petitions, clock: Clock): RosterPort {
  return {
    view: () => roster.view,
    ready: () => roster.checkpointReached,
    onChange: (listener) => roster.onChange(() => listener()),
    async exchange(stream, remote, timeoutMs) {
      await runExchange(stream, { roster, clock, remote, timeoutMs });
    },
    serveJoin: (request, from) => petitions.serveJoin(request, from),
  };
}

/** @throws INVITATION_FOREIGN; BAD_USAGE: `name` is not a host name. */
export function joinPort(
  roster: RosterService,
  invitation: Invitation,
  signer: Signer,
  name?: string,
): JoinPort {
  if (invitation.genesis.clusterId !== roster.view.clusterId) {
    throw new BzzzError('INVITATION_FOREIGN', 'the invitation is for another cluster');
  }
  const tickets = [invitation, ...invitation.further];
  const first = firstPlace(signer.peerId, tickets.length);
  let turn = 0;
  return {
    get turn() {
      return turn;
    },
    skip(used) {
      // Several members may say the same of one ticket.
      if (used === turn) turn++;
      return turn < tickets.length;
    },
    request: () =>
      encodeJoin(tickets[(first + turn) % tickets.length] ?? invitation, signer, {
        have: roster.view.epoch,
        ...(name === undefined ? {} : { name }),
      }),
    accept: (answer) => acceptAnswer(roster, answer),
    expiresAt: invitation.token.expiresAt,
  };
}
