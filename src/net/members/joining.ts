/**
 * Client and server of the join protocol, by which a host with an invitation becomes a member. The
 * joining node retries its request with exponential back-off until it is admitted or a member
 * refuses it permanently. A non-member's refusal is never final. The server only passes requests to
 * `serveJoin`, which decides on them.
 *
 * The joining node asks known members, and peers that it dialled, all at once. Other connected
 * peers may be members that it does not know yet, so it asks them a few at a time, least recently
 * asked first.
 * @module
 */

import type { Connection, Stream } from '@libp2p/interface';
import { backoff } from '../../base/backoff.ts';
import { BoundedMap } from '../../base/bounded-map.ts';
import type { PeerId } from '../../base/brands.ts';
import { BzzzError, ERRORS, toBzzzError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import { Timer } from '../../base/task.ts';
import type { Invitation } from '../../roster/invitation.ts';
import { isFinalRefusal } from '../../roster/join.ts';
import { encodeMembershipResponse } from '../../roster/join-wire.ts';
import { idOf, type ProtocolHost } from '../common/connections.ts';
import type { NetEnv } from '../common/env.ts';
import { frameStream } from '../wire/frames.ts';
import type { JoinPort } from './ports.ts';
import type { VersionCheck } from './version-check.ts';

export interface JoiningOptions {
  /** The protocol id. */
  readonly protocol: string;
}

export interface JoiningDeps extends NetEnv {
  readonly host: ProtocolHost;
  readonly versions: Pick<VersionCheck, 'check'>;
  /** Returns a random number in [0, 1). */
  readonly jitter: () => number;
  readonly serveJoin: (request: Uint8Array, from: PeerId) => Promise<Uint8Array>;
  /** This node's own join request; absent if it is already a member. */
  readonly own: JoinPort | undefined;
  readonly syncRoster: (peer: PeerId) => Promise<void>;
  readonly isAdmitted: () => boolean;
  /** Only a member's refusal is final. */
  readonly isMember: (peer: PeerId) => boolean;
  readonly invitation: Pick<Invitation, 'issuer' | 'members'> | undefined;
  /** Describes the wait while the inviter is not connected. */
  readonly missingInviter: () => { readonly text: string; readonly remedy: string } | undefined;
  /** Called once, on a final refusal. */
  readonly onRefused: (reason: BzzzError) => void;
}

/**
 * Response timeout. It leaves the member time to forward the request to the cluster's leader, and
 * the leader time to write to disk.
 */
const RESPONSE_MS = 8_000;
/** The most concurrent requests to unknown inbound peers, which may never respond. */
const MAX_UNKNOWN_PEERS = 4;
/** Back-off between rounds of requests. */
const RETRY_MS = { first: 500, longest: 15_000 };
/** While operators have yet to approve this host, the back-off stays at this round. */
const APPROVAL_ROUND = 2;
/** When to log that the inviter is missing. */
const REMINDER_MS = { first: 3_000, every: 300_000 };
/** How long another member's refusal waits for a connection to the inviter. */
const INVITER_MS = 10_000;
const REQUEST_BYTES = 16_384;

/** From `start` on, serves join requests and sends this node's own if it has one. */
export class Joining {
  readonly #options: JoiningOptions;
  readonly #deps: JoiningDeps;
  readonly #onConnect = (): void => this.#schedule(0);
  readonly #timer: Timer;
  /** Peers with a request outstanding. */
  readonly #pending = new Set<PeerId>();
  /** The serial number of the last request to each peer. */
  readonly #lastRequest = new BoundedMap<PeerId, number>(LIMITS.rosterMembers);
  #requests = 0;
  #warned = false;
  #round = 0;
  #remindAt: number | undefined;
  #failure: string | undefined;
  #hasInviterRefused = false;
  #firstRefusalAt: number | undefined;
  #done = false;
  #needsApproval = false;

  constructor(options: JoiningOptions, deps: JoiningDeps) {
    this.#options = options;
    this.#deps = deps;
    this.#timer = new Timer(deps.clock);
  }

  /** Whether this node is still trying to join. */
  get isJoining(): boolean {
    return this.#deps.own !== undefined && !this.#done;
  }

  /** Whether the request waits for an operator to approve this host. */
  get needsApproval(): boolean {
    return this.#needsApproval && this.isJoining;
  }

  /** Why the last request to a member, or to a peer that this node dialled, failed. */
  get failure(): string | undefined {
    return this.#failure;
  }

  async start(): Promise<void> {
    const { host, own } = this.#deps;
    await host.handle(this.#options.protocol, (stream, c) => this.#serve(stream, c), {
      maxInboundStreams: 2,
      maxOutboundStreams: 2,
    });
    if (own === undefined) return;
    host.addEventListener('peer:connect', this.#onConnect);
    this.#schedule(0);
  }

  async stop(): Promise<void> {
    this.#end();
    await this.#deps.host.unhandle(this.#options.protocol);
  }

  async #serve(stream: Stream, connection: Connection): Promise<void> {
    const peer = idOf(connection.remotePeer);
    const frames = frameStream(stream, { maxBytes: REQUEST_BYTES, stepMs: LIMITS.directRequestMs });
    try {
      const request = await frames.read();
      const verdict = await this.#deps.versions.check(connection);
      if (verdict === 'closed') return;
      const response =
        verdict === 'accepted'
          ? await this.#deps.serveJoin(request, peer)
          : encodeMembershipResponse({ ok: false, error: verdict.toShape() });
      await frames.write(response);
      await frames.close();
    } catch (thrown) {
      const error = toBzzzError(thrown, 'BAD_MESSAGE');
      const { code, message } = error;
      this.#deps.log.warn(
        { peer, code, message },
        'a joining host disconnected before it received a response',
      );
      frames.abort(error);
    }
  }

  #schedule(ms: number): void {
    if (this.#done) return;
    this.#timer.set(ms, () => this.#runRound());
  }

  #runRound(): void {
    const { own, jitter, isAdmitted } = this.#deps;
    if (own === undefined || this.#done) return;
    if (isAdmitted()) {
      this.#end();
      return;
    }
    this.#checkClock(own);
    this.#remind();
    for (const connection of this.#pickPeers()) void this.#request(own, connection);
    const pause = backoff(this.#round++, RETRY_MS.first, RETRY_MS.longest);
    this.#schedule(pause * (0.5 + jitter() / 2));
  }

  #remind(): void {
    const { clock, log, missingInviter } = this.#deps;
    this.#remindAt ??= clock.now() + REMINDER_MS.first;
    if (clock.now() < this.#remindAt || this.#needsApproval) return;
    const wait = missingInviter();
    if (wait === undefined) return;
    this.#remindAt = clock.now() + REMINDER_MS.every;
    log.warn({ reason: wait.text, hint: wait.remedy }, 'this host has not joined the cluster yet');
  }

  /** Picks the peers to ask in this round, and returns one connection to each. */
  #pickPeers(): readonly Connection[] {
    const { host, isMember } = this.#deps;
    const open = host
      .getConnections()
      .filter((c) => c.status === 'open' && !this.#pending.has(idOf(c.remotePeer)));
    const peers = [...new Map(open.map((c) => [idOf(c.remotePeer), c])).entries()];
    const isChosen = ([peer, { direction }]: readonly [PeerId, Connection]): boolean =>
      isMember(peer) || direction === 'outbound';
    const lastRequestAt = (peer: PeerId): number => this.#lastRequest.get(peer) ?? 0;
    const others = peers.filter((entry) => !isChosen(entry));
    others.sort(([a], [b]) => lastRequestAt(a) - lastRequestAt(b));
    const free = Math.max(0, MAX_UNKNOWN_PEERS - this.#pending.size);
    return [...peers.filter(isChosen), ...others.slice(0, free)].map(
      ([, connection]) => connection,
    );
  }

  /**
   * Warns if the invitation has expired by this host's clock. The request is sent anyway, because
   * members check the expiry by their own clocks.
   */
  #checkClock({ expiresAt }: JoinPort): void {
    if (this.#warned || this.#deps.clock.wallMs() <= expiresAt) return;
    this.#warned = true;
    const expired = new Date(expiresAt).toISOString();
    const fields = { expired, now: new Date(this.#deps.clock.wallMs()).toISOString() };
    this.#deps.log.warn(
      { ...fields, hint: "check this host's clock" },
      "the invitation has expired according to this host's clock; trying to join anyway",
    );
  }

  async #request(own: JoinPort, connection: Connection): Promise<void> {
    const peer = idOf(connection.remotePeer);
    this.#pending.add(peer);
    this.#lastRequest.set(peer, ++this.#requests);
    const { ticket } = own;
    try {
      if ((await this.#deps.versions.check(connection)) !== 'accepted') return;
      if (own.needsSync()) await this.#deps.syncRoster(peer);
      const verdict = await own.vetting?.vet({
        peerId: peer,
        syncRoster: () => this.#deps.syncRoster(peer),
        fetchList: (hash) => own.fetchList(hash, (bytes) => this.#call(connection, bytes)),
      });
      if (verdict === 'refused') return this.#end();
      if (verdict === 'undecided') return;
      const admitted = await own.accept(await this.#call(connection, own.request()));
      this.#deps.log.info({ peer, admitted }, 'received a response to the join request');
    } catch (thrown) {
      const error = toBzzzError(thrown, 'PEER_UNREACHABLE');
      const { code, message, why } = error;
      if (this.#done || this.#deps.isAdmitted()) return;
      // The peer chooses the message, which must not appear among this host's own advice.
      if (this.#deps.isMember(peer) || connection.direction === 'outbound')
        this.#failure = ERRORS[code].means;
      if (peer === this.#deps.invitation?.issuer && isFinalRefusal(code))
        this.#hasInviterRefused = true;
      const isFinal = isFinalRefusal(code) && this.#canRefuse(peer);
      if (isFinal && code === 'INVITATION_USED' && own.skip(ticket)) this.#schedule(0);
      else if (isFinal) this.#refuse(this.#withLocalTime(error));
      else if (code === 'APPROVAL_REQUIRED') this.#awaitApproval();
      else
        this.#deps.log.warn({ peer, code, message, why }, 'failed to join the cluster; retrying');
    } finally {
      this.#pending.delete(peer);
      if (this.#deps.isAdmitted()) this.#end();
    }
  }

  /**
   * Invitations name the same few members, so a faulty one could end every join. Its refusal counts
   * only if the inviter agrees or cannot be reached.
   */
  #canRefuse(peer: PeerId): boolean {
    const { clock, invitation, isMember, missingInviter } = this.#deps;
    if (!isMember(peer)) return false;
    if (this.#hasInviterRefused || !invitation?.members?.some(({ peerId }) => peerId === peer))
      return true;
    this.#firstRefusalAt ??= clock.now();
    return missingInviter() !== undefined && clock.now() - this.#firstRefusalAt >= INVITER_MS;
  }

  async #call(connection: Connection, request: Uint8Array): Promise<Uint8Array> {
    const signal = AbortSignal.timeout(LIMITS.directRequestMs);
    const stream = await connection.newStream(this.#options.protocol, { signal });
    const frames = frameStream(stream, { maxBytes: LIMITS.rosterFrameBytes, stepMs: RESPONSE_MS });
    try {
      await frames.write(request);
      const response = await frames.read();
      // The response counts even if the peer disconnects now.
      frames.close().catch((thrown: unknown) => frames.abort(toBzzzError(thrown)));
      return response;
    } catch (thrown) {
      frames.abort(toBzzzError(thrown));
      throw thrown;
    }
  }

  #awaitApproval(): void {
    if (!this.#needsApproval) this.#deps.log.info({}, 'waiting for the approval of a second host');
    this.#needsApproval = true;
    this.#round = Math.min(this.#round, APPROVAL_ROUND);
  }

  /** Adds this host's time to an INVITATION_EXPIRED error, because either clock may be wrong. */
  #withLocalTime(error: BzzzError): BzzzError {
    if (error.code !== 'INVITATION_EXPIRED') return error;
    const now = new Date(this.#deps.clock.wallMs()).toISOString();
    return new BzzzError(error.code, error.message, {
      why: `${error.why} (the time on this host is ${now})`,
      hint: 'correct the clock if it is wrong, or run `bzzz invite` on the same inviting host to create a new invitation',
    });
  }

  #refuse(reason: BzzzError): void {
    if (this.#done) return;
    this.#end();
    const { code, message, why, hint } = reason;
    this.#deps.log.error({ code, message, why, hint }, 'the cluster rejected the join request');
    this.#deps.onRefused(reason);
  }

  #end(): void {
    this.#done = true;
    this.#timer.clear();
    this.#deps.host.removeEventListener('peer:connect', this.#onConnect);
  }
}
