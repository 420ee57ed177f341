/**
 * The election simulator's invariant checker (E1 to E8 in src/INVARIANTS.md). It runs after every
 * step, and keeps its own record of what each node sent and persisted.
 *
 * White-box checks (`#whiteBox`) look inside a node: sending a vote before it is durable is a
 * violation even if no crash follows. With `outcomes` they are off, and only visible harm counts:
 * two leaders in a term, a double vote, a fork, or a healthy leader being deposed. The mutation
 * tests run in both modes.
 */

import type { Epoch, Millis, PeerId, Term } from '../../src/base/brands.ts';
import { equalBytes } from '../../src/base/bytes.ts';
import { LIMITS } from '../../src/base/limits.ts';
import { wakeAt } from '../../src/election/machine/machine.ts';
import { isResting } from '../../src/election/machine/rest.ts';
import { knownTerm } from '../../src/election/machine/rules.ts';
import { STUCK_AFTER_FAILURES } from '../../src/election/machine/step-context.ts';
import type {
  Accepted,
  ElectionEffect,
  ElectionInput,
  ElectionState,
  ElectionStep,
  HardState,
  Message,
  Trigger,
} from '../../src/election/machine/types.ts';
import { INITIAL_HARD_STATE } from '../../src/election/store.ts';
import type { EntryBody } from '../../src/roster/entry.ts';
import { Churn, hasRunawayTerm } from './churn.ts';
import { leaderOf } from './faults.ts';
import type { SimNode } from './node.ts';
import { RequestTracker } from './request-tracker.ts';
import { RestChecker } from './rest-checker.ts';
import { ancestor, indexOf, type Link, majorityOf } from './toy.ts';
import { type Invariant, Violation } from './violation.ts';
import type { World } from './world.ts';

export interface Stats {
  elections: number;
  certified: number;
  fenced: number;
  crashes: number;
  /** Rounds of idle heartbeats. */
  idle: number;
  /** Leaders that were failed at rest, and replaced in time. */
  replacedAtRest: number;
  /** In hardened clusters: the entries that the faulty host built, and how the owners removed it. */
  forged: number;
  falseTerms: number;
  falseCertificates: number;
  /** Founders that certified a false term, and were removed without a recovery. */
  foundersRemoved: number;
  /** Rollbacks after a sole voter put a false term into an entry. */
  termRollbacks: number;
  removals: number;
  recoveries: number;
  rollbacks: number;
}

export const emptyStats = (): Stats => ({
  elections: 0,
  certified: 0,
  fenced: 0,
  crashes: 0,
  idle: 0,
  replacedAtRest: 0,
  forged: 0,
  falseTerms: 0,
  falseCertificates: 0,
  foundersRemoved: 0,
  termRollbacks: 0,
  removals: 0,
  recoveries: 0,
  rollbacks: 0,
});

/** The checker's record of one node. */
interface NodeRecord {
  /** The votes that the node has sent, by term. */
  readonly votes: Map<number, PeerId>;
  /** The entry hashes that the node has signed, keyed by `epoch ballot`. */
  readonly signed: Map<string, number>;
  /** The term of the leader that the node follows, and when that leader's silence begins to count. */
  led: { readonly term: Term; readonly at: Millis } | null;
  /** For a leader: the local time from which each member's silence counts. */
  readonly replies: Map<PeerId, Millis>;
  /** The local time of its election, or of its latest roster change since then. */
  ledSince: Millis;
  /** The last hard state that contained a vote or an accepted entry. */
  promised: HardState;
  /** The highest term that the node has sent. It survives crashes. */
  highestSent: number;
  /** The local time at which its last suspension or timer delay ended. */
  wokeAt: Millis;
  /** Whether the node was a voter in its last step. */
  isVoter: boolean;
}

export class Checker {
  readonly stats = emptyStats();
  readonly #world: World;
  readonly #outcomes: boolean;
  readonly #records: NodeRecord[] = [];
  readonly #leaders = new Map<number, PeerId>();
  readonly #electorates = new Map<number, Epoch>();
  readonly #roles = new Map<number, PeerId>();
  /** For each epoch, the hash of the entry that is chosen in the Paxos sense. */
  readonly #chosen = new Map<number, number>();
  readonly #acceptors = new Map<string, Set<PeerId>>();
  readonly #links = new Map<number, Link>();
  readonly #churn: Churn;
  readonly requests: RequestTracker;
  readonly rest: RestChecker;
  /** Set during the final phase, in which no election may happen. */
  quiet = false;

  constructor(world: World, outcomes: boolean) {
    this.#world = world;
    this.#outcomes = outcomes;
    const count = world.plan.peers.length;
    this.#churn = new Churn(world);
    this.rest = new RestChecker(world);
    this.requests = new RequestTracker((invariant, message) => this.fail(invariant, message));
    for (let i = 0; i < count; i++) this.#records.push(newRecord());
    this.#links.set(indexOf(world.toy.genesis.hash), world.toy.genesis);
  }

  fail(invariant: Invariant, message: string): never {
    throw new Violation(invariant, `${message} (at ${this.#world.now.toFixed(1)} ms)`);
  }

  #whiteBox(invariant: Invariant, holds: boolean, message: () => string): void {
    if (!holds && !this.#outcomes) this.fail(invariant, message());
  }

  #record(node: SimNode): NodeRecord {
    return this.#records[node.index] as NodeRecord;
  }

  // -- disk

  started(node: SimNode): void {
    const record = this.#record(node);
    // A restarted voter acts as if it had just heard from a leader.
    record.led = { term: node.hard.term, at: node.localNow };
    record.replies.clear();
    record.wokeAt = node.localNow;
    this.#knowLink(node.head);
  }

  died(node: SimNode): void {
    this.stats.crashes++;
    this.disturbNode(node);
    this.requests.died(node);
  }

  /** The node's disk now holds a different hard state from the one that it wrote last. */
  damaged(node: SimNode, after: HardState): void {
    this.#record(node).highestSent = after.term;
  }

  /**
   * Returns the oldest hard state that a disk may roll back to without losing a vote or signature.
   */
  promised(node: SimNode): HardState {
    return this.#record(node).promised;
  }

  persisted(node: SimNode, after: HardState): void {
    const before = node.hard;
    const record = this.#record(node);
    if (after.votedFor !== null || after.accepted !== before.accepted) record.promised = after;
    if (!record.isVoter && after.term < before.term) {
      // Its votes were for outdated rosters. A leader elected in one of those terms is fenced off
      // by the majority that removed or demoted this node. E1 is still checked over all votes.
      record.highestSent = after.term;
      for (const voted of record.votes.keys()) if (voted > after.term) record.votes.delete(voted);
    } else if (after.term < before.term) {
      this.fail('E2', `${node.id} goes from term ${before.term} back to ${after.term}`);
    }
    if (after.term === before.term && before.votedFor !== null) {
      const same = after.votedFor === before.votedFor;
      this.#whiteBox('E3', same, () => `${node.id} forgets its vote in term ${after.term}`);
    }
    if (after.accepted !== null) this.#accepts(node.id, after.accepted);
    this.#churn.persisted(node, after);
  }

  appended(node: SimNode, head: Link): void {
    const before = node.head;
    if (!equalBytes(ancestor(head, before.epoch).hash, before.hash)) {
      this.fail('E8', `${node.id} replaces its epoch ${before.epoch}`);
    }
    for (let link: Link | null = head; link !== null && link.epoch > before.epoch;) {
      this.#choose(link.epoch, indexOf(link.hash), 'certified');
      this.#knowLink(link);
      link = link.parent;
    }
    const record = this.#record(node);
    record.ledSince = node.localNow;
    for (const voter of head.facts.voters) {
      const fresh = !before.facts.voters.includes(voter);
      const other = this.#world.nodes.get(voter);
      if (fresh && other !== undefined) this.disturbNode(other);
    }
  }

  /** Checks that one chain is a prefix of the other. Where forks are possible, returns that instead. */
  compare(a: Link, b: Link): boolean {
    const epoch = Math.min(a.epoch, b.epoch);
    if (!equalBytes(ancestor(a, epoch).hash, ancestor(b, epoch).hash)) {
      this.fail('E8', `two chains differ at or before epoch ${epoch}`);
    }
    return true;
  }

  #knowLink(head: Link): void {
    for (let link: Link | null = head; link !== null; link = link.parent) {
      const index = indexOf(link.hash);
      if (this.#links.has(index)) return;
      this.#links.set(index, link);
    }
  }

  // -- outgoing messages

  sent(node: SimNode, to: PeerId, message: Message): void {
    const { term } = message;
    const { hard } = node;
    const record = this.#record(node);
    const isPreVote = message.type === 'pre-vote' || message.type === 'pre-vote-reply';
    if (!isPreVote) {
      this.#whiteBox('E2', term <= hard.term, () => {
        return `${node.id} sends ${message.type} of term ${term}, its disk has ${hard.term}`;
      });
      if (isLeaderMessage(message) && term < record.highestSent) {
        this.fail('E2', `${node.id} sends ${message.type} of ${term} after ${record.highestSent}`);
      }
      if (term > record.highestSent) record.highestSent = term;
    }
    switch (message.type) {
      case 'vote':
        this.#votes(node, term, node.id);
        return;
      case 'vote-reply':
        if (message.vote !== null) this.#grants(node, to, message);
        return;
      case 'pre-vote-reply':
        if (message.refusal === null) this.#preGrants(node);
        return;
      case 'propose-reply':
        if (message.signature !== null) this.#signs(node, message.signature);
        return;
      case 'pre-vote':
        if (this.quiet && !hasRunawayTerm(node, leaderOf(this.#world)))
          this.fail('E7', `${node.id} campaigns without any fault`);
        return;
      default:
        return;
    }
  }

  #grants(node: SimNode, to: PeerId, reply: Extract<Message, { type: 'vote-reply' }>): void {
    const vote = this.#world.toy.openVote(reply.vote as Uint8Array);
    this.#votes(node, vote.term, vote.candidate);
    this.#whiteBox('E3', vote.candidate === to && vote.voter === node.id, () => {
      return `${node.id} sends ${to} the vote of ${vote.voter} for ${vote.candidate}`;
    });
  }

  #votes(node: SimNode, term: Term, candidate: PeerId): void {
    const { votes } = this.#record(node);
    const known = votes.get(term);
    if (known !== undefined && known !== candidate) {
      this.fail('E3', `${node.id} votes for ${known} and ${candidate} in term ${term}`);
    }
    votes.set(term, candidate);
    const { hard } = node;
    this.#whiteBox('E3', hard.term >= term, () => `a vote in ${term} is sent before it is durable`);
    if (hard.term !== term) return;
    this.#whiteBox('E3', hard.votedFor === candidate, () => {
      return `${node.id} votes for ${candidate} in ${term}, its disk has ${hard.votedFor}`;
    });
  }

  #preGrants(node: SimNode): void {
    const { led } = this.#record(node);
    const { timeoutMs } = this.#world.plan.timing;
    this.#whiteBox('E4', node.state?.role !== 'leader', () => `${node.id} leads and pre-votes`);
    const alive = led !== null && node.localNow - led.at < timeoutMs - 1;
    this.#whiteBox('E4', !alive, () => `${node.id} grants a pre-vote and has a leader`);
  }

  #signs(node: SimNode, signature: Uint8Array): void {
    const { hash, ballot, signer } = this.#world.toy.openSignature(signature);
    const body = this.#world.toy.bodyOf(hash);
    const { accepted } = node.hard;
    this.#whiteBox('E8', accepted !== null && accepted.ballot >= ballot, () => {
      return `${node.id} signs epoch ${body.epoch} under ${ballot} before it is durable`;
    });
    this.#accepts(signer, { ballot, body });
  }

  /** Records that a voter accepted an entry. An entry that a majority has accepted is chosen. */
  #accepts(signer: PeerId, { ballot, body }: Accepted): void {
    const hash = indexOf(this.#world.toy.hash(body));
    const node = this.#world.nodes.get(signer);
    if (node !== undefined) {
      const { signed } = this.#record(node);
      const slot = `${body.epoch} ${ballot}`;
      const known = signed.get(slot);
      if (known === hash) return;
      if (known !== undefined) {
        this.fail('E8', `${signer} signs two entries of epoch ${body.epoch} under ${ballot}`);
      }
      signed.set(slot, hash);
    }
    const key = `${hash} ${ballot}`;
    const signers = this.#acceptors.get(key) ?? new Set();
    this.#acceptors.set(key, signers.add(signer));
    const voters = this.#votersFor(body);
    if (voters === undefined) return;
    const counted = voters.filter((voter) => signers.has(voter)).length;
    if (counted >= majorityOf(voters.length)) this.#choose(body.epoch, hash, 'signed');
  }

  #votersFor(body: EntryBody): readonly PeerId[] | undefined {
    return this.#links.get(indexOf(body.prev))?.facts.voters;
  }

  #choose(epoch: Epoch, hash: number, how: string): void {
    const known = this.#chosen.get(epoch);
    if (known === hash) return;
    if (known !== undefined) {
      this.fail('E8', `a second entry of epoch ${epoch} is ${how} by a majority`);
    }
    this.#chosen.set(epoch, hash);
    this.stats.certified++;
  }

  // -- steps

  stepped(node: SimNode, input: ElectionInput, before: ElectionState, step: ElectionStep): void {
    const { state } = step;
    const record = this.#record(node);
    record.isVoter = node.roster.facts.voters.includes(node.id);
    if (this.rest.stepped(node, input, before, step)) this.#woken(node, record);
    if (state.role === 'leader') this.#checkSingleLeader(node, state.hard.term);
    if (input.type === 'tick') this.#checkGrace(node, record, before, state);
    if (input.type === 'message') this.#afterMessage(node, record, input, before, step);
    else if (input.type === 'link' && !input.live && before.leader?.leader === input.peer) {
      record.led = null;
    } else if (input.type === 'campaign' || input.type === 'roster') {
      if (input.type === 'roster') record.ledSince = node.localNow;
      // A requested campaign, or the leader's demotion, counts as losing the leader.
      if (state.lost !== null) record.led = null;
    }
    if (record.led !== null && state.hard.term > record.led.term) record.led = null;
    if (before.role === 'leader' && state.role !== 'leader') {
      record.led = null;
      // Without this effect, its leader tasks would keep running alongside the next leader's.
      const reported = step.effects.some((effect) => effect.type === 'deposed');
      if (!reported) this.fail('E7', `${node.id} stopped leading without a deposed effect`);
    }
    if (before.role === 'leader' && state.role === 'leader') this.#checkQuorum(node, record, state);
  }

  /** E6, E7: an overloaded voter waits for its leader until the grace period ends, and no longer. */
  #checkGrace(
    node: SimNode,
    { led, isVoter }: NodeRecord,
    before: ElectionState,
    after: ElectionState,
  ): void {
    const follows = ({ role, leader, lost }: ElectionState): boolean =>
      role === 'follower' && leader !== null && lost === null;
    const now = node.localNow;
    if (node.graceMs === 0 || !isVoter || led === null) return;
    if (!follows(before) || now < wakeAt(before)) return;
    const { timeoutMs } = this.#world.plan.timing;
    const overdueMs = now - led.at - timeoutMs - node.graceMs;
    if (!follows(after) && overdueMs < -1) this.fail('E7', `${node.id} ignores its grace period`);
    // `led.at` does not include a pause that an earlier heartbeat announced.
    if (follows(after) && (overdueMs > timeoutMs || wakeAt(after) > now + timeoutMs + 1)) {
      this.fail('E6', `${node.id} waits for its leader beyond its grace period`);
    }
  }

  /** After a wake-up, silence counts from now at the latest. */
  #woken({ localNow: now }: SimNode, record: NodeRecord): void {
    if (record.led !== null && record.led.at > now) record.led = { ...record.led, at: now };
    for (const [peer, at] of record.replies) if (at > now) record.replies.set(peer, now);
  }

  #afterMessage(
    node: SimNode,
    record: NodeRecord,
    input: Extract<ElectionInput, { type: 'message' }>,
    before: ElectionState,
    step: ElectionStep,
  ): void {
    const { message, from } = input;
    if (!node.roster.facts.voters.includes(from)) this.#checkNonVoterTerm(node, from, before, step);
    this.#checkFarTerm(node, from, before, step);
    if (message.term < before.hard.term) this.#checkStale(node, from, message, before, step);
    else if (message.type === 'beat' || message.type === 'propose') {
      // A node has accepted a leader's message if it replies to it.
      const counts = step.effects.some((effect) => isReplyTo(effect, from));
      if (counts)
        record.led = { term: message.term, at: this.rest.heardLeader(node, message, step) };
    } else if (message.type === 'beat-reply') {
      const at = Math.max(node.localNow, this.rest.announcedIn(node, message.round));
      if (at > (record.replies.get(from) ?? 0)) record.replies.set(from, at as Millis);
    } else if (message.type === 'stand' && step.state.hard.term > before.hard.term) {
      record.led = null;
      this.#churn.transferred(step.state.hard.term);
    } else if (message.type === 'vote' || message.type === 'pre-vote') {
      this.#checkUpToDate(node, from, message, step);
    }
  }

  /** E7: a member that the receiver does not list as a voter cannot raise its term or depose it. */
  #checkNonVoterTerm(
    node: SimNode,
    from: PeerId,
    before: ElectionState,
    { state }: ElectionStep,
  ): void {
    if (before.role === 'leader' && state.role !== 'leader') {
      this.fail('E7', `${node.id} is deposed by a message from ${from}, which is not a voter`);
    }
    this.#whiteBox('E7', state.hard.term === before.hard.term, () => {
      return `${node.id} takes term ${state.hard.term} from ${from}, which is not a voter`;
    });
  }

  /** E7: one voter cannot move another to a much higher term, unless elections keep failing. */
  #checkFarTerm(node: SimNode, from: PeerId, before: ElectionState, { state }: ElectionStep): void {
    const nearest = knownTerm(before.hard, node.roster.facts) + LIMITS.termStep;
    this.#whiteBox(
      'E7',
      state.hard.term <= nearest || before.failures >= STUCK_AFTER_FAILURES,
      () => {
        return `${node.id} takes term ${state.hard.term} from ${from} without proof`;
      },
    );
  }

  /** A node grants no vote or pre-vote to a candidate whose roster is older than its own. */
  #checkUpToDate(
    node: SimNode,
    from: PeerId,
    { rosterTerm, epoch }: Extract<Message, { type: 'vote' | 'pre-vote' }>,
    { effects }: ElectionStep,
  ): void {
    const own = node.roster.facts;
    const older = rosterTerm < own.term || (rosterTerm === own.term && epoch < own.epoch);
    if (!older) return;
    this.#whiteBox('E8', !effects.some(grantsAnything), () => {
      return `${node.id} with epoch ${own.epoch} votes for ${from} with ${epoch}`;
    });
  }

  /** E5: a message from a stale term has no effect. */
  #checkStale(
    node: SimNode,
    from: PeerId,
    message: Message,
    before: ElectionState,
    { state, effects }: ElectionStep,
  ): void {
    if (!isLeaderMessage(message) && message.type !== 'vote' && message.type !== 'stand') return;
    this.stats.fenced++;
    const what = `${message.type} of ${from} in term ${message.term}`;
    const follows = state.leader !== before.leader || state.role !== before.role;
    if (follows || (message.type === 'beat' && state.leaderHeardAt !== before.leaderHeardAt)) {
      this.fail('E5', `${node.id} in term ${before.hard.term} follows a ${what}`);
    }
    for (const effect of effects) {
      if (effect.type === 'append' || effect.type === 'persist' || grantsAnything(effect)) {
        this.fail('E5', `${node.id} in term ${before.hard.term} accepts a ${what}`);
      }
    }
  }

  #checkSingleLeader(node: SimNode, term: Term): void {
    const known = this.#roles.get(term);
    if (known === node.id) return;
    if (known !== undefined) this.fail('E1', `${known} and ${node.id} lead in term ${term}`);
    this.#roles.set(term, node.id);
  }

  /**
   * E4: a leader steps down if no majority has replied for one election timeout. The reply to an
   * idle heartbeat counts until the time that the heartbeat announced.
   */
  #checkQuorum(node: SimNode, record: NodeRecord, state: ElectionState): void {
    const { heartbeatMs, timeoutMs } = this.#world.plan.timing;
    const slack = 2 * heartbeatMs;
    const now = node.localNow;
    if (wakeAt(state) > Math.max(now + slack, this.rest.announced(node))) {
      this.fail('E4', `${node.id} leads, and its next heartbeat is later than announced`);
    }
    const earliest = now - timeoutMs - node.graceMs - slack;
    if (record.ledSince > earliest || record.wokeAt > now - slack) return;
    const { voters } = node.head.facts;
    let heard = 0;
    for (const voter of voters) {
      const at = voter === node.id ? now : record.replies.get(voter);
      if (at !== undefined && at > earliest) heard++;
    }
    if (heard < majorityOf(voters.length)) {
      this.fail('E4', `${node.id} leads, ${heard} of ${voters.length} voters replied recently`);
    }
  }

  elected(node: SimNode, effect: Extract<ElectionEffect, { type: 'elected' }>): void {
    this.stats.elections++;
    const { term, epoch, votes } = effect;
    const known = this.#leaders.get(term);
    if (known !== undefined) this.fail('E1', `${known} and ${node.id} are elected in ${term}`);
    this.#leaders.set(term, node.id);
    this.#electorates.set(term, epoch);
    if (this.quiet) this.fail('E7', `${node.id} is elected without any fault`);
    const voters = ancestor(node.head, epoch).facts.voters;
    const from = new Set<PeerId>();
    for (const bytes of votes) {
      const vote = this.#world.toy.openVote(bytes);
      const fits = vote.term === term && vote.epoch === epoch && vote.candidate === node.id;
      this.#whiteBox('E1', fits, () => `${node.id} counts a vote for another, or of another term`);
      if (voters.includes(vote.voter)) from.add(vote.voter);
    }
    this.#whiteBox('E1', from.size >= majorityOf(voters.length), () => {
      return `${node.id} is elected by ${from.size} of ${voters.length} voters`;
    });
    const record = this.#record(node);
    record.replies.clear();
    record.ledSince = node.localNow;
    this.#churn.elected(node);
  }

  /** Returns the epoch whose voters elected the leader of `term`. */
  electedIn(term: Term): Epoch | undefined {
    return this.#electorates.get(term);
  }

  evidence(node: SimNode, voter: PeerId): void {
    this.fail('E3', `${node.id} has evidence against ${voter}`);
  }

  // -- E7: a leader with a connected majority is not deposed (see churn.ts)

  deposed(node: SimNode, term: Term, trigger: Trigger): void {
    if (this.quiet) this.fail('E7', `${node.id} is deposed without any fault`);
    const wrong = this.#churn.deposed(node, term, trigger);
    if (wrong !== undefined) this.fail('E7', wrong);
  }

  /** Records a fault in the node itself, lasting `forMs` from now. */
  disturbNode(node: SimNode, forMs = 0): void {
    this.#churn.disturbNode(node, forMs);
    const record = this.#record(node);
    record.wokeAt = Math.max(record.wokeAt, node.localNow + forMs * node.rate) as Millis;
  }

  disturbPair(a: number, b: number): void {
    this.#churn.disturbPair(a, b);
  }

  /** Records that a message arrived late enough to count as a fault. */
  late(a: number, b: number, message: Message): void {
    this.#churn.late(a, b, message);
    // A transfer request or a higher term delayed from the fault phase may cause an election.
    const receiver = this.#world.list[b];
    const isAhead = receiver !== undefined && message.term > receiver.hard.term;
    // A heartbeat that later ones have overtaken ends a follower's rest, and so causes a pre-vote.
    const state = receiver?.state;
    const endsRest = message.type === 'beat' && state !== undefined && isResting(state);
    if (message.type === 'stand' || isAhead || endsRest) this.quiet = false;
  }
}

/** Whether only a leader sends this message. */
const isLeaderMessage = ({ type }: Message): boolean =>
  type === 'beat' || type === 'propose' || type === 'entry' || type === 'stand';

const isReplyTo = (effect: ElectionEffect, from: PeerId): boolean =>
  effect.type === 'send' &&
  effect.to === from &&
  (effect.message.type === 'beat-reply' || effect.message.type === 'propose-reply');

function grantsAnything(effect: ElectionEffect): boolean {
  if (effect.type !== 'send') return false;
  const { message } = effect;
  if (message.type === 'vote-reply' || message.type === 'pre-vote-reply') {
    return message.refusal === null;
  }
  if (message.type === 'propose-reply') return message.signature !== null;
  return message.type === 'vote' || message.type === 'pre-vote';
}

function newRecord(): NodeRecord {
  return {
    votes: new Map(),
    signed: new Map(),
    led: null,
    replies: new Map(),
    ledSince: 0 as Millis,
    promised: INITIAL_HARD_STATE,
    highestSent: 0,
    wokeAt: 0 as Millis,
    isVoter: false,
  };
}
