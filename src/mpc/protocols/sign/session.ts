/**
 * A signing session on this node: runs the machine of `signing/` on real ports. No message leaves
 * before the session's record is on the disk.
 * @module
 */
import type { Millis, PeerId } from '../../../base/brands.ts';
import { openEnvelope } from '../../../base/envelope.ts';
import { BzzzError, toBzzzError } from '../../../base/errors.ts';
import type { ApprovalView } from '../../api/responses.ts';
import { slowestOfNearestMs } from '../../distance.ts';
import { summaryOf } from '../../formats/parse-message.ts';
import type { ParsedMessage } from '../../formats/types.ts';
import { wipe } from '../../keys/sharefile.ts';
import { isPrivate } from '../../policy/private-results.ts';
import type { SigningRequest } from '../../policy/request.ts';
import { openOwnShare } from '../../runtime/admit.ts';
import { bodyFor } from '../../runtime/plan.ts';
import { type MachineTypesOf, Session } from '../../runtime/session.ts';
import type { ProposeBody } from '../../runtime/wire.ts';
import { suiteOf } from '../../suites/index.ts';
import type { KeyShare, SignProposal } from '../../types.ts';
import { checkAllowed, wantsApproval } from './admit.ts';
import { Approval } from './approval.ts';
import type { LatencyReader } from './attempt-latency.ts';
import type { SignContext } from './context.ts';
import { deniedText } from './denied-text.ts';
import type { Released, Supersession } from './machine/arbiter.ts';
import { unresponsiveHolders } from './machine/coordinator.ts';
import { silentParties } from './machine/finish.ts';
import { openSigning, stepSigning } from './machine/machine.ts';
import type { Refusal } from './machine/messages.ts';
import type { VerifiedResult } from './machine/result.ts';
import { SIGNING_TIMING, type SigningTiming, withHashTime } from './machine/timing.ts';
import type {
  SigningDeps,
  SigningEffect,
  SigningInput,
  SigningOutcome,
  SigningStart,
  SigningState,
} from './machine/types.ts';
import type { NoncePort } from './nonces/types.ts';
import { mayInvite, refusalOf, sendProposal } from './send-proposal.ts';

/** What signing sessions use beside the parts of every session. */
export interface SigningSessionContext extends SignContext {
  /** The session is about to start its machine. */
  starting(session: SigningSession): void;
  ended(session: SigningSession): void;
  /** A share of this session is about to leave. */
  released(session: SigningSession, effect: Released): void;
  /** A holder refused this session, or does not answer; see `isStuck`. */
  refused(session: SigningSession): void;
  /** A valid result, the best so far. */
  learnResult(start: SigningStart, result: VerifiedResult): void;
}

type SigningTypes = MachineTypesOf<
  SignProposal,
  SigningState,
  SigningInput,
  SigningEffect,
  SigningOutcome
>;

/** A holder that takes part in a session sends something at least this often, in ms. */
const SILENCE_MS = SIGNING_TIMING.retryMaxMs;

/** A session is reported while it runs once it takes longer than this and than its key's usual. */
const REPORT_DELAY_MS = 250;

/** The metrics phase that each machine event starts. The values are metric labels. */
const PHASES: Readonly<Record<string, string>> = {
  driving: 'driving',
  resumed: 'driving',
  package: 'signing',
  share: 'gathering',
  superseded: 'standing-back',
};

/** One running signing session. */
export class SigningSession extends Session<SigningTypes> {
  declare readonly body: ProposeBody;
  readonly #context: SigningSessionContext;
  readonly #start: SigningStart;
  readonly #timing: SigningTiming;
  /** Peers that have the proposal; the others get it with the first message to them. */
  readonly #informed: Set<PeerId>;
  readonly #approval: Approval | undefined;
  readonly #latency: LatencyReader;
  /**
   * Messages that wait for `release`; undefined afterwards. The machine works while the session's
   * record is written, and no message leaves before it is: writing first would delay the driver and
   * then each signer.
   */
  #held: (() => void)[] | undefined = [];
  #share: KeyShare | undefined;
  /** Ends this session's use of a message above 1 MiB. */
  readonly #releaseMessage: (isDone: boolean) => void;
  readonly #refusers = new Set<unknown>();
  /** Holders that did not answer when this session last asked. */
  #unresponsive: ReadonlySet<PeerId> = new Set();
  readonly #lastMessageAt = new Map<PeerId, Millis>();
  /** The result is of an earlier session, so nobody else has to be informed of this one. */
  #existed = false;

  /**
   * @param informed peers that have the proposal, beside its author and this node.
   * @throws BAD_MESSAGE when the proposal does not fit its request.
   */
  constructor(
    context: SigningSessionContext,
    start: SigningStart,
    body: ProposeBody,
    informed: readonly PeerId[],
  ) {
    const deps = machineDeps(context, body, start);
    const { signed, key } = start;
    super(context, {
      signed,
      body,
      parties: key.parties.map(({ peerId }) => peerId),
      state: openSigning(start, deps),
      step: (state, input) => stepSigning(state, input, deps),
    });
    this.#context = context;
    this.#timing = deps.timing;
    this.#start = start;
    this.#share = start.share;
    this.#informed = new Set([context.self, signed.proposal.proposer, ...informed]);
    this.#approval = this.#createApproval();
    // Long messages say nothing about the time of others.
    this.#latency = body.pieces === undefined ? context.latency.reader(key.keyId) : () => {};
    const { message } = start;
    this.#releaseMessage = message instanceof Uint8Array ? () => {} : context.large.use(message);
  }

  /** The bytes that came with the request. */
  get content(): SigningRequest {
    return this.#start;
  }

  /** What is signed, as this node reads it. */
  get what(): ParsedMessage {
    return this.#start.parsed();
  }

  /** The question to this node's operator; undefined when there is none. */
  get approval(): ApprovalView | undefined {
    return this.#approval?.document;
  }

  get reportDelayMs(): number {
    return this.#context.latency.slowAfterMs(this.signed.proposal.keyId, REPORT_DELAY_MS);
  }

  override start(): void {
    this.#context.starting(this);
    if (this.#approval?.waits === true) {
      this.#report(this.#approval.document);
      this.#context.registry.reports.add(this.sid, 'note', { what: 'waiting' });
    } else if (this.#approval !== undefined) {
      this.#context.registry.reports.add(this.sid, 'note', { what: 'approved' });
    }
    super.start();
  }

  /** The session is on the disk: messages that waited for that leave now, in their order. */
  release(): void {
    const held = this.#held ?? [];
    this.#held = undefined;
    for (const leave of held) leave();
  }

  /**
   * The operator approves: this node signs.
   * @throws CONFLICT when no answer is awaited; what `checkAllowed` throws, NOT_FOUND,
   * SHARE_CORRUPT, and then it still waits.
   */
  async approve(): Promise<void> {
    const approval = this.#requireApproval();
    const share = await openOwnShare(this.#start.key, this.#context);
    try {
      checkAllowed(this.#start, this.#context);
      approval.approve();
    } catch (error) {
      // Perhaps another answer came, or the session ended, while the share was read.
      wipe(share.signingShare);
      throw error;
    }
    this.#storeApproval();
    this.#share = share;
    this.feed({ type: 'approved', share });
    this.#context.registry.reports.add(this.sid, 'note', { what: 'approved' });
  }

  /** A share that was missing when this node proposed is there now: it signs as well (S3). */
  async useRestoredShare(): Promise<void> {
    const { key, share } = this.#start;
    if (share !== undefined || this.#approval !== undefined) return;
    const back = await this.#context.shares.open(key);
    if (back === undefined) return;
    if (this.ended || this.#share !== undefined) {
      wipe(back.signingShare);
      return;
    }
    this.#share = back;
    this.feed({ type: 'approved', share: back });
  }

  /**
   * The operator denies, perhaps after a yes: this node withdraws, before it handles anything else
   * that waits. The caller stores the answer.
   * @throws CONFLICT when no answer is awaited.
   */
  deny(reason: string): void {
    this.#requireApproval().deny(reason);
    const refusal = { rule: 'approval', reason: deniedText(reason) };
    this.feedFirst({ type: 'withdraw', code: 'REFUSED_BY_POLICY', ...refusal });
  }

  override onKeyChanged(): void {
    this.recheck();
  }

  /** Withdraws from the request of another host that roster and rules allow no more. */
  recheck(): void {
    if (this.ended || this.signed.proposal.proposer === this.#context.self) return;
    try {
      checkAllowed(this.#start, this.#context);
    } catch (thrown) {
      this.feedFirst({ type: 'withdraw', ...refusalOf(toBzzzError(thrown)) });
    }
  }

  /** Another session of a request for one fresh signature has made it: a yes serves no second. */
  withdrawApproval(): void {
    if (this.#approval?.document.state !== 'approved') return;
    const why = { rule: 'approval', reason: 'approved for one signature, which was made' };
    this.feedFirst({ type: 'withdraw', code: 'REFUSED_BY_POLICY', ...why });
  }

  /** For the next session of the request; if that fails, the operator is asked again. */
  #storeApproval(): void {
    const { sessions, clock } = this.#context.deps;
    const yes = { answer: 'yes', reason: '' } as const;
    const stored = sessions.approvals.put(this.signed.proposal, yes, clock.wallMs());
    this.#context.background('store the operator’s answer', stored);
  }

  /** A holder answered the proposal with a refusal. */
  refused(from: PeerId, refusal: Refusal): void {
    this.feed({ type: 'refused', from, ...refusal });
  }

  /**
   * A peer lost the session, or never had it. The next message brings it the proposal, to which it
   * answers if it cannot join: its share may be gone, or be of a newer epoch.
   */
  override proposalFor(peer: PeerId, body: ProposeBody): ProposeBody {
    this.#informed.delete(peer);
    return bodyFor(peer, body, this.signed.proposal.keyId, this.#context.deps);
  }

  /** Holders that refused it, with their reasons. */
  get refusals(): ReadonlyMap<PeerId, Refusal> {
    return this.state.refused;
  }

  /** Whether a holder refused it. */
  get wasRefused(): boolean {
    return this.#refusers.size > 0;
  }

  /**
   * Some holders refused it, and with those that are away or do not answer too few are left. A host
   * that died may look connected for seconds.
   */
  get isStuck(): boolean {
    if (!this.wasRefused) return false;
    const { parties, threshold } = this.#start.key;
    const present = new Set([this.#context.self, ...this.#context.deps.direct.connected()]);
    // While the session stands back it asks nobody, so what it found before still holds.
    if (this.state.coordination !== undefined)
      this.#unresponsive = unresponsiveHolders(this.state, this.#timing);
    const lacks = (peer: PeerId): boolean =>
      this.#refusers.has(peer) || (this.#unresponsive.has(peer) && !this.#isResponsive(peer));
    const left = parties.filter(({ peerId }) => present.has(peerId) && !lacks(peerId));
    return left.length < threshold;
  }

  /**
   * Whether a holder has sent something lately. Two that are there must not take each other for
   * absent, because each would wait for the other's session.
   */
  #isResponsive(peer: PeerId): boolean {
    const at = this.#lastMessageAt.get(peer);
    return at !== undefined && this.#context.deps.clock.now() - at < SILENCE_MS;
  }

  /** Whoever sends messages of the session has its proposal, even if it had to ask for it. */
  override receive(from: PeerId, envelope: Uint8Array): void {
    this.#informed.add(from);
    this.#lastMessageAt.set(from, this.#context.deps.clock.now());
    super.receive(from, envelope);
  }

  /** Holders that owe this node an answer. */
  get silent(): readonly PeerId[] {
    return silentParties(this.state, this.#context.self);
  }

  /** The last stream to a peer was lost. */
  onDisconnected(peer: PeerId): void {
    this.feed({ type: 'gone', peer });
  }

  /**
   * Sends the proposal to so many holders that any `threshold` of all can finish it: when
   * n - threshold of those that have it are gone, one is left (S3). Where operators decide, every
   * holder gets it; for a message above 1 MiB, those that have the message. Can be repeated.
   */
  replicateProposal(): void {
    const { parties, threshold, policy } = this.#start.key;
    const isForAll = policy === 'approve' || this.body.pieces !== undefined;
    const need = isForAll ? parties.length : parties.length - threshold + 1;
    for (const { peerId } of parties) {
      const have = parties.filter((party) => this.#informed.has(party.peerId)).length;
      if (have >= need) return;
      this.#sendTo(peerId, null);
    }
  }

  /** A result from another session, or from the store. */
  offer(record: Uint8Array): void {
    this.feed({ type: 'result', record });
  }

  /** The arbiter's decision: stand back, or go on. */
  applyRuling(standBack: Supersession | undefined): void {
    this.feed(standBack === undefined ? { type: 'resumed' } : { type: 'superseded', ...standBack });
  }

  override close(): void {
    super.close();
    this.#approval?.end();
    this.#wipeShare();
    this.#releaseMessage(false);
  }

  protected perform(effect: SigningTypes['effect']): undefined | Promise<SigningInput> {
    switch (effect.type) {
      case 'signOwn': {
        const { attempt } = effect;
        const { nextTurn } = this.#context.deps;
        return this.#whenReleased()
          .then(nextTurn)
          .then(() => ({ type: 'signOwn', attempt }));
      }
      case 'challenge':
        this.#context.background('hash a large message', this.#hash(effect.groupCommitment));
        return undefined;
      case 'released':
        this.#context.released(this, effect);
        return undefined;
      case 'record':
        this.#existed = effect.result.record.sid !== this.sid;
        this.#context.learnResult(this.#start, effect.result);
        return undefined;
      case 'ignored':
        this.#context.deps.logger.debug(
          { sessionId: this.sid, from: effect.from, reason: effect.reason },
          'a session message was refused',
        );
        return undefined;
      case 'done':
        this.#wipeShare();
        this.#approval?.end();
        this.#releaseMessage(effect.outcome.state === 'completed');
        this.finish(effect.outcome);
        return undefined;
    }
  }

  protected override phaseOf(event: string): string | undefined {
    return PHASES[event];
  }

  protected override onFinished(): void {
    this.#context.ended(this);
  }

  protected override send(to: readonly PeerId[], envelope: Uint8Array): void {
    // By the next request it is known who did not answer the last one.
    if (this.wasRefused) this.#context.refused(this);
    for (const peer of to) this.#sendTo(peer, envelope);
  }

  /** Other inputs do not wait for it. */
  async #hash(groupCommitment: Uint8Array): Promise<void> {
    const { message, key } = this.#start;
    // After the end nothing is signed, and the message may be gone.
    if (message instanceof Uint8Array || this.ended) return;
    const digest = await this.#context.large.challenge(message, groupCommitment, key);
    this.feed({ type: 'challenge', groupCommitment, digest });
  }

  #whenReleased(): Promise<void> {
    const held = this.#held;
    return held === undefined ? Promise.resolve() : new Promise((resolve) => held.push(resolve));
  }

  #sendTo(peer: PeerId, envelope: Uint8Array | null): void {
    if (this.#held !== undefined) {
      this.#held.push(() => this.#sendTo(peer, envelope));
      return;
    }
    if (!this.#informed.has(peer)) {
      // Only those who take part get a private result.
      if (this.#existed || (this.ended && isPrivate(this.#start))) return;
      if (!mayInvite(peer, this, this.#context)) return;
      this.#informed.add(peer);
      this.#context.background('send a request', sendProposal(this, peer, envelope, this.#context));
    } else if (envelope !== null) {
      this.#context.registry.send(this.sid, [peer], envelope);
    }
  }

  /** Only events that matter to a later reader of the session. */
  protected override recordEvent(kind: string, data: Readonly<Record<string, unknown>>): void {
    this.#latency(kind, data);
    if (kind === 'refused') {
      this.#refusers.add(data.peerId);
      this.#context.refused(this);
    }
    if (kind === 'driving' && typeof data.attempt === 'number' && data.attempt > 1) {
      this.#context.registry.reports.add(this.sid, 'note', {
        what: 'retrying',
        attempt: data.attempt,
      });
    } else if (kind === 'culprit' || kind === 'superseded' || kind === 'refused') {
      this.#context.registry.reports.add(this.sid, 'note', { what: kind });
    }
  }

  /** An ended machine never signs; nothing else reads the share. */
  #wipeShare(): void {
    if (this.#share !== undefined) wipe(this.#share.signingShare);
  }

  #createApproval(): Approval | undefined {
    const { signed, key, share } = this.#start;
    const holds = this.parties.includes(this.#context.self);
    if (!holds || !wantsApproval(key, signed.proposal.proposer, this.#context.self))
      return undefined;
    const isApproved = share !== undefined;
    return new Approval(signed, this.#start, isApproved, (document) => this.#report(document));
  }

  #requireApproval(): Approval {
    if (this.#approval !== undefined) return this.#approval;
    throw new BzzzError('CONFLICT', `session ${this.sid} needs no approval on this node`);
  }

  /** Logs the question and each answer: requester, key, message and decision. */
  #report(document: ApprovalView): void {
    const { logger, emit } = this.#context.deps;
    const fields = { sessionId: this.sid, ...document, what: summaryOf(this.what) };
    logger.info(fields, `approval: ${document.state}`);
    emit('session.approval', fields);
  }
}

const SLOW_BYTES_PER_MS = 10_000;

/** Time of a pass over a message above 1 MiB, on a busy host, in ms. */
const passMs = ({ message }: SigningStart): number =>
  message instanceof Uint8Array ? 0 : message.length / SLOW_BYTES_PER_MS;

/** @param body what came with the proposal. */
function machineDeps(context: SignContext, body: ProposeBody, start: SigningStart): SigningDeps {
  const { key, share } = start;
  const { random, signer, suites } = context.deps;
  return {
    self: context.self,
    clusterId: context.clusterId,
    random,
    signer,
    open: openEnvelope,
    suite: suiteOf(key.suite, suites),
    timing: withHashTime(
      context.latency.timing(key.keyId, expectedRoundTripMs(context, start)),
      passMs(start),
    ),
    epochs: () => context.deps.keyring.epochsOf(key.keyId),
    // With policy `approve` a holder commits after its operator's approval, not ahead.
    ...(share === undefined || key.policy === 'approve'
      ? {}
      : { nonces: noncesOf(context.nonces.portFor(key), body) }),
  };
}

/** Draws commitments only of holders that have the message. */
function noncesOf(port: NoncePort, { pieces }: ProposeBody): NoncePort {
  if (pieces === undefined) return port;
  const { at } = pieces;
  return {
    draw: (usable) => port.draw(usable.filter((peer) => at.includes(peer))),
    take: (coordinator, seq) => port.take(coordinator, seq),
    lost: (holder) => port.lost(holder),
    slow: (holder) => port.slow(holder),
  };
}

/** The round trip to the farthest host that this one waits for: another signer, or the proposer. */
function expectedRoundTripMs({ deps, self }: SignContext, { key, signed }: SigningStart): number {
  const { direct, reach } = deps;
  const holders = key.parties.map(({ peerId }) => peerId);
  const connected = direct.connected().filter((peer) => holders.includes(peer));
  const signers = slowestOfNearestMs(connected, key.threshold - 1, reach.roundTrip);
  const { proposer } = signed.proposal;
  return Math.max(signers, proposer === self ? 0 : (reach.roundTrip(proposer) ?? 0));
}
