/**
 * One node of the election simulator: the real state machine in a minimal runner. It handles one
 * input at a time and performs effects in order. Writes take time, and the process may crash
 * between any two effects. Only completed `persist` and `append` writes survive a crash.
 */
import type { Millis, PeerId, Term } from '../../src/base/brands.ts';
import { toBzzzError } from '../../src/base/errors.ts';
import { beginElection, stepElection, wakeAt } from '../../src/election/machine/machine.ts';
import type {
  ElectionContext,
  ElectionCrypto,
  ElectionEffect,
  ElectionInput,
  ElectionState,
  ElectionStep,
  HardState,
  RestSupport,
} from '../../src/election/machine/types.ts';
import type { CrashPoint } from './plan.ts';
import { ancestor, type Link } from './toy.ts';
import { Violation } from './violation.ts';
import type { World } from './world.ts';

const TICK: ElectionInput = { type: 'tick' };
const ROSTER: ElectionInput = { type: 'roster' };

export class SimNode {
  readonly index: number;
  readonly id: PeerId;
  readonly crypto: ElectionCrypto;
  readonly #world: World;
  /** This node's ranking of all peers. */
  readonly #order: readonly PeerId[];

  // -- durable state
  hard: HardState;
  head: Link;

  // -- volatile state
  up = false;
  paused = false;
  /** Whether the process that started last supports `rest/1`. */
  hasTag = false;
  /** The grace period of an overloaded node. It is 0 after the fault phase. */
  graceMs = 0;
  state: ElectionState | undefined;
  /** The local clock is `offset + rate * simulation time`. */
  rate: number;
  offset = 0;
  #view: Link;
  #ranked: { readonly link: Link; readonly voters: readonly PeerId[] } | undefined;
  #inbox: ElectionInput[] = [];
  #effects: readonly ElectionEffect[] = [];
  #next = 0;
  #running = false;
  /** True while a write is in progress. */
  #busy = false;
  #tickDue = false;
  #timerAt = Number.POSITIVE_INFINITY;
  /**
   * Incremented at each crash, which invalidates the events that earlier incarnations scheduled.
   */
  #incarnation = 0;
  #timers = 0;
  readonly #exchanging = new Set<PeerId>();

  constructor(world: World, index: number, id: PeerId, head: Link, order: readonly PeerId[]) {
    this.#world = world;
    this.index = index;
    this.id = id;
    this.head = head;
    this.#view = head;
    this.#order = order;
    this.crypto = world.toy.cryptoOf(id);
    this.hard = { term: 0 as Term, votedFor: null, accepted: null };
    const { skew } = world.plan;
    this.rate = 1 + world.rng.between(-skew, skew);
  }

  get localNow(): Millis {
    return (this.offset + this.rate * this.#world.now) as Millis;
  }

  /** The wall clocks of any two nodes differ by at least 300 ms. */
  get wallMs(): number {
    return Date.UTC(2027, 0) + Math.floor(this.#world.now) + 300 * this.index;
  }

  /** The roster that the machine sees. */
  get roster(): Link {
    return this.#world.plan.roster === 'live' ? this.head : this.#view;
  }

  get leads(): boolean {
    return this.up && this.state?.role === 'leader';
  }

  /** What this node knows about the tags of the others. */
  readonly rest: RestSupport = {
    supports: (peer) => this.#world.nodes.get(peer)?.hasTag === true,
    allConnected: () =>
      this.#world.list.every(
        (other) =>
          other.hasTag ||
          !this.head.facts.members.has(other.id) ||
          !this.#world.net.isOpen(this.index, other.index),
      ),
  };

  get runs(): boolean {
    return this.up && !this.paused;
  }

  // -- lifecycle

  start(): void {
    this.up = true;
    this.paused = false;
    this.offset = this.#world.rng.between(0, 10_000);
    this.#view = this.head;
    this.hasTag = this.#world.restRng.chance(this.#world.plan.tagged);
    this.#world.checker.started(this);
    this.#world.trace(this, this.hasTag ? 'starts' : 'starts without rest/1');
    this.#take(beginElection(this.hard, this.#context()));
    this.#pump();
  }

  /** Discards all volatile state. */
  crash(): void {
    if (!this.up) return;
    this.#world.trace(this, 'dies');
    this.up = false;
    this.paused = false;
    this.state = undefined;
    this.#incarnation++;
    this.#inbox = [];
    this.#effects = [];
    this.#next = 0;
    this.#busy = false;
    this.#tickDue = false;
    this.#timerAt = Number.POSITIVE_INFINITY;
    this.#exchanging.clear();
    this.#world.died(this);
  }

  pause(): void {
    this.paused = true;
    this.#world.trace(this, 'is stopped');
  }

  resume(): void {
    if (!this.up || !this.paused) return;
    this.paused = false;
    this.#world.trace(this, 'resumes');
    this.#world.checker.disturbNode(this);
    this.#pump();
  }

  feed(input: ElectionInput): void {
    if (!this.up) return;
    this.#inbox.push(input);
    this.#pump();
  }

  /** Adopts a longer chain from a roster exchange. */
  adopt(head: Link): void {
    if (!this.up || head.epoch <= this.head.epoch) return;
    if (!this.#world.checker.compare(this.head, head)) return;
    this.#grow(head);
    this.#world.trace(this, `has epoch ${head.epoch} by exchange`);
    this.#announce();
    this.#pump();
  }

  // -- input loop

  #pump(): void {
    if (this.#running) return;
    this.#running = true;
    while (this.runs && !this.#busy) {
      if (this.#next < this.#effects.length) {
        this.#effect();
        continue;
      }
      if (this.#world.plan.roster === 'first' && this.#view !== this.head) {
        this.#handle(ROSTER);
        continue;
      }
      // A late timer may fire before or after the queued inputs.
      const tickFirst = this.#tickDue && (this.#inbox.length === 0 || this.#world.rng.chance(0.3));
      const input = tickFirst ? TICK : this.#inbox.shift();
      if (input === undefined) break;
      if (tickFirst) this.#tickDue = false;
      this.#handle(input);
    }
    this.#running = false;
    if (this.runs && !this.#busy) this.#arm();
  }

  #handle(input: ElectionInput): void {
    const before = this.state;
    if (before === undefined) return;
    if (input.type === 'roster') this.#view = this.head;
    this.#world.traceInput(this, input);
    const step = stepElection(before, input, this.#context());
    this.#world.checker.stepped(this, input, before, step);
    this.#take(step);
  }

  #take(step: ElectionStep): void {
    this.state = step.state;
    this.#effects = step.effects;
    this.#next = 0;
  }

  #context(): ElectionContext {
    const { plan, rng } = this.#world;
    const link = this.roster;
    if (this.#ranked?.link !== link) {
      const { voters } = link.facts;
      this.#ranked = { link, voters: this.#order.filter((peer) => voters.includes(peer)) };
    }
    return {
      self: this.id,
      now: this.localNow,
      wallMs: this.wallMs,
      random: rng.next,
      timing: plan.timing,
      roster: link.facts,
      crypto: this.crypto,
      ranking: this.#ranked.voters,
      roundTripMs: plan.measures ? 2 * plan.delay : 0,
      graceMs: this.graceMs,
      rest: this.hasTag ? this.rest : undefined,
    };
  }

  // -- effects

  #effect(): void {
    const effect = this.#effects[this.#next] as ElectionEffect;
    this.#next++;
    this.#world.traceEffect(this, effect);
    switch (effect.type) {
      case 'persist':
        this.#write(
          'persist',
          () => {
            this.#world.checker.persisted(this, effect.hard);
            this.hard = effect.hard;
          },
          () => this.#dies('persisted'),
        );
        return;
      case 'append':
        this.#write(
          'append',
          () => this.#append(effect.entry),
          () => this.#dies('appended'),
        );
        return;
      case 'send':
        if (this.#dies(momentOf(effect))) return;
        this.#world.checker.sent(this, effect.to, effect.message);
        this.#world.net.send(this.id, effect.to, effect.message);
        this.#dies(momentOf(effect));
        return;
      case 'exchange':
        this.#exchange(effect.with);
        return;
      case 'offer':
        this.#offer(effect);
        return;
      case 'prove':
        this.#world.prove(this, effect.by, effect.term);
        return;
      case 'elected':
        this.#world.checker.elected(this, effect);
        this.#dies('elected');
        return;
      case 'deposed':
        this.#world.checker.deposed(this, effect.term, effect.trigger);
        return;
      case 'done':
        this.#world.checker.requests.done(this, effect.id, effect.epoch);
        return;
      case 'refused':
        this.#world.checker.requests.refused(this, effect.id, effect.error);
        return;
      case 'evidence':
        this.#world.checker.evidence(this, effect.voter);
        return;
      case 'leader':
      case 'no-winner':
      case 'ignored':
        return;
    }
  }

  /** Performs a synced write. A crash may lose it, or keep it without the node learning of that. */
  #write(before: CrashPoint, write: () => void, after: () => void): void {
    if (this.#dies(before)) return;
    const { plan, rng, slowDisks } = this.#world;
    const slow = slowDisks.get(this.index) ?? 0;
    const takes = slow > 0 || rng.chance(plan.disk) ? rng.between(0, slow || plan.diskMs) : 0;
    if (takes === 0) {
      write();
      after();
      return;
    }
    const incarnation = this.#incarnation;
    this.#busy = true;
    this.#world.at(takes, () => {
      if (this.#incarnation !== incarnation) return;
      write();
      this.#busy = false;
      after();
      this.#pump();
    });
  }

  #append(entry: Uint8Array): void {
    try {
      const head = this.#world.toy.extend(this.head, entry);
      this.#grow(head);
      this.#announce();
    } catch (thrown) {
      if (thrown instanceof Violation) throw thrown;
      this.#inbox.unshift({ type: 'append-failed', error: toBzzzError(thrown) });
    }
  }

  #announce(): void {
    if (this.#world.plan.roster !== 'first') this.#inbox.push(ROSTER);
  }

  #grow(head: Link): void {
    const before = this.head;
    if (head === before) return;
    this.#world.checker.appended(this, head);
    this.head = head;
    const gone = [...before.facts.members.keys()].some((peer) => !head.facts.members.has(peer));
    if (gone) this.#world.disconnectRemoved(this);
  }

  #exchange(peer: PeerId): void {
    if (this.#exchanging.has(peer)) return;
    this.#exchanging.add(peer);
    this.#world.exchange(this.id, peer, () => this.#exchanging.delete(peer));
  }

  #offer({ to, epoch, term }: Extract<ElectionEffect, { type: 'offer' }>): void {
    for (let i = Math.max(epoch, 1); i <= this.head.epoch; i++) {
      const entry = ancestor(this.head, i).bytes;
      if (entry !== null) this.#world.net.send(this.id, to, { type: 'entry', term, entry });
    }
  }

  #dies(moment: CrashPoint | undefined): boolean {
    if (moment === undefined || !this.#world.crashesAt(moment)) return false;
    this.#world.trace(this, `crashes at: ${moment}`);
    this.crash();
    return true;
  }

  // -- the timer

  #arm(): void {
    if (this.state === undefined || this.#tickDue) return;
    const wake = (wakeAt(this.state) - this.offset) / this.rate;
    if (!Number.isFinite(wake)) return;
    const at = Math.max(wake + 0.001, this.#world.now + 0.01);
    if (at >= this.#timerAt) return;
    this.#timerAt = at;
    const { plan, rng, peaceful } = this.#world;
    const late = !peaceful && rng.chance(plan.lateTimer) ? rng.between(0, 400) : 0;
    if (late > 50) this.#world.checker.disturbNode(this, at + late - this.#world.now);
    const incarnation = this.#incarnation;
    const timer = ++this.#timers;
    this.#world.at(at + late - this.#world.now, () => {
      if (this.#incarnation !== incarnation || this.#timers !== timer) return;
      this.#timerAt = Number.POSITIVE_INFINITY;
      this.#onTimer();
    });
  }

  /** Discards delayed timers and slow exchanges when the fault phase ends. */
  rearm(): void {
    this.#exchanging.clear();
    this.#timerAt = Number.POSITIVE_INFINITY;
    if (this.runs && !this.#busy) this.#arm();
  }

  #onTimer(): void {
    if (this.state === undefined) return;
    // The machine may have postponed its deadline in the meantime.
    if (wakeAt(this.state) > this.localNow && !this.#busy) {
      this.#arm();
      return;
    }
    this.#tickDue = true;
    this.#pump();
  }
}

function momentOf({ message }: Extract<ElectionEffect, { type: 'send' }>): CrashPoint | undefined {
  switch (message.type) {
    case 'vote-reply':
      return message.refusal === null ? 'granted' : undefined;
    case 'vote':
      return 'asked';
    case 'propose':
      return 'proposed';
    case 'propose-reply':
      return message.signature === null ? undefined : 'signed';
    case 'beat':
      return 'beat';
    default:
      return undefined;
  }
}
