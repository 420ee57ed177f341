/**
 * The operator's side of manual approval: lists, shows, approves and denies signing requests for
 * keys with the policy `approve`. If a signing session expires, its request continues in a new
 * session. The operator may give the id of any of the request's sessions, and the decision applies
 * to the session that is running.
 * @module
 */

import type { SessionId } from '../../../base/brands.ts';
import { toHex } from '../../../base/bytes.ts';
import { BzzzError } from '../../../base/errors.ts';
import type { Content } from '../../policy/request.ts';
import { isSigning, requestTagOf } from '../../proposal.ts';
import type { Decisions } from '../../runtime/decisions.ts';
import type { PartyDeps } from '../../runtime/ports.ts';
import { isSameApprovalScope } from '../../sessions/approvals.ts';
import type { Approver } from '../../sessions/approver.ts';
import type { KnownSession } from '../../sessions/store.ts';
import { tooLate } from '../../sessions/too-late.ts';
import { optionFields, optionsOf } from '../../signing-options.ts';
import type { SignedProposal, SignProposal } from '../../types.ts';
import type { SigningSession } from './session.ts';
import type { SigningSessions } from './sessions.ts';

/** A message to sign. If the message is a hash, this includes the data that was hashed. */
export interface MessageContent extends Omit<Content, 'message'> {
  readonly message: Uint8Array;
}

export class Approvals {
  readonly #deps: PartyDeps;
  readonly #sessions: SigningSessions;
  readonly #decisions: Decisions;

  constructor(deps: PartyDeps, sessions: SigningSessions, decisions: Decisions) {
    this.#decisions = decisions;
    this.#deps = deps;
    this.#sessions = sessions;
  }

  /** The sessions that wait for this host's operator, oldest first. */
  waiting(): readonly SessionId[] {
    return this.#sessions
      .list()
      .filter(({ approval }) => approval?.state === 'waiting')
      .map(({ sid }) => sid);
  }

  isApproved(sid: SessionId): boolean {
    return this.#sessions.find(sid)?.approval?.state === 'approved';
  }

  /** The operator's stored decision that would apply to the request's next session. */
  decision(signed: SignedProposal): 'yes' | 'no' | undefined {
    const { sessions, clock } = this.#deps;
    if (!isSigning(signed)) return undefined;
    return sessions.approvals.find(signed.proposal, clock.wallMs())?.answer;
  }

  /**
   * Returns the message of an active session. Only its hash is stored on disk.
   * @throws NOT_FOUND if the message is not in memory; TOO_LARGE above 1 MiB.
   */
  content(sid: SessionId): MessageContent {
    const session = this.#sessions.find(sid);
    if (session !== undefined) {
      const { message, shown } = session.content;
      if (message instanceof Uint8Array) return { message, shown };
      throw new BzzzError(
        'TOO_LARGE',
        `the message is too large to display (${message.length} bytes)`,
        {
          why: 'only messages up to 1 MiB can be displayed',
          hint: 'compare the SHA-256 hash in `bzzz session show` with the hash of the file',
        },
      );
    }
    throw new BzzzError(
      'NOT_FOUND',
      `the message of session ${sid} is not available on this host`,
      {
        why: 'messages are kept only in memory, and only while a signing session is running',
        hint: 'get the message from the host that requested the signature',
      },
    );
  }

  /**
   * Returns the session to which a decision about `known` applies.
   * @throws CONFLICT if the request has no signing session in memory.
   */
  current({ signed, view }: KnownSession): SigningSession {
    const { sid } = signed;
    const session = this.#sessions.find(sid);
    const next =
      session?.ended === false || !isSigning(signed) ? undefined : this.#nextOf(signed.proposal);
    const found = next ?? session;
    if (found !== undefined) return found;
    throw new BzzzError(
      'CONFLICT',
      `session ${sid} is not waiting for approval (state: ${view.state})`,
      {
        hint: 'run `bzzz session ls` to list pending approvals',
      },
    );
  }

  /**
   * Denies a request, or revokes its approval. This host withdraws from the sessions at once, and
   * the denial is on disk when the promise resolves.
   * @returns the last session that was denied.
   * @throws CONFLICT if there is nothing to deny, or if it is too late; DISK_FAILED.
   */
  async deny(known: KnownSession, approver: Approver): Promise<SessionId> {
    const { signed } = known;
    const denied = isSigning(signed) ? await this.#denyAll(signed, approver) : undefined;
    if (known.view.state === 'completed') throw tooLate(signed.sid, 'it has completed');
    // There was nothing to deny. This call throws a CONFLICT that explains why.
    if (denied === undefined) this.current(known).deny(approver);
    return denied ?? signed.sid;
  }

  /**
   * Denies the request's session that waits for a decision, and also every running session that
   * relies on an earlier approval of the same request.
   */
  async #denyAll(
    signed: SignedProposal<SignProposal>,
    approver: Approver,
  ): Promise<SessionId | undefined> {
    const { sessions, keyring, clock, log, emit } = this.#deps;
    const { proposal } = signed;
    const running = this.#running(proposal).filter(({ approval, signed: { proposal: other } }) =>
      approval?.state === 'waiting'
        ? requestTagOf(other) === requestTagOf(proposal)
        : approval?.state === 'approved',
    );
    // A denial may be repeated, because the first one may not have reached the disk.
    if (running.length === 0 && this.decision(signed) === undefined) return undefined;
    for (const session of running) session.deny(approver);
    const last = running.at(-1)?.signed ?? signed;
    await sessions.approvals.put(last.proposal, { answer: 'no', ...approver }, clock.wallMs());
    if (running.some(({ hasReleasedShare }) => hasReleasedShare)) {
      throw tooLate(last.sid, 'this host has withdrawn, but had already sent its signature share');
    }
    if (running.length > 0) return last.sid;
    const { keyId, purpose, proposer: requester, messageHash } = proposal;
    const key = keyring.byId(keyId)?.key.name;
    const request = { key, purpose, requester, messageHash: toHex(messageHash) };
    const event = {
      sessionId: last.sid,
      state: 'denied',
      ...request,
      ...optionFields(optionsOf(proposal)),
      ...approver,
    };
    this.#decisions.publish(last.sid, { state: 'denied', ...approver });
    log.info(event, 'approval: denied');
    emit('session.approval', event);
    return last.sid;
  }

  /** The running session of the same client request. */
  #nextOf(proposal: SignProposal): SigningSession | undefined {
    const tag = requestTagOf(proposal);
    return this.#running(proposal).find((session) => requestTagOf(session.signed.proposal) === tag);
  }

  /** The running sessions to which a decision about `proposal` may apply. */
  #running(proposal: SignProposal): readonly SigningSession[] {
    return this.#sessions
      .running()
      .filter((session) => isSameApprovalScope(session.signed.proposal, proposal));
  }
}
