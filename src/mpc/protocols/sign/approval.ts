/**
 * An operator's decision about a signing session of a key with policy `approve`, for this node
 * alone. `sessions/approvals.ts` keeps the answer for the next session of the same request, which
 * begins with it.
 *
 * | state    | approve  | deny     | the session ends |
 * | -------- | -------- | -------- | ---------------- |
 * | waiting  | approved | denied   | over             |
 * | approved | CONFLICT | denied   | approved         |
 * | denied   | CONFLICT | CONFLICT | denied           |
 * | over     | CONFLICT | CONFLICT | over             |
 *
 * A yes can be taken back until the session ends; a share that has left stays where it is.
 * @module
 */
import { toHex } from '../../../base/bytes.ts';
import { BzzzError } from '../../../base/errors.ts';
import type { ApprovalView } from '../../api/responses.ts';
import type { SigningRequest } from '../../policy/request.ts';
import type { SignedProposal, SignProposal } from '../../types.ts';

/** One question to the operator of this node. */
export class Approval {
  readonly #requested: Omit<ApprovalView, 'state' | 'reason'>;
  readonly #changed: (document: ApprovalView) => void;
  #state: ApprovalView['state'] = 'waiting';
  #reason: string | undefined;
  #ended = false;

  /**
   * @param isApproved whether the operator said yes in an earlier session of the request.
   * @param changed is called with every state but the first.
   */
  constructor(
    { proposal }: SignedProposal<SignProposal>,
    { key, message, parsed, meta }: SigningRequest,
    isApproved: boolean,
    changed: (document: ApprovalView) => void,
  ) {
    this.#requested = {
      key: key.name,
      purpose: proposal.purpose,
      requester: proposal.proposer,
      messageHash: toHex(proposal.messageHash),
      messageSize: message.length,
      what: parsed(),
      ...(meta === undefined ? {} : { meta }),
    };
    this.#changed = changed;
    if (isApproved) this.#state = 'approved';
  }

  get document(): ApprovalView {
    const reason = this.#reason;
    return { state: this.#state, ...this.#requested, ...(reason === undefined ? {} : { reason }) };
  }

  /** Whether an answer still counts. */
  get waits(): boolean {
    return this.#state === 'waiting';
  }

  /** @throws CONFLICT. */
  approve(): void {
    this.#check(this.waits);
    this.#set('approved');
  }

  /** @throws CONFLICT. */
  deny(reason: string): void {
    this.#check(this.waits || (this.#state === 'approved' && !this.#ended));
    this.#reason = reason;
    this.#set('denied');
  }

  /** The session has ended, with or without an answer. */
  end(): void {
    this.#ended = true;
    if (this.waits) this.#set('over');
  }

  #check(counts: boolean): void {
    if (counts) return;
    throw new BzzzError('CONFLICT', `the session waits for no answer: it is ${this.#state}`, {
      hint: '`bzzz session ls` shows what waits',
    });
  }

  #set(state: ApprovalView['state']): void {
    this.#state = state;
    this.#changed(this.document);
  }
}
