/**
 * Serves membership requests, with which hosts ask to join or leave the cluster. A granted request
 * becomes an entry in the roster, the cluster's membership log, whose entries are numbered by
 * epoch.
 *
 * Any member accepts requests, but only the leader (or the sole voter) decides them. Other members
 * forward a request unchanged, first to the leader and then to the other voters, and retry during a
 * leader change. A request may therefore be decided twice, and the second decision finds it already
 * granted.
 * @module
 */

import type { Epoch, PeerId } from '../base/brands.ts';
import { equalBytes } from '../base/bytes.ts';
import { BzzzError, type ErrorCode, toBzzzError } from '../base/errors.ts';
import { LIMITS } from '../base/limits.ts';
import { pause } from '../base/pause.ts';
import type { Signer } from '../base/ports.ts';
import { signEndorsement } from './endorsement.ts';
import { decodeQuery, encodeReply } from './invitation-wire.ts';
import { type DeciderDeps, MembershipDecider } from './join-decider.ts';
import {
  decodeMembershipRequest,
  decodeMembershipResponse,
  encodeLeave,
  encodeMembershipResponse,
  type ListRequest,
  type MembershipRequest,
  type MembershipResponse,
} from './join-wire.ts';
import type { RosterService } from './service.ts';

export interface JoinDeps extends DeciderDeps {
  /** The identity of this node. */
  readonly signer: Signer;
  /**
   * Forwards a request to another member's `serveForwarded`. It must have its own timeout, and
   * rejects if the peer is unreachable.
   */
  readonly forward: (to: PeerId, request: Uint8Array) => Promise<Uint8Array>;
  /** Returns an encoded access list with its signatures, if this host has it. */
  readonly readAccessList?: ((hash: string) => Promise<Uint8Array | undefined>) | undefined;
  /** Returns the current leader, if known. Absent when elections are disabled. */
  readonly leader?: () => PeerId | undefined;
  /** Called before a request to the leader, so that a silent leader is replaced promptly. */
  readonly wakeElection?: () => void;
  /** Rejects with LEADERSHIP_LOST if another leader is elected before `request` settles. */
  readonly unlessReplaced?: <T>(request: Promise<T>) => Promise<T>;
  /** Transfers leadership to another voter if possible. Never rejects. */
  readonly handOver?: () => Promise<void>;
}

/** The topic for forwarded membership requests. `petition` is their wire name. */
export const MEMBERSHIP_REQUEST_TOPIC = 'roster/petition';
/** The topic on which an issuer is asked whether it has revoked an invitation. */
export const INVITATION_TOPIC = 'roster/invitation';

/** How long to wait for a leader. The requester waits 8 s in all, and one response may take 5 s. */
const LEADER_WAIT_MS = 3_000;
const POLL_MS = 200;
/** How long an entry that the leader already has may take to reach this host. */
const ENTRY_MS = 2_000;
/** All hosts of an invitation may leave at once, when their pool is scaled down. */
const LEAVE_ROUNDS = LIMITS.invitationHosts;

/**
 * The errors that a host sees right after its removal, and how long the host then waits for the
 * roster entry that confirms the removal.
 */
const REMOVED_ERRORS: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
  'PEER_UNREACHABLE',
  'NOT_A_MEMBER',
]);
const REMOVAL_ENTRY_MS = 2_000;

/** Errors that indicate a leader change, after which the request is retried. */
const RETRY_REFUSALS: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
  'NOT_LEADER',
  'LEADERSHIP_LOST',
  'STALE_TERM',
]);

/**
 * Errors for which a retry is pointless, even with another member. CONFLICT is not listed, because
 * it may be temporary. It may also mean that the host is already a member, which the host learns at
 * its next roster sync.
 */
const FINAL_REFUSALS: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
  'INVALID_INVITATION',
  'INVITATION_FOREIGN',
  'INVITATION_EXPIRED',
  'INVITATION_REVOKED',
  'INVITATION_USED',
  'REFUSED_BY_POLICY',
]);

/** Whether a joining host should give up, rather than ask another member or try again later. */
export const isFinalRefusal = (code: ErrorCode): boolean => FINAL_REFUSALS.has(code);

export class MembershipRequests {
  readonly #deps: JoinDeps;
  readonly #decider: MembershipDecider;

  constructor(deps: JoinDeps) {
    this.#deps = deps;
    this.#decider = new MembershipDecider(deps);
  }

  /**
   * Serves a request that came directly from its author.
   * @param remote the peer, as authenticated by Noise.
   * @returns the encoded response, which may be a refusal. Never rejects.
   */
  serveJoin(bytes: Uint8Array, remote: PeerId): Promise<Uint8Array> {
    return this.#respond(remote, undefined, bytes, async (request) => {
      if (request.peer !== remote) {
        throw new BzzzError('INVALID_INVITATION', 'the request is for a different host', {
          why: `the request was created by ${request.peer} but sent by ${remote}`,
          hint: 'run `bzzz invite` on a voter to create an invitation for this host',
        });
      }
      return request.kind === 'list'
        ? this.#serveList(request)
        : this.#decideOrForward(bytes, request);
    });
  }

  /** The list names all users, so only a host with a usable invitation may read it. */
  async #serveList(request: ListRequest): Promise<MembershipResponse> {
    const { roster, readAccessList } = this.#deps;
    await this.#decider.checkInvitation({ ...request, kind: 'join' });
    const accessList = await readAccessList?.(request.hash);
    return { ok: true, epoch: roster.view.epoch, entries: [], ...(accessList && { accessList }) };
  }

  /**
   * Serves a request that another member has forwarded. It is never forwarded a second time.
   * @param from the authenticated forwarding member.
   */
  serveForwarded(bytes: Uint8Array, from: PeerId): Promise<Uint8Array> {
    return this.#respond(undefined, from, bytes, async (request) => {
      const { roster } = this.#deps;
      if (roster.view.statusOf(from) !== 'member') {
        throw new BzzzError('NOT_A_MEMBER', `${from} is not a member of the cluster`);
      }
      if (request.kind === 'list')
        throw new BzzzError('BAD_MESSAGE', 'a request for the access list cannot be forwarded');
      if (roster.canCertify) return this.#decider.decide(request, bytes);
      const electing = roster.hasCertifier && roster.view.voters.includes(roster.self);
      throw new BzzzError(
        electing ? 'NOT_LEADER' : 'NOT_A_VOTER',
        `${roster.self} cannot change the cluster membership`,
      );
    });
  }

  /**
   * Tells another member the status of an invitation that this node issued.
   * @throws BAD_MESSAGE or NOT_A_MEMBER.
   */
  async serveQuery(bytes: Uint8Array, from: PeerId): Promise<Uint8Array> {
    const { roster, invitations } = this.#deps;
    if (roster.view.statusOf(from) !== 'member') {
      throw new BzzzError('NOT_A_MEMBER', `${from} is not a member of the cluster`);
    }
    return encodeReply(await invitations.statusOf(decodeQuery(bytes)));
  }

  /**
   * Removes this node from the roster. A leader first transfers leadership and lets its successor
   * commit the removal, so that the cluster is not left without a leader.
   * @returns the epoch of the removal.
   * @throws REFUSED_BY_POLICY if this node is the only voter; NOT_A_MEMBER, PEER_UNREACHABLE or
   * NO_LEADER.
   */
  async leave(): Promise<Epoch> {
    const { roster, handOver } = this.#deps;
    const { view, self } = roster;
    const member = view.members.get(self);
    if (member === undefined)
      throw new BzzzError('NOT_A_MEMBER', 'this host is not a member of the cluster');
    const change = { kind: 'remove', peer: self, reason: 'left' } as const;
    if (roster.canCertify && view.voters.length === 1)
      return (await roster.propose(change)).body.epoch;
    if (roster.canCertify) await handOver?.();
    return this.#untilLeft(() => this.#requestLeave(member.since));
  }

  /** Signs the request again whenever another entry has come first, and voided its endorsement. */
  async #requestLeave(since: Epoch): Promise<Epoch> {
    const { roster, signer, clock } = this.#deps;
    const change = { kind: 'remove', peer: roster.self, reason: 'left' } as const;
    for (let round = 1; ; round++) {
      const { clusterId, hardenedAt, head: prev, epoch: have } = roster.view;
      const request = encodeLeave(clusterId, signer, {
        since,
        have,
        ...(hardenedAt && { endorsement: signEndorsement(clusterId, signer, { prev, change }) }),
      });
      const response = await this.#decideOrForward(request, undefined);
      if (response.ok) return response.epoch;
      const isSameHead = (): boolean => equalBytes(prev, roster.view.head);
      const until = clock.now() + (response.error.code === 'BAD_MESSAGE' ? ENTRY_MS : 0);
      while (isSameHead() && clock.now() < until) await pause(clock, POLL_MS);
      if (isSameHead() || round === LEAVE_ROUNDS) throw BzzzError.fromShape(response.error);
    }
  }

  /**
   * Sends the request to leave and waits for its outcome. Members disconnect a host as soon as they
   * learn that it has left, so the response may be lost. The roster entry that removes this host
   * still arrives, and counts as the response.
   */
  async #untilLeft(send: () => Promise<Epoch>): Promise<Epoch> {
    const { roster, clock } = this.#deps;
    const removal = Promise.withResolvers<Epoch>();
    const stop = roster.onChange((view) => {
      if (roster.status === 'removed') removal.resolve(view.epoch);
    });
    const responded = send().catch(async (thrown: unknown) => {
      if (REMOVED_ERRORS.has(toBzzzError(thrown).code)) await pause(clock, REMOVAL_ENTRY_MS);
      throw thrown;
    });
    return Promise.race([removal.promise, responded]).finally(stop);
  }

  /**
   * Decides a request here if possible. Otherwise forwards it until another member decides it.
   * @param request the decoded request, or undefined if this node must not decide it.
   */
  async #decideOrForward(
    bytes: Uint8Array,
    request: MembershipRequest | undefined,
  ): Promise<MembershipResponse> {
    const { roster, clock, log } = this.#deps;
    const until = clock.now() + LEADER_WAIT_MS;
    for (;;) {
      if (request !== undefined && roster.canCertify) return this.#decider.decide(request, bytes);
      if (roster.status !== 'member') {
        throw new BzzzError('NOT_A_MEMBER', 'this host is not a member of the cluster', {
          hint: 'send the request to a cluster member',
        });
      }
      const response = await this.#forwardToVoters(bytes);
      if (typeof response !== 'string') return response;
      const { voters } = roster.view;
      const why = `the voters are ${voters.join(', ')}`;
      if (response === 'silence') {
        log.warn(
          { voters, hint: 'start the offline voters (run `bzzz roster` to list them)' },
          'no voter is available to handle a join or leave request',
        );
        throw new BzzzError('PEER_UNREACHABLE', 'all voters are unreachable', {
          why,
          hint: 'start the daemon on a voter; the request is retried automatically',
        });
      }
      if (clock.now() >= until)
        throw new BzzzError('NO_LEADER', 'the cluster has no leader', { why });
      if (response === 'electing') await pause(clock, POLL_MS);
    }
  }

  /** Asks the leader, then each other voter in turn, until one decides or the leader changes. */
  async #forwardToVoters(
    request: Uint8Array,
  ): Promise<MembershipResponse | 'electing' | 'replaced' | 'silence'> {
    const { roster, leader, wakeElection } = this.#deps;
    wakeElection?.();
    const known = leader?.();
    const targets = new Set(known === undefined ? [] : [known]);
    for (const voter of roster.view.voters) targets.add(voter);
    targets.delete(roster.self);
    // A sole voter may not have elected itself yet. It has nobody to ask and can only wait.
    let electing = roster.hasCertifier && targets.size === 0;
    for (const voter of targets) {
      const response = await this.#forwardTo(voter, request);
      if (response === undefined) continue;
      if (response === 'replaced') return response;
      if (!response.ok && RETRY_REFUSALS.has(response.error.code)) electing = true;
      else if (response.ok || response.error.code !== 'NOT_A_VOTER') {
        if (response.ok) await this.#tryAppend(response.entries);
        return response;
      }
    }
    return electing ? 'electing' : 'silence';
  }

  async #forwardTo(
    voter: PeerId,
    request: Uint8Array,
  ): Promise<MembershipResponse | 'replaced' | undefined> {
    const { forward, unlessReplaced } = this.#deps;
    // A voter can reject with any error code, so only the local election may report a replacement.
    let isRejected = false;
    try {
      const response = forward(voter, request).catch((thrown: unknown) => {
        isRejected = true;
        throw thrown;
      });
      return decodeMembershipResponse(await (unlessReplaced?.(response) ?? response));
    } catch (thrown) {
      const error = toBzzzError(thrown, 'PEER_UNREACHABLE').toShape();
      if (!isRejected && error.code === 'LEADERSHIP_LOST') return 'replaced';
      this.#deps.log.warn(
        { voter, error },
        'voter did not respond to a join or leave request; trying the other voters',
      );
      return undefined;
    }
  }

  /**
   * Appends a response's entries to the local roster if possible. This can fail, because the
   * entries start where the requester's roster ends, which may be ahead of this node's.
   */
  async #tryAppend(entries: readonly Uint8Array[]): Promise<void> {
    try {
      await this.#deps.roster.extend(entries);
    } catch (thrown) {
      const error = toBzzzError(thrown).toShape();
      this.#deps.log.debug(
        { error },
        'failed to append roster entries from a response; waiting for the next roster exchange',
      );
    }
  }

  async #respond(
    peer: PeerId | undefined,
    via: PeerId | undefined,
    bytes: Uint8Array,
    serve: (request: MembershipRequest | ListRequest) => Promise<MembershipResponse>,
  ): Promise<Uint8Array> {
    const { roster, log } = this.#deps;
    let request: MembershipRequest | ListRequest | undefined;
    try {
      request = decodeMembershipRequest(roster.view.clusterId, bytes);
      const response = await serve(request);
      if (!response.ok) {
        const { error } = response;
        this.#logRefusal(request, error.code, () =>
          log.warn({ peer, error }, 'voter rejected a join or leave request'),
        );
      }
      return encodeMembershipResponse(response);
    } catch (thrown) {
      const error = toBzzzError(thrown).toShape();
      this.#logRefusal(request, error.code, () =>
        log.warn({ peer, via, error }, 'rejected a join or leave request'),
      );
      return encodeMembershipResponse({ ok: false, error });
    }
  }

  /**
   * Calls `warn`, unless the refusal is a normal step of a join. Hosts that share an invitation
   * string cannot know which of its tickets are used, so they try one after another. The check runs
   * in the background, so that an unresponsive issuer does not delay the response.
   */
  #logRefusal(
    request: MembershipRequest | ListRequest | undefined,
    code: ErrorCode,
    warn: () => void,
  ): void {
    // The host repeats its request until then, and `bzzz status` reports it.
    if (code === 'APPROVAL_REQUIRED') return;
    if (code !== 'INVITATION_USED' || request === undefined || request.kind === 'leave') {
      warn();
      return;
    }
    const { log } = this.#deps;
    const { peer } = request;
    void this.#decider.hasTicketLeft({ ...request, kind: 'join' }).then((isLeft) => {
      if (isLeft) log.info({ peer }, 'a joining host tried a used ticket; another one is left');
      else warn();
    });
  }
}

/**
 * Appends the entries from the response to a join request that this host sent.
 * @returns whether this host is now a member, and its roster has reached the entry that the
 * invitation names (the checkpoint). If not, the next roster sync with a peer fetches the missing
 * entries.
 * @throws the voter's refusal; BAD_MESSAGE or ROSTER_FORK if the entries are invalid.
 */
export async function acceptJoinResponse(
  roster: RosterService,
  bytes: Uint8Array,
): Promise<boolean> {
  const response = decodeMembershipResponse(bytes);
  if (!response.ok) throw BzzzError.fromShape(response.error);
  await roster.extend(response.entries);
  return roster.status === 'member' && roster.checkpointReached;
}
