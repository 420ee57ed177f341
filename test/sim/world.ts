/** One simulated election cluster for one seed: its virtual time, nodes, network and trace. */
import type { PeerId, Term } from '../../src/base/brands.ts';
import type { ElectionEffect, ElectionInput, Message } from '../../src/election/machine/types.ts';
import type { Change } from '../../src/roster/entry.ts';
import { Checker } from './checker.ts';
import { Network } from './network.ts';
import { SimNode } from './node.ts';
import { type CrashPoint, type Plan, planOf, withRest } from './plan.ts';
import { createRng, type Rng } from './random.ts';
import { VirtualTime } from './time.ts';
import { changeText, type Link, Toy } from './toy.ts';

export interface WorldOptions {
  /** Record a trace. This is slow. */
  readonly trace: boolean;
  /** Turn off the white-box checks and report only externally visible harm (see checker.ts). */
  readonly outcomes: boolean;
  /** No node supports `rest/1`. */
  readonly neverRests?: boolean;
  /** Simulate a hardened cluster with a faulty host (hardened/run.ts). */
  readonly hardened?: boolean;
}

/** Replaces the parts of a world that assume an ordinary cluster with honest voters. */
export interface Variant {
  plan(ordinary: Plan): Plan;
  /** Returns the first roster of all nodes. */
  roster(toy: Toy): Link;
  checker(world: World): Checker;
}

const MAX_CRASHES = 30;
/** A run with more events than this is reported as a livelock. */
const MAX_EVENTS = 60_000;
/** Nodes are overloaded in the seeds that are multiples of this. */
const OVERLOAD_EVERY = 13;

export class World extends VirtualTime {
  readonly rng: Rng;
  /** Draws the choices about resting, so that `neverRests` does not shift any other choice. */
  readonly restRng: Rng;
  readonly plan: Plan;
  readonly toy: Toy;
  readonly net: Network;
  readonly checker: Checker;
  readonly nodes = new Map<PeerId, SimNode>();
  readonly list: SimNode[] = [];
  readonly lines: string[] = [];
  /** The current write delay of each slow disk, by node index. */
  readonly slowDisks = new Map<number, number>();
  readonly #options: WorldOptions;
  readonly #killed = new Set<SimNode>();
  readonly #meeting = new Set<number>();
  /** True after the fault phase: no more crashes, restarts, losses or delays. */
  peaceful = false;
  /** Whether a node answers a request for a leader certificate with a valid one that it has made up. */
  forgesCertificate: (by: SimNode) => boolean = () => false;
  /** Sees each message on arrival, and returns the one to deliver, if any. */
  intercept: (from: SimNode, to: SimNode, message: Message) => Message | undefined = (
    _from,
    _to,
    message,
  ) => message;
  #crashes = 0;
  #nonce = 0;

  constructor(seed: number, options: WorldOptions, variant?: Variant) {
    super(MAX_EVENTS);
    this.#options = options;
    this.rng = createRng(seed);
    this.restRng = createRng(~seed);
    const drawn = planOf(this.rng);
    const plan = options.neverRests ? drawn : withRest(drawn, this.restRng);
    this.plan = variant?.plan(plan) ?? plan;
    this.toy = new Toy(this.plan.peers[0] as PeerId);
    this.checker = variant?.checker(this) ?? new Checker(this, options.outcomes);
    this.net = new Network(this, this.plan.peers.length);
    const first = variant?.roster(this.toy);
    const heads = first ? this.plan.peers.map(() => first) : this.#firstHeads();
    const order = this.rng.shuffled(this.plan.peers);
    for (const [index, id] of this.plan.peers.entries()) {
      const own = this.plan.disagree ? this.rng.shuffled(order) : order;
      const node = new SimNode(this, index, id, heads[index] as Link, own);
      this.nodes.set(id, node);
      this.list.push(node);
    }
    for (const node of this.list) this.at(this.rng.between(0, 200), () => node.start());
    if (seed % OVERLOAD_EVERY === 0) this.#overload();
  }

  /** Gives the nodes random grace periods, which keep changing until the faults end. */
  #overload(): void {
    if (this.peaceful) return;
    const { timeoutMs } = this.plan.timing;
    this.#setGrace(this.rng.pick(this.list), this.rng.pick([0, 1, 3, 7]) * timeoutMs);
    this.at(this.rng.exponential(timeoutMs / 2), () => this.#overload());
  }

  #setGrace(node: SimNode, ms: number): void {
    // A leader whose grace period shrinks may have to step down at its next tick.
    if (ms < node.graceMs) this.checker.disturbNode(node);
    node.graceMs = ms;
  }

  /** Returns a fresh number, used to make ids and entry bodies distinct. */
  unique(): number {
    return ++this.#nonce;
  }

  /** Whether the process crashes at this point. */
  crashesAt(moment: CrashPoint): boolean {
    if (this.peaceful || this.#crashes >= MAX_CRASHES) return false;
    return this.rng.chance(this.plan.hazards[moment] ?? 0);
  }

  /** Handles a crash: the node's streams close or hang, and its restart is scheduled. */
  died(node: SimNode): void {
    this.#crashes++;
    this.checker.died(node);
    const noticed = this.rng.chance(this.plan.notice);
    for (let other = 0; other < this.list.length; other++) {
      if (other !== node.index) this.net.disconnect(node.index, other, noticed);
    }
    if (this.peaceful) return;
    const { timing, quick } = this.plan;
    const soon = this.rng.between(0.5, quick ? 5 : timing.timeoutMs / 4);
    const long = this.rng.exponential(2 * timing.timeoutMs);
    this.at(quick || this.rng.chance(0.5) ? soon : long, () => this.restart(node));
  }

  restart(node: SimNode): void {
    if (node.up || this.#killed.has(node)) return;
    this.checker.disturbNode(node);
    node.start();
    this.net.joinAll(node.index);
  }

  /** Ends all faults, and allows slow roster exchanges to be started again. */
  endFaults(): void {
    this.peaceful = true;
    this.net.loss = 0;
    this.slowDisks.clear();
    for (const node of this.list) this.#setGrace(node, 0);
    this.#meeting.clear();
  }

  /** Crashes a node permanently. */
  killForever(node: SimNode): void {
    this.#killed.add(node);
    node.crash();
  }

  /** Simulates a roster exchange, in which the shorter chain catches up with the longer one. */
  exchange(from: PeerId, to: PeerId, done: () => void): void {
    const a = this.nodes.get(from);
    const b = this.nodes.get(to);
    const { rng, plan } = this;
    const delay = 1 + rng.exponential(this.peaceful ? plan.delay : plan.exchangeMs);
    this.at(delay, () => {
      const possible = a?.runs && b?.runs && this.net.connects(a.index, b.index);
      if (!possible || (!this.peaceful && rng.chance(plan.drop))) return void this.at(50, done);
      const [mine, theirs] = [a.head, b.head];
      this.checker.compare(mine, theirs);
      if (mine.epoch > theirs.epoch) b.adopt(mine);
      this.at(delay, () => {
        if (theirs.epoch > a.head.epoch) a.adopt(theirs);
        done();
      });
    });
  }

  /**
   * Simulates a certificate fetch. It succeeds if `by` knows the leader of `term` and the
   * requester's roster is recent enough to verify the votes.
   */
  prove(requester: SimNode, by: PeerId, term: Term): void {
    const other = this.nodes.get(by);
    const delay = 1 + this.rng.exponential(this.plan.delay);
    this.at(2 * delay, () => {
      if (!other?.runs || !requester.runs || !this.net.connects(requester.index, other.index))
        return;
      const epoch = this.checker.electedIn(term);
      const knows = other.state?.leader?.term === term && epoch !== undefined;
      if ((knows && epoch <= requester.head.epoch) || this.forgesCertificate(other))
        requester.feed({ type: 'proven', term });
    });
  }

  /** Disconnects removed members. They learn of their removal when they reconnect. */
  disconnectRemoved(node: SimNode): void {
    this.at(this.rng.between(10, 300), () => {
      const { members } = node.head.facts;
      for (const other of this.list) {
        if (!node.runs || members.has(other.id) || !this.net.connects(node.index, other.index)) {
          continue;
        }
        this.net.disconnect(node.index, other.index, true);
        this.net.joinAll(node.index);
      }
    });
  }

  /**
   * Starts the roster exchange that two nodes run when they connect.
   * @param fresh the stream is new, so an exchange pending on the old one does not count.
   */
  syncRosters(a: number, b: number, fresh = false): void {
    const [x, y] = [this.list[a], this.list[b]];
    const pair = a * this.list.length + b;
    if (x === undefined || y === undefined || (this.#meeting.has(pair) && !fresh)) return;
    this.#meeting.add(pair);
    this.exchange(x.id, y.id, () => this.#meeting.delete(pair));
  }

  // -- the trace

  trace(node: SimNode | undefined, text: string): void {
    if (!this.#options.trace) return;
    this.lines.push(`${this.now.toFixed(1).padStart(9)} ${(node?.id ?? '').padEnd(3)} ${text}`);
  }

  traceInput(node: SimNode, input: ElectionInput): void {
    if (!this.#options.trace) return;
    if (input.type === 'message') {
      this.trace(node, `<- ${input.from.padEnd(3)} ${messageText(this.toy, input.message)}`);
    } else if (input.type === 'propose') {
      this.trace(node, `<- request ${input.id}: ${changeText(input.change)}`);
    } else if (input.type === 'link') {
      this.trace(node, `   link to ${input.peer} ${input.live ? 'up' : 'down'}`);
    } else if (input.type !== 'tick') {
      this.trace(node, `   ${input.type}`);
    }
  }

  traceEffect(node: SimNode, effect: ElectionEffect): void {
    if (this.#options.trace) this.trace(node, effectText(this.toy, effect));
  }

  /** Builds the initial rosters. A minority of the voters may lack the last entries. */
  #firstHeads(): Link[] {
    const { plan, rng, toy } = this;
    const all = [toy.genesis];
    const push = (change: Change): void => {
      all.push(toy.grow(all.at(-1) as Link, change));
    };
    for (const [i, peer] of plan.peers.slice(0, plan.voters + plan.members).entries()) {
      if (i > 0) push({ kind: 'admit', peer, role: 'persistent', noVoter: false });
      if (i > 0 && i < plan.voters) push({ kind: 'promote', peer });
    }
    const last = all.at(-1) as Link;
    const lagging = rng.chance(0.2) ? rng.below((plan.voters + 1) >> 1) : 0;
    return plan.peers.map((_, i) => {
      const member = i < plan.voters + plan.members;
      const behind = i >= plan.voters - lagging && i < plan.voters;
      if (behind) return rng.pick(all.slice(-3));
      return member ? last : rng.pick([toy.genesis, last]);
    });
  }
}

function messageText(toy: Toy, message: Message): string {
  const { type, term } = message;
  const parts: string[] = [type, `term ${term}`];
  if ('epoch' in message) parts.push(`epoch ${message.epoch}`);
  if ('round' in message) parts.push(`round ${message.round}`);
  if ('next' in message) parts.push(`next ${message.next}`);
  if ('refusal' in message) parts.push(message.refusal === null ? 'GRANTED' : message.refusal);
  if ('transfer' in message && message.transfer) parts.push('transfer');
  if (type === 'propose')
    parts.push(`epoch ${message.body.epoch}`, changeText(message.body.change));
  if (type === 'propose-reply') parts.push(message.signature === null ? 'not signed' : 'signed');
  if (type === 'vote-reply' && message.accepted !== null) {
    const { ballot, body } = message.accepted;
    parts.push(`accepted ${body.epoch} ${changeText(body.change)} under ${ballot}`);
  }
  if (type === 'entry') {
    const { body, ballot } = toy.openEntry(message.entry);
    parts.push(`epoch ${body.epoch} ${changeText(body.change)} under ${ballot}`);
  }
  return parts.join(' ');
}

function effectText(toy: Toy, effect: ElectionEffect): string {
  switch (effect.type) {
    case 'send':
      return `-> ${effect.to.padEnd(3)} ${messageText(toy, effect.message)}`;
    case 'persist': {
      const { term, votedFor, accepted } = effect.hard;
      const what = accepted && `${accepted.body.epoch} ${changeText(accepted.body.change)}`;
      const signed = accepted && `, signed ${what} under ${accepted.ballot}`;
      return `   disk: term ${term} for ${votedFor ?? 'nobody'}${signed ?? ''}`;
    }
    case 'append': {
      const { body, signers } = toy.openEntry(effect.entry);
      return `   append ${body.epoch} ${changeText(body.change)} by ${signers.join('+')}`;
    }
    case 'exchange':
      return `   exchange with ${effect.with}`;
    case 'offer':
      return `-> ${effect.to.padEnd(3)} offer from epoch ${effect.epoch}`;
    case 'prove':
      return `-> ${effect.by.padEnd(3)} who led in ${effect.term}?`;
    case 'done':
      return `   DONE ${effect.id} in epoch ${effect.epoch}`;
    case 'refused':
      return `   refused ${effect.id}: ${effect.error.code} ${effect.error.message}`;
    case 'leader':
      return `   leader is ${effect.leadership?.leader ?? 'nobody'} (${effect.trigger})`;
    case 'elected':
      return `   ELECTED term ${effect.term} epoch ${effect.epoch} (${effect.trigger})`;
    case 'deposed':
      return `   DEPOSED term ${effect.term} (${effect.trigger})`;
    case 'no-winner':
      return '   nobody was elected';
    case 'evidence':
      return `   EVIDENCE against ${effect.voter}`;
    case 'ignored':
      return `   ignored ${effect.what} of ${effect.from}: ${effect.reason}`;
  }
}
