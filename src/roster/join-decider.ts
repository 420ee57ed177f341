/**
 * Decides requests to join or leave the cluster. It runs on the leader, or on the only voter if
 * there is just one. For a join, it asks the member that issued the invitation whether the
 * invitation was revoked. It then applies the rules in join-rules.ts, and proposes the change to
 * the roster (the cluster's membership log).
 * @module
 */
import type { Epoch, PeerId } from '../base/brands.ts';
import { BzzzError, type ErrorCode, toBzzzError } from '../base/errors.ts';
import type { Env } from '../base/ports.ts';
import { entriesFrom } from './chain.ts';
import type { InvitationStore } from './invitation-store.ts';
import { decodeReply, encodeQuery, type TokenStatus } from './invitation-wire.ts';
import { type Decision, decideJoin, decideLeave, nextTicketId } from './join-rules.ts';
import type { JoinRequest, MembershipRequest, MembershipResponse } from './join-wire.ts';
import type { Evidence, RosterService } from './service.ts';

export interface DeciderDeps extends Pick<Env, 'clock' | 'log'> {
  readonly roster: RosterService;
  readonly invitations: InvitationStore;
  /**
   * Sends a status query to an invitation's issuer, and rejects if the issuer is unreachable.
   * Absent when elections are disabled, in which case this node accepts only its own invitations.
   */
  readonly askIssuer?: (issuer: PeerId, query: Uint8Array) => Promise<Uint8Array>;
}

/** Proposal errors that may mean that the same request has already been granted. */
const MAYBE_GRANTED: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
  'CONFLICT',
  'NOT_FOUND',
  'INVITATION_USED',
]);

export class MembershipDecider {
  readonly #deps: DeciderDeps;

  constructor(deps: DeciderDeps) {
    this.#deps = deps;
  }

  /**
   * Decides a request. Call it only if this node may decide roster changes (`roster.canCertify`).
   * @param bytes its encoding, which endorsers verify themselves.
   * @throws the reason for a refusal, or the error of the proposal.
   */
  async decide(request: MembershipRequest, bytes: Uint8Array): Promise<MembershipResponse> {
    const { roster, invitations } = this.#deps;
    let epoch: Epoch;
    if (request.kind === 'leave') {
      epoch = await this.#propose(() => decideLeave(roster.chain, request), {
        endorsement: request.endorsement,
      });
    } else if (request.issuer === roster.self) {
      epoch = await invitations.using(request.token.id, (tokenStatus) =>
        this.#admit(request, bytes, tokenStatus),
      );
    } else {
      // Try the most favourable status first. If the request is refused even then, or was already
      // granted, the issuer need not be asked.
      const decision = this.#decideJoin(request, 'issued');
      if (decision.kind === 'already') epoch = decision.epoch;
      else epoch = await this.#admit(request, bytes, await this.#askIssuer(request));
    }
    return { ok: true, epoch, entries: entriesFrom(roster.chain, request.have + 1) };
  }

  /** Any member may call this. @throws the reason why the invitation would not admit the host. */
  async checkInvitation(request: JoinRequest): Promise<void> {
    const { roster, invitations } = this.#deps;
    if (this.#decideJoin(request, 'issued').kind === 'already') return;
    const isOwn = request.issuer === roster.self;
    const status = await (isOwn
      ? invitations.statusOf(request.token.id)
      : this.#askIssuer(request));
    this.#decideJoin(request, status);
  }

  /**
   * Whether the request's invitation string has another ticket that the host can use. Any member
   * may call this. It returns false if the issuer cannot be asked, and never rejects.
   */
  async hasTicketLeft(request: JoinRequest): Promise<boolean> {
    const { roster, invitations, askIssuer, clock, log } = this.#deps;
    const { issuer, token } = request;
    const id = nextTicketId(roster.chain, request);
    if (id === undefined || clock.wallMs() > token.expiresAt) return false;
    try {
      if (issuer === roster.self) return (await invitations.statusOf(id)) === 'issued';
      if (askIssuer === undefined) return false;
      return decodeReply(await askIssuer(issuer, encodeQuery(id))) === 'issued';
    } catch (thrown) {
      const error = toBzzzError(thrown, 'PEER_UNREACHABLE').toShape();
      log.debug({ issuer, error }, 'failed to check whether the invitation has an unused ticket');
      return false;
    }
  }

  #admit(
    request: JoinRequest,
    bytes: Uint8Array,
    tokenStatus: TokenStatus | 'silent',
  ): Promise<Epoch> {
    return this.#propose(() => this.#decideJoin(request, tokenStatus), { request: bytes });
  }

  #decideJoin(request: JoinRequest, tokenStatus: TokenStatus | 'silent'): Decision {
    const { roster, clock } = this.#deps;
    return decideJoin(roster.chain, request, { nowMs: clock.wallMs(), tokenStatus });
  }

  /**
   * Proposes the decided change. If the proposal is refused, decides again, because a duplicate of
   * the request may have been granted in the meantime.
   */
  async #propose(decide: () => Decision, evidence: Evidence): Promise<Epoch> {
    const { roster, log } = this.#deps;
    const decision = decide();
    if (decision.kind === 'already') return decision.epoch;
    try {
      const { body } = await roster.propose(decision.change, decision.invitationId, evidence);
      log.info({ epoch: body.epoch, ...body.change }, 'applied requested membership change');
      return body.epoch;
    } catch (thrown) {
      if (!(thrown instanceof BzzzError && MAYBE_GRANTED.has(thrown.code))) throw thrown;
      const now = decide();
      if (now.kind === 'already') return now.epoch;
      throw thrown;
    }
  }

  async #askIssuer({ issuer, token }: JoinRequest): Promise<TokenStatus | 'silent'> {
    const { askIssuer, log } = this.#deps;
    if (askIssuer === undefined) return 'silent';
    try {
      return decodeReply(await askIssuer(issuer, encodeQuery(token.id)));
    } catch (thrown) {
      const error = toBzzzError(thrown, 'PEER_UNREACHABLE').toShape();
      log.warn(
        { issuer, error, hint: 'start the daemon on the issuing host' },
        'cannot check whether the invitation was revoked: the issuing host did not respond',
      );
      return 'silent';
    }
  }
}
