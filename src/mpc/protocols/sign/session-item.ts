/**
 * One item of a signing session on this host: the request, the clients that wait for its outcome, and
 * its audit entries.
 * @module
 */
import type { PeerId, SessionId } from '../../../base/brands.ts';
import { toHex } from '../../../base/bytes.ts';
import { type BzzzError, type ErrorShape, toBzzzError } from '../../../base/errors.ts';
import type { Cancel } from '../../../base/ports.ts';
import { summaryOf } from '../../../formats/parse-message.ts';
import type { VerifiedEvidence } from '../../policy/guard.ts';
import { IDENTIFYING_FIELDS } from '../../policy/identifying-fields.ts';
import type { SigningRequest } from '../../policy/request.ts';
import { publicRefusal } from '../../runtime/public-refusal.ts';
import type { Services } from '../../runtime/services.ts';
import type { ClientClaim } from '../../sessions/origin.ts';
import { optionFields, optionsOf } from '../../signing-options.ts';
import type { ProposedItem, SignedProposal, SignProposal } from '../../types.ts';
import { checkAllowed, type ProposedRequest, type Verdict } from './admit.ts';
import type { SignContext } from './context.ts';
import type { SigningOutcome } from './machine/types.ts';

/** The fields of an `audit.item` event, other than those that all items of the session share. */
interface AuditedItem extends Partial<ClientClaim> {
  readonly outcome: 'ok' | 'refused' | 'failed';
  readonly meta?: string | undefined;
  readonly what?: object;
  /** Entries with either of these prove no new signature, so the audit log limits their rate. */
  readonly cached?: boolean;
  readonly unverified?: boolean;
  readonly code?: string;
  readonly message?: string;
  readonly culprits?: readonly PeerId[];
}

/**
 * Audits the end of one item in a session that has several. For a single item, the end of the session
 * yields the same entry.
 */
export function auditItem(
  { sid, proposal }: SignedProposal<SignProposal>,
  item: ProposedItem | undefined,
  fields: AuditedItem,
  { deps, self }: Pick<Services, 'deps' | 'self'>,
): void {
  if (proposal.items.length === 1 || item === undefined) return;
  const { proposer, keyId, purpose } = proposal;
  deps.emit('audit.item', {
    sessionId: sid,
    requester: proposer === self ? 'self' : proposer,
    key: deps.keyring.byId(keyId)?.key.name,
    keyId,
    ...(purpose !== '' && { purpose }),
    messageHash: toHex(item.messageHash),
    ...optionFields(optionsOf(item)),
    ...fields,
  });
}

/** Only the first entry for a PSBT lists its outputs. The inputs in one session share these bytes. */
const listedPsbts = new WeakSet<Uint8Array>();

export class SessionItem {
  readonly signed: SignedProposal<SignProposal>;
  readonly position: number;
  readonly content: SigningRequest;
  /** The proposer. */
  readonly via: PeerId;
  /** Set once the item is admitted, if the key is guarded. */
  evidence: VerifiedEvidence | undefined;
  /** The caller, with the user that this host has checked. */
  client: ClientClaim | undefined;
  /** This host's verdict, once it has been applied. */
  verdict: Verdict | undefined;
  /** Replaces the error of a failure. The machine itself knows only that the item was withdrawn. */
  reason: ErrorShape | undefined;
  readonly #context: SignContext;
  readonly #request: ProposedRequest;
  #waiters: ((outcome: SigningOutcome) => void)[] = [];
  #outcome: SigningOutcome | undefined;
  #contribution: 'none' | 'unaudited' | 'audited' = 'none';

  constructor(
    context: SignContext,
    signed: SignedProposal<SignProposal>,
    position: number,
    request: ProposedRequest,
  ) {
    this.#context = context;
    this.#request = request;
    this.signed = signed;
    this.position = position;
    this.content = request.content;
    this.client = request.client;
    this.via = signed.proposal.proposer;
  }

  get sid(): SessionId {
    return this.signed.sid;
  }

  get meta(): string | undefined {
    return this.content.meta;
  }

  get ended(): boolean {
    return this.#outcome !== undefined;
  }

  /** True if this host has admitted the item, and it has not ended. */
  get isOpen(): boolean {
    return this.verdict !== undefined && this.verdict.error === undefined && !this.ended;
  }

  /**
   * Applies a verdict. The rules may have changed while it was reached, so they are checked again.
   * @returns the refusal, if there is one.
   */
  decide(verdict: Verdict): BzzzError | undefined {
    this.verdict = verdict;
    this.evidence = verdict.evidence;
    try {
      const user = verdict.error ? undefined : checkAllowed(this, this.#context);
      if (user && this.client) this.client = { ...this.client, ...user };
    } catch (thrown) {
      this.verdict = { error: toBzzzError(thrown) };
    }
    if (this.verdict.error) this.countRefusal(this.verdict.error);
    return this.verdict.error;
  }

  /** `Party` counts the requests of this host's own clients, once each. */
  countRefusal(error: BzzzError): void {
    const { self, refusals } = this.#context;
    if (this.via !== self) refusals.add(this.content.key.name, 'holder', error);
  }

  /** Calls back with the first outcome, at once if there is one. */
  onEnd(callback: (outcome: SigningOutcome) => void): Cancel {
    if (this.#outcome === undefined) this.#waiters.push(callback);
    else callback(this.#outcome);
    return () => {
      this.#waiters = this.#waiters.filter((other) => other !== callback);
    };
  }

  /**
   * Audits this host's first signature share. The coordinator can complete the signature without
   * telling anyone, so the entry must not depend on the outcome. Formats without identifying fields
   * need no second entry if the item completes.
   */
  onContributed(): void {
    if (this.#contribution !== 'none') return;
    this.#contribution = 'unaudited';
    const { parsed, clearance } = this.content;
    if (IDENTIFYING_FIELDS[parsed().form] !== undefined || clearance) this.#auditContribution();
  }

  /** Audits this host's share if the item has no result. At a shutdown, it gets no outcome either. */
  close(): void {
    if (!this.ended && this.#contribution === 'unaudited') this.#auditContribution();
  }

  /** Called with each outcome. A valid signature can still arrive after a failure. */
  end(outcome: SigningOutcome): void {
    const { reason } = this;
    const { deps, self, background } = this.#context;
    const isCompleted = outcome.state === 'completed';
    if (!isCompleted) this.close();
    if (this.via === self && this.#contribution === 'none')
      deps.emit('audit.requested', this.#audited());
    if (this.verdict === undefined) background('audit a signing request', this.#auditLate(outcome));
    // A refused item has its entry. Anyone could follow it with an old result, any number of times.
    else if (!isCompleted || !this.verdict.error) this.#audit(this.#auditedEnd(outcome));
    const end: SigningOutcome =
      isCompleted || reason === undefined
        ? outcome
        : { ...outcome, state: 'failed', error: reason };
    this.#outcome ??= end;
    for (const callback of this.#waiters.splice(0)) callback(end);
  }

  /** Other holders can end an item before this host has verified its user, or has refused it. */
  async #auditLate(outcome: SigningOutcome): Promise<void> {
    if (outcome.state !== 'completed') this.#request.cancel?.();
    const verdict = await this.#request.verdict;
    if (this.verdict === undefined) this.decide(verdict);
    this.#audit(this.#auditedEnd(outcome));
  }

  #audit(end: AuditedItem): void {
    const { signed, position, client, meta, content } = this;
    const fields = { ...client, meta, what: summaryOf(content.parsed()), ...end };
    auditItem(signed, signed.proposal.items[position], fields, this.#context);
  }

  #auditedEnd(outcome: SigningOutcome): AuditedItem {
    const refusal = this.verdict?.error;
    if (refusal !== undefined && refusal.code !== 'CANCELLED')
      return { outcome: 'refused', ...publicRefusal(refusal) };
    if (outcome.state === 'completed') {
      // A result's author chooses its session id, and must not hide this host's share with it.
      const isCached = outcome.result.sid !== this.sid && this.#contribution === 'none';
      return { outcome: 'ok', ...(isCached && { cached: true }) };
    }
    const { code, message } = this.reason ?? outcome.error;
    return { outcome: 'failed', code, message, culprits: outcome.culprits };
  }

  #auditContribution(): void {
    this.#contribution = 'audited';
    const { spend, shown, parsed } = this.content;
    const isListed = spend && shown && listedPsbts.has(shown);
    if (spend && shown) listedPsbts.add(shown);
    const brief = isListed && { what: { ...parsed(), fields: { txid: parsed().fields.txid } } };
    this.#context.deps.emit('audit.contributed', { ...this.#audited(), ...brief });
  }

  #audited(): Readonly<Record<string, unknown>> {
    const { key, messageHash, options, parsed } = this.content;
    return {
      sessionId: this.sid,
      requester: this.via === this.#context.self ? 'self' : this.via,
      key: key.name,
      keyId: key.keyId,
      messageHash: toHex(messageHash),
      ...optionFields(options),
      what: parsed(),
      ...this.client,
    };
  }
}
