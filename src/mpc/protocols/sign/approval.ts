/**
 * Tracks whether this host's operator has approved one signing session, for a key with the policy
 * `approve`. The decision is also stored elsewhere, so that it carries over if the request is
 * retried in a new session.
 *
 * | State    | On approve | On deny  | When the session ends |
 * | -------- | ---------- | -------- | --------------------- |
 * | waiting  | approved   | denied   | over                  |
 * | approved | CONFLICT   | denied   | approved              |
 * | denied   | CONFLICT   | CONFLICT | denied                |
 * | over     | CONFLICT   | CONFLICT | over                  |
 *
 * An approval can be revoked until the session ends, but a signature share that was already sent
 * cannot be recalled.
 * @module
 */
import { toHex } from '../../../base/bytes.ts';
import { BzzzError } from '../../../base/errors.ts';
import type { ApprovalView } from '../../api/responses.ts';
import type { SigningRequest } from '../../policy/request.ts';
import type { Approver } from '../../sessions/approver.ts';
import { optionFields, optionsOf } from '../../signing-options.ts';
import type { SignedProposal, SignProposal } from '../../types.ts';

export class Approval {
  readonly #requested: Omit<ApprovalView, 'state' | 'by' | 'reason'>;
  readonly #changed: (document: ApprovalView) => void;
  #state: ApprovalView['state'] = 'waiting';
  #approver: Approver | undefined;
  #ended = false;

  /**
   * @param approver who approved an earlier session of the request, if anyone did.
   * @param changed is called on every change of state, but not for the initial state.
   */
  constructor(
    { proposal }: SignedProposal<SignProposal>,
    { key, message, parsed, meta, origin }: SigningRequest,
    approver: Approver | undefined,
    changed: (document: ApprovalView) => void,
  ) {
    this.#requested = {
      key: key.name,
      purpose: proposal.purpose,
      requester: proposal.proposer,
      messageHash: toHex(proposal.messageHash),
      messageSize: message.length,
      ...optionFields(optionsOf(proposal)),
      what: parsed(),
      ...(meta === undefined ? {} : { meta }),
      ...(origin && { requestedBy: origin.by }),
    };
    this.#changed = changed;
    this.#approver = approver;
    if (approver !== undefined) this.#state = 'approved';
  }

  get document(): ApprovalView {
    const document = { state: this.#state, ...this.#requested };
    if (this.#approver === undefined) return document;
    const { by, reason } = this.#approver;
    return { ...document, by, ...(reason === '' && this.#state !== 'denied' ? {} : { reason }) };
  }

  get waits(): boolean {
    return this.#state === 'waiting';
  }

  /** @throws CONFLICT. */
  approve(approver: Approver): void {
    this.#check(this.waits);
    this.#approver = approver;
    this.#set('approved');
  }

  /** @throws CONFLICT. */
  deny(approver: Approver): void {
    this.#check(this.waits || (this.#state === 'approved' && !this.#ended));
    this.#approver = approver;
    this.#set('denied');
  }

  /** Called when the session ends, with or without a decision. */
  end(): void {
    this.#ended = true;
    if (this.waits) this.#set('over');
  }

  #check(counts: boolean): void {
    if (counts) return;
    throw new BzzzError(
      'CONFLICT',
      `the session is not waiting for approval (approval state: ${this.#state})`,
      {
        hint: 'run `bzzz session ls` to list pending approvals',
      },
    );
  }

  #set(state: ApprovalView['state']): void {
    this.#state = state;
    this.#changed(this.document);
  }
}
