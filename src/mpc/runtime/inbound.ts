/**
 * Handles what peers send about sessions: proposals, which this node joins or refuses, and messages
 * for the sessions that run here. Nothing that a peer sent reaches a session before it was checked.
 * @module
 */
import type { PeerId, SessionId } from '../../base/brands.ts';
import { BzzzError, type ErrorShape, isBadMessage, toBzzzError } from '../../base/errors.ts';
import { KeyQueue } from '../../base/key-queue.ts';
import { checkEpoch } from '../keys/epoch.ts';
import { isDkg, isKeygen, isRepair, isReshare, isSigning, openProposal } from '../proposal.ts';
import {
  answerInquiry,
  answerLate,
  readLateCertificate,
  readLateInquiry,
} from '../protocols/dkg/late-messages.ts';
import { hasAttested } from '../protocols/dkg/recover.ts';
import { offerLink } from '../protocols/dkg/reshare-session.ts';
import { admitRepair } from '../protocols/repair/admit-repair.ts';
import { acceptFinishedResult } from '../protocols/sign/finished-result.ts';
import type { SigningStart } from '../protocols/sign/machine/types.ts';
import { servePieces } from '../protocols/sign/pieces.ts';
import { SigningSession } from '../protocols/sign/signing-session.ts';
import { isTerminal } from '../sessions/fold.ts';
import { openMeta } from '../sessions/meta.ts';
import type { SignedProposal, SignProposal } from '../types.ts';
import {
  type AdmissionContext,
  type AdmittedSigning,
  admitKeygen,
  admitReshare,
  admitSigning,
  learnedKey,
} from './admit.ts';
import { type EarlyMessage, EarlyMessages } from './early-messages.ts';
import { bodyFor } from './plan.ts';
import { seatsOf } from './seats.ts';
import type { Services } from './services.ts';
import type { Sessions } from './sessions.ts';
import { type ProposeBody, TOPICS, wire } from './wire.ts';

interface InboundContext
  extends AdmissionContext,
    Pick<Services, 'options' | 'results' | 'background'> {
  readonly registry: Sessions;
}

/**
 * Policy rules that look only at signed fields. Any other refusal of a relayed proposal may be due
 * to the relay, which chooses the message, the token and the time, and supplies missing keys.
 */
const RULES_ON_SIGNED_FIELDS: readonly unknown[] = [
  'requester',
  'purpose',
  'role',
  'ephemeral',
  'rate',
  'approval',
];

const followsFromProposal = ({ code, details }: BzzzError): boolean =>
  code === 'REFUSED_BY_POLICY' && RULES_ON_SIGNED_FIELDS.includes(details.rule);

/** A relay sent a proposal with a message or token that does not belong to it. */
class ForgedCopy extends BzzzError {}

/** The handlers of the direct topics. */
export class Inbound {
  readonly #context: InboundContext;
  readonly #registry: Sessions;
  readonly #early: EarlyMessages;
  /** Orders the checks of the copies of one proposal. */
  readonly #copies = new KeyQueue();
  /** Checks that have not ended, by session and sender. */
  readonly #checking = new Map<string, Promise<void>>();

  constructor(context: InboundContext) {
    this.#context = context;
    this.#registry = context.registry;
    this.#early = new EarlyMessages(context.deps.clock, (sid, from) => {
      context.background('fetch the request of a session', this.#fetch(sid, from));
    });
  }

  get timers(): number {
    return this.#early.timers;
  }

  start(): void {
    const { direct } = this.#context.deps;
    direct.handle(TOPICS.propose, async (from, bytes) => this.#onPropose(from, bytes));
    servePieces(this.#context);
    direct.handle(TOPICS.fetch, async (from, bytes) => this.#onFetch(from, bytes));
    direct.handle(TOPICS.message, async (from, bytes) => {
      const { sid, envelope } = wire.readMessage(bytes);
      await this.#onMessage(from, sid, envelope);
      return undefined;
    });
    direct.handle(TOPICS.cancel, async (from, bytes) => {
      const { sid, reason } = wire.readCancel(bytes);
      const live = this.#registry.find(sid);
      if (live?.sealed.proposal.proposer === from) live.cancel(from, reason);
      return undefined;
    });
  }

  /** Removes and returns the messages that came for a session before it was open. */
  takeEarly(sid: SessionId): readonly EarlyMessage[] {
    return this.#early.take(sid);
  }

  close(): void {
    this.#early.close();
  }

  async #onPropose(from: PeerId, bytes: Uint8Array): Promise<Uint8Array> {
    try {
      const { first, ...body } = wire.readPropose(bytes);
      await this.#join(from, body, first);
      return wire.answer();
    } catch (thrown) {
      // The dispatcher counts it as an offence of the sender.
      if (thrown instanceof ForgedCopy) throw thrown;
      const error = toBzzzError(thrown);
      const { code, message } = error;
      this.#context.deps.logger.info({ from, code }, `refused a proposal: ${message}`);
      return wire.answer(error.toShape());
    }
  }

  async #onFetch(from: PeerId, bytes: Uint8Array): Promise<Uint8Array> {
    const { sid } = wire.readFetch(bytes);
    const live = this.#registry.find(sid);
    const { proposer } = live?.sealed.proposal ?? {};
    if (live?.body === undefined || !(live.parties.includes(from) || proposer === from)) {
      throw new BzzzError('NOT_FOUND', `no session ${sid} to pass on`);
    }
    const signing = live instanceof SigningSession ? live : undefined;
    signing?.lacksProposal(from);
    const keyId = signing?.sealed.proposal.keyId;
    return wire.propose(bodyFor(from, live.body, keyId, this.#context.deps));
  }

  /** Asks a party of a session that this node does not have for its proposal. */
  async #fetch(sid: SessionId, from: PeerId): Promise<void> {
    try {
      const answer = await this.#context.deps.direct.request(from, TOPICS.fetch, wire.fetch(sid));
      const { first: _none, ...body } = wire.readPropose(answer);
      const sealed = openProposal(body.proposal, this.#context.clusterId);
      if (sealed.sid === sid) await this.#accept(from, sealed, body);
    } catch (thrown) {
      const { code, message } = toBzzzError(thrown);
      this.#context.deps.logger.debug({ sessionId: sid, from, code }, `not joined: ${message}`);
    } finally {
      if (!this.#registry.has(sid)) this.#early.forget(sid, from);
    }
  }

  /** @param refused the sender gets this node's refusal already. */
  async #onMessage(
    from: PeerId,
    sid: SessionId,
    envelope: Uint8Array,
    refused = false,
  ): Promise<void> {
    const live = this.#registry.find(sid);
    if (live !== undefined) {
      live.receive(from, envelope);
      return;
    }
    const inquiry = readLateInquiry(envelope, this.#context);
    if (inquiry !== undefined) {
      if (isReshare(inquiry)) {
        // This node cannot answer for an epoch that it does not know: it learns it for next time.
        const learned = learnedKey(from, inquiry.proposal, this.#context);
        this.#context.background('learn keys', learned);
      }
      await this.#registry.resumeDealt(inquiry);
      const woken = this.#registry.find(sid);
      if (woken === undefined) answerInquiry(from, inquiry, this.#context, this.#registry);
      else woken.receive(from, envelope);
      return;
    }
    const certificate = readLateCertificate(envelope);
    if (certificate !== undefined) {
      await this.#learn(from, sid, certificate);
      return;
    }
    const known = this.#context.deps.sessions.get(sid);
    const isOut = known?.view.parties.get(this.#context.self) === 'refused';
    if (known !== undefined && (isOut || isTerminal(known.view.state))) {
      await answerLate(from, envelope, known.signed, refused, this.#context, this.#registry);
    } else {
      this.#early.add(sid, { from, envelope });
    }
  }

  /** The certificate of a session that is over here: a new key's, or the next epoch's. */
  async #learn(from: PeerId, sid: SessionId, certificate: Uint8Array): Promise<void> {
    const { deps, certificates } = this.#context;
    const sealed = deps.sessions.get(sid)?.signed;
    if (sealed === undefined || !isReshare(sealed)) {
      await deps.keyring.add(certificate);
      return;
    }
    const { proposal } = sealed;
    const isKnown = deps.keyring.byId(proposal.keyId) !== undefined;
    const entry = isKnown ? await offerLink(certificate, proposal, this.#context) : undefined;
    // New holders need the agreed change too, which the sender's whole certificate has.
    if ((entry?.key.epoch ?? 0) <= proposal.keyEpoch) await certificates.pull(from);
  }

  /** Takes part, then handles the message that came with the proposal. @throws the refusal. */
  async #join(from: PeerId, body: ProposeBody, first: Uint8Array | null): Promise<void> {
    const sealed = openProposal(body.proposal, this.#context.clusterId);
    if (first !== null && !this.#isKnown(sealed.sid)) {
      if (await acceptFinishedResult(sealed, body, first, this.#context, this.#registry)) return;
    }
    const { sid } = sealed;
    // The session gets it as soon as it is open, while its record is being written.
    if (first !== null) this.#early.add(sid, { from, envelope: first });
    try {
      await this.#accept(from, sealed, body);
    } finally {
      // A session that is over has an answer for a driver that missed its end.
      for (const each of this.takeEarly(sid)) {
        await this.#onMessage(each.from, sid, each.envelope, each.from === from);
      }
    }
  }

  /** Whether a session runs here, or this node took part in it. */
  #isKnown(sid: SessionId): boolean {
    const known = this.#context.deps.sessions.get(sid);
    return this.#registry.has(sid) || known?.participating === true;
  }

  /**
   * Each sender's copy of a proposal is checked on its own, one at a time, so that a forged copy
   * cannot cause the refusal of the real one.
   * @throws the refusal.
   */
  #accept(from: PeerId, sealed: SignedProposal, body: ProposeBody): Promise<void> {
    const { sid } = sealed;
    const copy = `${sid} ${from}`;
    const check = () => this.#registry.once(sid, () => this.#check(from, sealed, body));
    const checked =
      this.#checking.get(copy) ??
      this.#copies.run(sid, check).finally(() => this.#checking.delete(copy));
    this.#checking.set(copy, checked);
    return checked;
  }

  /** @throws the refusal. It is remembered only if the proposer is responsible for it. */
  async #check(from: PeerId, sealed: SignedProposal, body: ProposeBody): Promise<void> {
    if (this.#registry.has(sealed.sid)) return;
    try {
      await this.#admit(from, sealed, body);
    } catch (thrown) {
      const error = toBzzzError(thrown);
      if (from === sealed.proposal.proposer || followsFromProposal(error)) {
        const meta = openMeta(body.meta, sealed, this.#context.deps.logger);
        await this.#noteRefusal(sealed, error.toShape(), meta);
      } else if (isBadMessage(error)) {
        throw new ForgedCopy(error.code, error.message, { cause: error });
      }
      throw thrown;
    }
  }

  async #admit(from: PeerId, sealed: SignedProposal, body: ProposeBody): Promise<void> {
    const { sessions } = this.#context.deps;
    const known = sessions.get(sealed.sid);
    const over = known !== undefined && isTerminal(known.view.state);
    const refused = known?.view.parties.get(this.#context.self) === 'refused';
    const restarted = known?.participating === true && !isSigning(sealed);
    if (refused && isSigning(sealed)) this.#checkEpoch(sealed.proposal);
    if (over || refused || restarted || sessions.refusals.has(sealed.sid)) {
      const why = over
        ? 'it is over'
        : refused
          ? 'this node refused it'
          : 'this node was restarted';
      throw new BzzzError('CONFLICT', `session ${sealed.sid} is known: ${why}`, {
        hint: 'ask again with a new request',
      });
    }
    // The records above can be evicted. A second run would erase the share that the first attested.
    if (isDkg(sealed) && (await hasAttested(sealed.sid, this.#context))) {
      throw new BzzzError('CONFLICT', `session ${sealed.sid} is known: this node attested it`, {
        hint: 'ask again with a new request',
      });
    }
    if (isKeygen(sealed)) {
      admitKeygen(from, sealed, body, this.#context);
      await this.#registry.openKeygen(sealed, body);
    } else if (isReshare(sealed)) {
      const { entry, share } = await admitReshare(from, sealed, body, this.#context);
      const { key, hash } = entry;
      const old = { key, hash, ...(share === undefined ? {} : { share }) };
      await this.#registry.openReshare(sealed, body, old);
    } else if (isRepair(sealed)) {
      const start = await admitRepair(from, sealed, body, this.#context);
      await this.#registry.openRepair(start, body);
    } else if (isSigning(sealed)) {
      const again = known?.participating === true;
      const admitted = await admitSigning(from, sealed, body, this.#context, again);
      try {
        const start = await this.#signingStart(sealed, admitted);
        await this.#registry.openSigning(start, body, [from]);
      } catch (error) {
        // A disk that was full for a moment costs the request no signer (S3).
        this.#context.ledger.release(sealed.sid);
        throw error;
      }
    }
  }

  /**
   * A requester begins anew if it learns of newer shares. It may have missed the first refusal.
   * @throws STALE_EPOCH.
   */
  #checkEpoch({ keyId, keyEpoch }: SignProposal): void {
    const key = this.#context.deps.keyring.byId(keyId)?.key;
    if (key !== undefined && key.epoch > keyEpoch) checkEpoch(key, keyEpoch);
  }

  /** Adds the result if this node has one, in memory or on its disk (S6). */
  async #signingStart(
    sealed: SignedProposal<SignProposal>,
    parts: AdmittedSigning,
  ): Promise<SigningStart> {
    const { results, options, deps } = this.#context;
    const known = sealed.proposal.fresh ? undefined : await results.find(parts, 'local');
    const result = known === undefined ? {} : { result: known.envelope };
    // Microseconds since the start: more than the attempts that this run has made.
    const countFrom = Math.floor(deps.clock.now() * 1_000);
    return { sealed, boot: options.boot, countFrom, ...parts, ...result };
  }

  /** Remembers a refusal, for the operator of this node to see. */
  async #noteRefusal(sealed: SignedProposal, error: ErrorShape, meta?: string): Promise<void> {
    const { sessions, keyring } = this.#context.deps;
    if (sessions.get(sealed.sid)?.participating === true) return;
    const parties = seatsOf(sealed, keyring)?.parties ?? [];
    await sessions.register(sealed, parties, parties.length, {
      participating: false,
      sync: false,
      meta,
    });
    if (parties.includes(this.#context.self))
      this.#registry.reports.add(sealed.sid, 'refused', toldToAll(error));
    this.#registry.observe(sealed);
  }
}

/**
 * What every member may read of a refusal. By the rules of a key it quotes what was to be signed,
 * which is for the requester and the holders alone.
 */
const toldToAll = ({ code, message, details }: ErrorShape) => ({
  code,
  message:
    details?.rule === 'form' ? 'the rules of the key do not allow what was to be signed' : message,
});
