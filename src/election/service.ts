/**
 * The election on this node. It runs the election machine (machine/machine.ts) with disk and
 * network, and offers the node what depends on a leader: who leads, changes of the roster,
 * transfers and duties of the leader. Signing and reading must work without a leader; only changes
 * of the roster and jobs need one.
 * @module
 */
import type { Epoch, PeerId, Term } from '../base/brands.ts';
import { BzzzError, toBzzzError } from '../base/errors.ts';
import type { Cancel, Clock, Direct, KeyValue, Logger, Random, Signer } from '../base/ports.ts';
import type { TagSupport } from '../base/tags.ts';
import type { Change } from '../roster/entry.ts';
import type { RosterService } from '../roster/service.ts';
import { ElectionActor } from './actor.ts';
import { type Evidence, EvidenceBook } from './evidence.ts';
import { TermHistory, type TermRecord } from './history.ts';
import { LeaderRequests } from './leader-requests.ts';
import { LeaderWatch } from './leader-watch.ts';
import type {
  ElectionContext,
  ElectionEffect,
  ElectionInput,
  HardState,
  Leadership,
  RosterFacts,
  Timing,
  Trigger,
} from './machine/types.ts';
import { createSeals, rosterFacts } from './machine-adapters.ts';
import { OpenRequests } from './open-requests.ts';
import { Outgoing } from './outgoing.ts';
import { ElectionReporter, type Emit, type LeaderDuty } from './reporter.ts';
import { serveLeaderRequests } from './serve-requests.ts';
import {
  type ElectionHealth,
  electionHealth,
  type FailureFacts,
  failureCause,
  unprovenTermWarning,
} from './status.ts';
import { loadHardState, saveHardState, withoutImpossibleTerm } from './store.ts';
import { TermFence } from './term-fence.ts';
import { TermProofs } from './term-proofs.ts';
import { decodeMessage, ELECTION_TOPIC } from './wire.ts';

export interface ElectionDeps {
  readonly roster: RosterService;
  readonly direct: Direct;
  readonly signer: Signer;
  readonly tags: Pick<TagSupport, 'supports'>;
  /** A namespace that nothing else uses. */
  readonly store: KeyValue;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  /** Resolves after one turn of the event loop; see actor.ts. */
  readonly nextTurn: () => Promise<void>;
  readonly timing: Timing;
  /** The voters in the order in which they should become candidates. Advisory. */
  readonly ranking: () => readonly PeerId[];
  /** See {@link ElectionContext}. */
  readonly roundTripMs: () => number;
  /** Last measured round trip to a voter in ms; null while unknown. */
  readonly rttOf: (voter: PeerId) => number | null;
  /** Compares rosters with a connected peer and extends the shorter one. */
  readonly exchange: (peer: PeerId) => Promise<void>;
  /**
   * `leader.elected`, `leader.changed`, `leader.lost`, `leader.deposed`, `election.refused`,
   * `election.equivocation`.
   */
  readonly emit: Emit;
  /** Time-out for a change of the roster in ms, including changes of the leader. @default 10 s */
  readonly changeTimeoutMs?: number;
}

/** The current leader as far as this node knows. */
export interface KnownLeader {
  readonly peerId: PeerId;
  readonly term: Term;
  /** Wall clock in ms when this node learnt of it. */
  readonly sinceMs: number;
  /** The voters that elected it; empty until this node has its certificate. */
  readonly votes: readonly PeerId[];
  /** Verified; see record/certificate.ts. */
  readonly certificate?: Uint8Array;
}

/** Effects that only concern this node, as opposed to its disk and the network. */
type Report = Exclude<
  ElectionEffect,
  { type: 'persist' | 'append' | 'send' | 'offer' | 'exchange' | 'prove' }
>;

/** Default time for a change of the roster. */
const CHANGE_TIMEOUT_MS = 10_000;
/** Election time-outs to wait for a new leader after the old one is gone. */
const SUCCESSION_TIMEOUTS = 5;

interface Parts {
  readonly hard: HardState;
  readonly fence: TermFence;
  readonly history: TermHistory;
  readonly evidence: EvidenceBook;
}

/** Must be created before the network starts, because it registers message handlers. */
export class ElectionService {
  readonly name = 'election';
  readonly #deps: ElectionDeps;
  readonly #parts: Parts;
  readonly #leaderWatch: LeaderWatch;
  readonly #reporter: ElectionReporter;
  readonly #outgoing: Outgoing;
  readonly #termProofs: TermProofs;
  readonly #openRequests: OpenRequests;
  readonly #requests: LeaderRequests;
  readonly #actor: ElectionActor;
  #endings: Cancel[] = [];
  #phase: 'made' | 'running' | 'stopped' = 'made';
  #crash: string | undefined;
  /** The machine's term on disk. */
  #machineTerm: Term;

  private constructor(parts: Parts, deps: ElectionDeps) {
    const { roster, direct, signer, clock, logger, exchange, emit } = deps;
    const chain = () => roster.chain;
    const shared = { self: signer.peerId, chain, direct, clock, logger };
    this.#deps = deps;
    this.#parts = parts;
    this.#machineTerm = parts.hard.term;
    this.#leaderWatch = new LeaderWatch(clock, (error) =>
      this.#log(error, 'a leader listener failed'),
    );
    this.#reporter = new ElectionReporter({
      ...shared,
      emit,
      watch: this.#leaderWatch,
      history: parts.history,
      evidence: parts.evidence,
      onVotes: (votes) => void this.#actor.feed({ type: 'votes', votes }),
      failureCause: () => failureCause(this.#failureFacts()),
    });
    this.#outgoing = new Outgoing({ ...shared, exchange });
    this.#termProofs = new TermProofs({
      ...shared,
      proven: (term) => void this.#actor.feed({ type: 'proven', term }),
    });
    this.#openRequests = new OpenRequests(clock, (input) => this.#actor.feed(input));
    this.#requests = new LeaderRequests({
      ...shared,
      roster,
      exchange,
      watch: this.#leaderWatch,
      requests: this.#openRequests,
      changeTimeoutMs: deps.changeTimeoutMs ?? CHANGE_TIMEOUT_MS,
      leaderWaitMs: SUCCESSION_TIMEOUTS * deps.timing.timeoutMs,
    });
    const seals = createSeals(roster.view.clusterId, signer);
    this.#actor = new ElectionActor(parts.hard, {
      clock,
      nextTurn: deps.nextTurn,
      facts: rosterFacts(chain),
      context: (facts) => this.#context(facts, seals),
      perform: (effect) => this.#perform(effect),
      onCrash: (error) => this.#crashed(error),
    });
    this.#register();
  }

  /**
   * Reads the stored state and registers handlers. The election begins with {@link start}.
   * @throws DISK_FAILED: the state is damaged, and without it this node could vote twice.
   * SCHEMA_TOO_NEW.
   */
  static async open(deps: ElectionDeps): Promise<ElectionService> {
    const { store, clock, logger, roster, signer } = deps;
    const history = await TermHistory.open({
      store: store.sub('history'),
      told: store.sub('triggers'),
      clock,
      logger,
    });
    const stored = await loadHardState(store);
    const hard = withoutImpossibleTerm(stored, {
      rosterTerm: roster.view.term,
      led: history.records.map(({ term }) => term),
      votes: roster.view.voters.includes(signer.peerId),
    });
    if (hard !== stored) {
      logger.warn(
        { stored: stored.term, term: hard.term, hint: 'nothing to do' },
        'another host had named an election that never was; this host goes on from the last one',
      );
    }
    const fence = await TermFence.open(store, hard.term);
    const evidence = await EvidenceBook.open(store.sub('evidence'), logger);
    return new ElectionService({ hard, fence, history, evidence }, deps);
  }

  async start(): Promise<void> {
    if (this.#phase !== 'made') throw new BzzzError('INTERNAL', 'the election was started before');
    const { roster, direct } = this.#deps;
    this.#phase = 'running';
    this.#endings = [
      roster.onChange(() => this.#actor.poke()),
      direct.onPeer((peer, live) => void this.#actor.feed({ type: 'link', peer, live })),
    ];
    this.#actor.start();
    for (const peer of direct.connected()) this.#actor.feed({ type: 'link', peer, live: true });
  }

  /** Resolves after the last write. Waiting callers get DRAINING. */
  async stop(): Promise<void> {
    if (this.#phase === 'stopped') return;
    this.#phase = 'stopped';
    for (const end of this.#endings) end();
    this.#reporter.stop();
    this.#end(new BzzzError('DRAINING', 'this host is stopping'));
    await this.#actor.close();
    this.#parts.history.end();
    await this.#parts.history.flush();
  }

  // -- who leads

  /** The highest term that this node has seen, as stored on disk. */
  get term(): Term {
    return this.#parts.fence.term;
  }

  get isLeader(): boolean {
    return this.#leaderWatch.current?.leader === this.#self;
  }

  leader(): KnownLeader | undefined {
    const known = this.#leaderWatch.current;
    if (known === undefined) return undefined;
    const { leader, term } = known;
    const [line] = this.#parts.history.records;
    const proof = this.#reporter.proofOf(term);
    return {
      peerId: leader,
      term,
      votes: proof?.voters ?? [],
      sinceMs: line?.since ?? this.#deps.clock.wallMs(),
      ...(proof === undefined ? {} : { certificate: proof.bytes }),
    };
  }

  /** Newest first. */
  history(): readonly TermRecord[] {
    return this.#parts.history.records;
  }

  /** Proofs of voters that voted for two candidates in one term. */
  evidence(): readonly Evidence[] {
    return this.#parts.evidence.all;
  }

  /** On the leader, the term and epoch of a member; undefined on other nodes, or if not known. */
  positionOf(peer: PeerId): { readonly term: Term; readonly epoch: Epoch } | undefined {
    const { state } = this.#actor;
    if (state.role !== 'leader') return undefined;
    const ack = state.acks.get(peer);
    return ack === undefined ? undefined : { term: state.hard.term, epoch: ack.epoch };
  }

  /** The listener gets undefined if there is no leader. @returns a function that ends it. */
  onLeader(listener: (leadership: Leadership | undefined) => void): Cancel {
    return this.#leaderWatch.onChange(listener);
  }

  /** Adds a duty that runs while this node is the leader. Starts at once if it is now. */
  onDuty(duty: LeaderDuty): void {
    this.#reporter.addDuty(duty);
  }

  health(): ElectionHealth {
    return electionHealth({
      leadership: this.#leaderWatch.current,
      lostMs: this.#reporter.lostMs,
      voters: this.#deps.roster.view.voters,
      missing: this.#requests.missing(),
      crash: this.#crash,
      failedElections: this.#reporter.failedElections,
      failureCause: failureCause(this.#failureFacts()),
    });
  }

  /** Warnings for `bzzz status` that apply even with a leader, one sentence each. */
  warnings(): readonly string[] {
    const { voters } = this.#deps.roster.view;
    const unproven = this.#termProofs.unproven().filter((peer) => voters.includes(peer));
    return unproven.map(unprovenTermWarning);
  }

  /** Longest time that a change of the roster or a transfer waits before it times out, in ms. */
  get longestRequestMs(): number {
    return this.#requests.longestMs;
  }

  #failureFacts(): FailureFacts {
    const { roster, timing, rttOf } = this.#deps;
    const missing = this.#requests.missing();
    const { voters } = roster.view;
    const { timeoutMs } = timing;
    return { voters, missing, rttOf, timeoutMs, unproven: this.#termProofs.unproven() };
  }

  // -- requests of this node

  /**
   * Has the leader certify a change of the roster; see retry-request.ts. Resolves when this node
   * has the new entry.
   * @throws NOT_A_VOTER: only voters may change the roster, except for a member that leaves.
   * NO_LEADER, TIMEOUT: the change may still be made. Refusals as in roster/membership.ts.
   */
  propose(change: Change, invitationId?: Uint8Array): Promise<Epoch> {
    return this.#requests.propose(change, invitationId);
  }

  /**
   * Transfers leadership to `to`, or to the best other voter.
   * @returns the new leader.
   * @throws NOT_A_VOTER, NO_LEADER, TIMEOUT; CONFLICT: too early in the term, or another transfer
   * is running; PEER_UNREACHABLE: no suitable voter is connected; REFUSED_BY_POLICY: the only
   * voter.
   */
  async transfer(
    to?: PeerId,
    options: { readonly force?: boolean } = {},
  ): Promise<{ readonly peerId: PeerId; readonly term: Term }> {
    const { leader, term } = await this.#requests.transfer(to, options.force ?? false);
    return { peerId: leader, term };
  }

  /** Ends the leadership without a successor. @returns its term. @throws as {@link transfer}. */
  stepDown(): Promise<{ readonly term: Term }> {
    return this.#requests.stepDown();
  }

  /** Makes this node a candidate now. It can only win if the others have no leader. */
  campaign(trigger: Trigger): void {
    this.#actor.feed({ type: 'campaign', trigger });
  }

  /** Transfers leadership if possible, before this node stops or leaves. Never throws. */
  handOver(timeoutMs: number): Promise<void> {
    return this.#requests.handOver(timeoutMs);
  }

  /**
   * To be called for every message of a leader on other topics. Resolves if the leader `from` of
   * `term` may still give orders. Also passes a higher term to the machine, so that this node does
   * not refuse leaders of the machine's own, lower term.
   * @throws STALE_TERM: a newer leader was seen. NOT_LEADER: no leader is known in that term.
   * DISK_FAILED.
   */
  async fence(from: PeerId, term: Term): Promise<void> {
    const { fence } = this.#parts;
    if (term > fence.term) this.#actor.feed({ type: 'act', from, term });
    await fence.pass(term);
  }

  // -- internals

  get #self(): PeerId {
    return this.#deps.signer.peerId;
  }

  #register(): void {
    const { direct, roster, tags } = this.#deps;
    direct.onNote(ELECTION_TOPIC, (from, body) => this.#hear(from, body));
    direct.handle(ELECTION_TOPIC, async (from, body) => {
      this.#hear(from, body);
      return undefined;
    });
    serveLeaderRequests({
      direct,
      roster,
      tags,
      leader: () => (this.#phase === 'running' ? this.#leaderWatch.current : undefined),
      certificate: (term) => this.#reporter.proofOf(term)?.bytes,
      history: this.#parts.history,
      propose: (change, id, waitMs) => this.#requests.proposeHere(change, id, waitMs),
      transfer: (to, force) => this.#requests.transferHere(to, force),
      stepDown: () => this.#requests.stepDownHere(),
    });
  }

  #hear(from: PeerId, body: Uint8Array): void {
    if (this.#phase !== 'running') return;
    this.#actor.feed({ type: 'message', from, message: decodeMessage(body) });
  }

  #context(roster: RosterFacts, seals: ElectionContext['seals']): ElectionContext {
    const { clock, random, timing, ranking, roundTripMs } = this.#deps;
    const chance = () => random.bytes(4).reduce((sum, byte) => (sum + byte) / 256, 0);
    const now = clock.now();
    const seen = { ranking: ranking(), roundTripMs: roundTripMs() };
    return { self: this.#self, now, chance, timing, roster, seals, ...seen };
  }

  #perform(effect: ElectionEffect): undefined | Promise<ElectionInput | undefined> {
    switch (effect.type) {
      case 'persist':
        return this.#persist(effect.hard);
      case 'append':
        return this.#append(effect.entry);
      case 'send':
        this.#outgoing.send(effect.to, effect.message);
        break;
      case 'offer':
        this.#outgoing.offer(effect.to, effect.epoch, effect.term);
        break;
      case 'exchange':
        this.#outgoing.exchange(effect.with);
        break;
      case 'prove':
        this.#termProofs.ask(effect.by, effect.term);
        break;
      default:
        this.#reportLater(effect);
    }
    return undefined;
  }

  /**
   * Reports an effect to the rest of the node after the following effects were sent. Listeners,
   * logs and certificates would otherwise delay messages to other voters.
   */
  #reportLater(effect: Report): void {
    queueMicrotask(() => {
      try {
        this.#report(effect);
      } catch (thrown) {
        this.#crashed(thrown);
      }
    });
  }

  #report(effect: Report): void {
    switch (effect.type) {
      case 'done':
        this.#openRequests.done(effect.id, effect.epoch);
        break;
      case 'refused':
        this.#openRequests.refused(effect.id, effect.error);
        break;
      case 'leader':
        this.#reporter.leader(effect);
        break;
      case 'elected':
        this.#reporter.elected(effect);
        break;
      case 'deposed':
        this.#reporter.deposed(effect);
        break;
      case 'evidence':
        this.#reporter.evidence(effect);
        break;
      case 'no-winner':
        this.#reporter.failed();
        break;
      case 'ignored':
        this.#reporter.messageRefused(effect);
    }
  }

  async #persist(hard: HardState): Promise<undefined> {
    const { fence } = this.#parts;
    await saveHardState(this.#deps.store, hard);
    if (hard.term < this.#machineTerm) await fence.back(hard.term);
    else fence.reached(hard.term);
    this.#machineTerm = hard.term;
  }

  async #append(entry: Uint8Array): Promise<ElectionInput | undefined> {
    try {
      await this.#deps.roster.extend([entry]);
      return undefined;
    } catch (thrown) {
      const error = toBzzzError(thrown);
      this.#deps.logger.debug({ error: error.toShape() }, 'an entry was not appended');
      return { type: 'append-failed', error };
    }
  }

  /** After a failure, this node takes no part in elections: it must not vote without its disk. */
  #crashed(error: unknown): void {
    this.#crash = toBzzzError(error).message;
    this.#log(error, 'the election stopped on this host');
    this.#reporter.leader({ type: 'leader', leadership: null, trigger: 'manual' });
    this.#reporter.stop();
    const { code } = toBzzzError(error);
    const why = this.#crash;
    this.#end(new BzzzError(code, 'the election stopped on this host', { why, cause: error }));
  }

  #end(reason: BzzzError): void {
    this.#openRequests.end(reason);
    this.#leaderWatch.end(reason);
  }

  #log(error: unknown, message: string): void {
    this.#deps.logger.error({ error: toBzzzError(error).toShape() }, message);
  }
}
