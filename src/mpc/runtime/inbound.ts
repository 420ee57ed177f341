/**
 * Handles the session traffic that peers send directly to this host: proposals, requests for a
 * proposal, protocol messages and cancellations. A proposal is the signed request that starts a
 * session. This file verifies its signature and rejects replays. The protocol that it names (the
 * session kind) then decides whether this host joins.
 * @module
 */
import { BoundedMap } from '../../base/bounded-map.ts';
import type { PeerId, SessionId } from '../../base/brands.ts';
import { BzzzError, isBadMessage, toBzzzError } from '../../base/errors.ts';
import { KeyQueue } from '../../base/key-queue.ts';
import { openProposal } from '../proposal.ts';
import { isTerminal } from '../sessions/fold.ts';
import type { Proposal, SignedProposal } from '../types.ts';
import type { ActiveSession } from './active-session.ts';
import { type EarlyMessage, EarlyMessages } from './early-messages.ts';
import type { SessionKind } from './kind.ts';
import { publicRefusal } from './public-refusal.ts';
import type { SessionReports } from './reports.ts';
import type { Services } from './services.ts';
import { type ProposeBody, TOPICS, wire } from './wire.ts';

/** The part of the session registry that the handlers use. */
interface Registry {
  readonly kinds: readonly SessionKind[];
  readonly reports: SessionReports;
  kindOf(proposal: Proposal): SessionKind;
  find(sid: SessionId): ActiveSession | undefined;
  has(sid: SessionId): boolean;
  once(sid: SessionId, work: () => Promise<void>): Promise<void>;
  observe(signed: SignedProposal): void;
}

/**
 * The policy rules that depend only on the signed fields of a proposal. If a relayed proposal is
 * refused for any other reason, the relay could be at fault. The relay chooses the message to sign,
 * the join token (the proposer's invitation) and the time of delivery, and it supplies any key
 * certificates that this host lacks.
 */
const RULES_ON_SIGNED_FIELDS: readonly unknown[] = [
  'requester',
  'purpose',
  'role',
  'ephemeral',
  'rate',
];

const followsFromProposal = ({ code, details }: BzzzError): boolean =>
  code === 'REFUSED_BY_POLICY' && RULES_ON_SIGNED_FIELDS.includes(details.rule);

/**
 * A relay combined a genuine proposal with a message or a join token that does not belong to it.
 */
class ForgedProposal extends BzzzError {}

/** Peers repeat their requests within seconds, so only the latest refusals are needed. */
const MAX_REFUSALS = 256;

export class Inbound {
  readonly #context: Services;
  readonly #registry: Registry;
  readonly #early: EarlyMessages;
  /** Serializes the admission of copies of one proposal that come from different senders. */
  readonly #admissions = new KeyQueue();
  /** Admissions in progress, keyed by session and sender. */
  readonly #checking = new Map<string, Promise<void>>();
  /**
   * Why this host refused a session. A peer keeps the first refusal that reaches it, and that can be
   * the response to a retry, so every response must have the original reason.
   */
  readonly #refusals = new BoundedMap<SessionId, BzzzError>(MAX_REFUSALS);

  constructor(context: Services, registry: Registry) {
    this.#context = context;
    this.#registry = registry;
    this.#early = new EarlyMessages(context.deps.clock, (sid, from) => {
      context.background('fetch a session proposal', this.#fetch(sid, from));
    });
  }

  get timers(): number {
    return this.#early.timers;
  }

  start(): void {
    const { direct } = this.#context.deps;
    direct.handle(TOPICS.propose, async (from, bytes) => this.#onPropose(from, bytes));
    direct.handle(TOPICS.fetch, async (from, bytes) => this.#onFetch(from, bytes));
    direct.handle(TOPICS.message, async (from, bytes) => {
      const { sid, envelope } = wire.readMessage(bytes);
      await this.#onMessage(from, sid, envelope);
      return undefined;
    });
    direct.handle(TOPICS.cancel, async (from, bytes) => {
      const { sid, reason } = wire.readCancel(bytes);
      const session = this.#registry.find(sid);
      if (session?.signed.proposal.proposer === from) session.cancel(from, reason);
      return undefined;
    });
  }

  /** Removes and returns the messages that arrived before the session was opened. */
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
      return wire.proposeResponse();
    } catch (thrown) {
      // Rethrowing makes the dispatcher count a protocol violation against the sender.
      if (thrown instanceof ForgedProposal) throw thrown;
      const error = toBzzzError(thrown);
      const { code, message } = error;
      this.#context.deps.log.info({ from, code }, `rejected proposal: ${message}`);
      return wire.proposeResponse(error.toShape());
    }
  }

  async #onFetch(from: PeerId, bytes: Uint8Array): Promise<Uint8Array> {
    const { sid } = wire.readFetch(bytes);
    const session = this.#registry.find(sid);
    const { proposer } = session?.signed.proposal ?? {};
    if (session?.body === undefined || !(session.parties.includes(from) || proposer === from)) {
      throw new BzzzError('NOT_FOUND', `session ${sid} not found`);
    }
    session.onProposalFetched(from);
    return wire.propose(session.body);
  }

  /**
   * Fetches the proposal of an unknown session from a participant, and tries to join the session.
   */
  async #fetch(sid: SessionId, from: PeerId): Promise<void> {
    try {
      const response = await this.#context.deps.direct.request(from, TOPICS.fetch, wire.fetch(sid));
      const { first: _none, ...body } = wire.readPropose(response);
      const signed = openProposal(body.proposal, this.#context.clusterId);
      if (signed.sid === sid) await this.#accept(from, signed, body);
    } catch (thrown) {
      const { code, message } = toBzzzError(thrown);
      this.#context.deps.log.debug(
        { sessionId: sid, from, code },
        `failed to join session: ${message}`,
      );
    } finally {
      if (!this.#registry.has(sid)) this.#early.forget(sid, from);
    }
  }

  /**
   * @param refused true if the sender will get this host's refusal anyway, as the response to the
   * proposal that it sent.
   */
  async #onMessage(
    from: PeerId,
    sid: SessionId,
    envelope: Uint8Array,
    refused = false,
  ): Promise<void> {
    const session = this.#registry.find(sid);
    if (session !== undefined) {
      session.receive(from, envelope);
      return;
    }
    for (const kind of this.#registry.kinds) {
      const handled = kind.claimMessage?.(from, sid, envelope);
      if (handled !== undefined) return await handled;
    }
    const known = this.#context.deps.sessions.get(sid);
    const hasRefused = known?.view.parties.get(this.#context.self) === 'refused';
    if (known !== undefined && (hasRefused || isTerminal(known.view.state))) {
      const { signed } = known;
      const refusal = { isSent: refused, reason: this.#refusalFor(from, sid) };
      await this.#registry.kindOf(signed.proposal).respondLate?.(from, signed, envelope, refusal);
    } else {
      this.#early.add(sid, { from, envelope });
    }
  }

  /**
   * Joins a session and delivers the message that came with the proposal.
   * @throws the refusal.
   */
  async #join(from: PeerId, body: ProposeBody, first: Uint8Array | null): Promise<void> {
    const signed = openProposal(body.proposal, this.#context.clusterId);
    if (first !== null && !this.#isKnown(signed.sid)) {
      if (await this.#registry.kindOf(signed.proposal).acceptResult?.(from, signed, body, first))
        return;
    }
    const { sid } = signed;
    // Buffer the message, so that the session gets it as soon as its machine starts.
    if (first !== null) this.#early.add(sid, { from, envelope: first });
    try {
      await this.#accept(from, signed, body);
    } finally {
      // Handle the messages that no session took. If the session has ended, their senders may still
      // need a response.
      for (const each of this.takeEarly(sid)) {
        await this.#onMessage(each.from, sid, each.envelope, each.from === from);
      }
    }
  }

  /** A refusal can quote the message, so only the proposer and the participants get it. */
  #refusalFor(peer: PeerId, sid: SessionId): BzzzError | undefined {
    const known = this.#context.deps.sessions.get(sid);
    const isInvolved = known?.signed.proposal.proposer === peer || known?.parties.includes(peer);
    return isInvolved ? this.#refusals.get(sid) : undefined;
  }

  /** Whether the session is active here, or this host took part in it earlier. */
  #isKnown(sid: SessionId): boolean {
    const known = this.#context.deps.sessions.get(sid);
    return this.#registry.has(sid) || known?.participating === true;
  }

  /**
   * Checks each sender's copy of a proposal separately and in turn, so that a forged copy cannot
   * cause the genuine one to be refused.
   * @throws the refusal.
   */
  #accept(from: PeerId, signed: SignedProposal, body: ProposeBody): Promise<void> {
    const { sid } = signed;
    const copy = `${sid} ${from}`;
    const check = () => this.#registry.once(sid, () => this.#check(from, signed, body));
    return this.#checking.getOrInsertComputed(copy, () =>
      this.#admissions.run(sid, check).finally(() => this.#checking.delete(copy)),
    );
  }

  /**
   * @throws the refusal. The refusal is recorded only if the proposer caused it, because a relay
   * can forge the unsigned parts of the request.
   */
  async #check(from: PeerId, signed: SignedProposal, body: ProposeBody): Promise<void> {
    if (this.#registry.has(signed.sid)) return;
    try {
      await this.#admit(from, signed, body);
    } catch (thrown) {
      const error = toBzzzError(thrown);
      if (from === signed.proposal.proposer || followsFromProposal(error)) {
        await this.#recordRefusal(from, signed, body, error);
      } else if (isBadMessage(error)) {
        throw new ForgedProposal(error.code, error.message, { cause: error });
      }
      throw thrown;
    }
  }

  async #admit(from: PeerId, signed: SignedProposal, body: ProposeBody): Promise<void> {
    const { sessions } = this.#context.deps;
    const kind = this.#registry.kindOf(signed.proposal);
    const known = sessions.get(signed.sid);
    const over = known !== undefined && isTerminal(known.view.state);
    const refused = known?.view.parties.get(this.#context.self) === 'refused';
    const restarted = known?.participating === true && kind.rejoinsAfterRestart !== true;
    if (refused) kind.explainRefusal?.(signed.proposal);
    if (over || refused || restarted || sessions.refusals.has(signed.sid)) {
      const earlier = this.#refusals.get(signed.sid);
      const reason = earlier === undefined ? '' : `: ${publicRefusal(earlier).message}`;
      const why = over
        ? 'the session has ended'
        : refused
          ? `this host already rejected it${reason}`
          : 'this host restarted during the session';
      throw new BzzzError('CONFLICT', `cannot rejoin session ${signed.sid}: ${why}`, {
        hint: 'submit a new request',
      });
    }
    await kind.admit(from, signed, body);
  }

  /** Records a refusal, so that operators can see it in the list of sessions. */
  async #recordRefusal(
    from: PeerId,
    signed: SignedProposal,
    body: ProposeBody,
    error: BzzzError,
  ): Promise<void> {
    const { sessions } = this.#context.deps;
    if (sessions.get(signed.sid)?.participating === true) return;
    const kind = this.#registry.kindOf(signed.proposal);
    const parties = kind.participants(signed.proposal)?.parties ?? [];
    await sessions.register(signed, parties, parties.length, {
      participating: false,
      sync: false,
      ...kind.onRefused?.(from, signed, body, error),
    });
    if (parties.includes(this.#context.self)) {
      // A later copy of the proposal is refused as a replay, which is not the reason.
      this.#refusals.set(signed.sid, this.#refusals.get(signed.sid) ?? error);
      this.#registry.reports.add(signed.sid, 'refused', publicRefusal(error));
    }
    this.#registry.observe(signed);
  }
}
