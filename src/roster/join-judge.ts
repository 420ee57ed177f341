/**
 * Decides requests to join or leave the cluster, on the leader or the sole voter. It asks the
 * invitation's issuer whether it was revoked, applies the rules in join-rules.ts, and proposes the
 * roster change.
 * @module
 */
import type { Epoch, PeerId } from '../base/brands.ts';
import { BzzzError, type ErrorCode, toBzzzError } from '../base/errors.ts';
import type { Clock, Logger } from '../base/ports.ts';
import { entriesFrom } from './chain.ts';
import type { InvitationBook } from './invitation-book.ts';
import { decodeReply, encodeQuery, type TokenStatus } from './invitation-wire.ts';
import { type Decision, decideJoin, decideLeave } from './join-rules.ts';
import type { Answer, JoinPetition, Petition } from './join-wire.ts';
import type { RosterService } from './service.ts';

export interface DeciderDeps {
  readonly roster: RosterService;
  readonly invitations: InvitationBook;
  readonly clock: Clock;
  readonly logger: Logger;
  /**
   * Sends a status query to an invitation's issuer, and rejects if it is unreachable. Absent when
   * elections are disabled, in which case this node accepts only its own invitations.
   */
  readonly askIssuer?: (issuer: PeerId, query: Uint8Array) => Promise<Uint8Array>;
}

/** Proposal errors that may mean that the same request has already been granted. */
const MAY_BE_DONE: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
  'CONFLICT',
  'NOT_FOUND',
  'INVITATION_USED',
]);

export class PetitionDecider {
  readonly #deps: DeciderDeps;

  constructor(deps: DeciderDeps) {
    this.#deps = deps;
  }

  /**
   * Decides a request. Call it only if `roster.canCertify`.
   * @throws the reason for a refusal, or the error of the proposal.
   */
  async decide(petition: Petition): Promise<Answer> {
    const { roster, invitations } = this.#deps;
    let epoch: Epoch;
    if (petition.kind === 'leave') {
      epoch = await this.#make(() => decideLeave(roster.chain, petition));
    } else if (petition.issuer === roster.self) {
      epoch = await invitations.using(petition.token.id, (book) => this.#admit(petition, book));
    } else {
      // Skip the query if the outcome does not depend on the issuer's response.
      const ruling = this.#judge(petition, 'issued');
      if (ruling.kind === 'already') epoch = ruling.epoch;
      else epoch = await this.#admit(petition, await this.#askIssuer(petition));
    }
    return { ok: true, epoch, entries: entriesFrom(roster.chain, petition.have + 1) };
  }

  #admit(petition: JoinPetition, book: TokenStatus | 'silent'): Promise<Epoch> {
    return this.#make(() => this.#judge(petition, book));
  }

  #judge(petition: JoinPetition, book: TokenStatus | 'silent'): Decision {
    const { roster, clock } = this.#deps;
    return decideJoin(roster.chain, petition, { nowMs: clock.wallMs(), book });
  }

  /**
   * Proposes the decided change. If the proposal is refused, decides again, because a duplicate of
   * the request may have been granted in the meantime.
   */
  async #make(judge: () => Decision): Promise<Epoch> {
    const { roster, logger } = this.#deps;
    const ruling = judge();
    if (ruling.kind === 'already') return ruling.epoch;
    try {
      const { body } = await roster.propose(ruling.change, ruling.invitationId);
      logger.info({ epoch: body.epoch, ...body.change }, 'roster changed on request');
      return body.epoch;
    } catch (thrown) {
      if (!(thrown instanceof BzzzError && MAY_BE_DONE.has(thrown.code))) throw thrown;
      const now = judge();
      if (now.kind === 'already') return now.epoch;
      throw thrown;
    }
  }

  async #askIssuer({ issuer, token }: JoinPetition): Promise<TokenStatus | 'silent'> {
    const { askIssuer, logger } = this.#deps;
    if (askIssuer === undefined) return 'silent';
    try {
      return decodeReply(await askIssuer(issuer, encodeQuery(token.id)));
    } catch (thrown) {
      const error = toBzzzError(thrown, 'PEER_UNREACHABLE').toShape();
      logger.warn(
        { issuer, error, hint: 'start the daemon of that host' },
        'the host that gave an invitation did not answer, and only it knows whether it holds',
      );
      return 'silent';
    }
  }
}
