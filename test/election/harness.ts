/**
 * A scripted cluster of election machines. The test advances the clock and decides which messages
 * are delivered, dropped or delayed. Effects run in order, as on a real node. The harness checks
 * each outgoing message against the sender's disk (E1, E2, E3, E8).
 */

import { expect } from 'vitest';
import { type Millis, millis, type PeerId, type Term } from '../../src/base/brands.ts';
import { toHex } from '../../src/base/bytes.ts';
import { BzzzError, toBzzzError } from '../../src/base/errors.ts';
import { beginElection, stepElection, wakeAt } from '../../src/election/machine/machine.ts';
import { DEFAULT_TIMING, type Timing } from '../../src/election/machine/settings.ts';
import type {
  ElectionContext,
  ElectionEffect,
  ElectionInput,
  ElectionState,
  ElectionStep,
  HardState,
  Message,
} from '../../src/election/machine/types.ts';
import type { Change } from '../../src/roster/entry.ts';
import { ancestor, type Link, Toy } from '../sim/toy.ts';
import { formatEffect, formatMessage, peers } from './transcript.ts';

export const TIMING: Timing = {
  ...DEFAULT_TIMING,
  heartbeatMs: millis(50),
  timeoutMs: millis(500),
  staggerMs: millis(100),
  retryMs: millis(20),
  minTermMs: millis(1_000),
};

/** The hard state of a new host. */
export const EMPTY_HARD_STATE: HardState = { term: 0 as Term, votedFor: null, accepted: null };

/** A message in flight, or a pending roster exchange. */
interface InFlight {
  readonly from: PeerId;
  readonly to: PeerId;
  /** null for a roster exchange. */
  readonly message: Message | null;
}

/** One node: its volatile state, its disk and its injected failures. */
export interface Host {
  readonly name: PeerId;
  /** Undefined while the process is not running. */
  state: ElectionState | undefined;
  disk: HardState;
  chain: Link;
  /** The stored entries by epoch. Other hosts may have other signatures. */
  readonly entries: Map<number, Uint8Array>;
  paused: boolean;
  /** All effects since the start, for assertions. */
  readonly effects: ElectionEffect[];
  /** The process crashes before the first effect of this type. */
  diesBefore: ElectionEffect['type'] | undefined;
  /** If set, appending an entry fails with this error. */
  appendError: BzzzError | undefined;
  ranking: readonly PeerId[] | undefined;
  /** Overrides parts of the machine's context. */
  override: Partial<ElectionContext>;
}

export interface ClusterOptions {
  /** One character per host, the founder first. */
  readonly voters: string;
  readonly others?: string;
  readonly timing?: Partial<Timing>;
}

/** Selects messages: `'A>B vote'`, `'*>B'`, `'A>* beat'`. `exchange` is a type as well. */
export type Pick = string;

export class Cluster {
  now: Millis = millis(0);
  readonly toy: Toy;
  readonly inFlight: InFlight[] = [];
  readonly hosts = new Map<string, Host>();
  readonly timing: Timing;
  /** The random number that all nodes get. */
  jitter = 0;
  /** If true, also record heartbeats that have no effect. */
  traceHeartbeats = false;
  readonly #cuts = new Set<string>();
  readonly #leaders = new Map<number, PeerId>();
  readonly #certified = new Map<number, string>();
  #lines: string[] = [];

  constructor({ voters, others = '', timing }: ClusterOptions) {
    const all = peers(voters + others);
    const founder = all[0]!;
    this.timing = { ...TIMING, ...timing };
    this.toy = new Toy(founder);
    let chain = this.toy.genesis;
    for (const peer of all.slice(1)) {
      chain = this.toy.grow(chain, { kind: 'admit', peer, role: 'persistent', noVoter: false });
    }
    for (const peer of peers(voters).slice(1))
      chain = this.toy.grow(chain, { kind: 'promote', peer });
    for (const peer of all) this.#add(peer, chain);
  }

  // -- state, for assertions

  host(name: string): Host {
    const host = this.hosts.get(name);
    if (host === undefined) throw new Error(`no host ${name}`);
    return host;
  }

  state(name: string): ElectionState {
    const { state } = this.host(name);
    if (state === undefined) throw new Error(`${name} does not run`);
    return state;
  }

  role = (name: string): string => this.state(name).role;

  /** Returns the leader and term that each node knows, as in `A:A1 B:A1 C:-`. */
  leaders(): string {
    const running = [...this.hosts.values()].filter(({ state }) => state !== undefined);
    return running
      .map(
        ({ name, state }) => `${name}:${state?.leader?.leader ?? '-'}${state?.leader?.term ?? ''}`,
      )
      .join(' ');
  }

  epochs = (): string => [...this.hosts.values()].map((h) => `${h.name}${h.chain.epoch}`).join(' ');

  effectsOf<T extends ElectionEffect['type']>(
    name: string,
    type: T,
  ): readonly Extract<ElectionEffect, { type: T }>[] {
    const found = this.host(name).effects.filter((effect) => effect.type === type);
    return found as Extract<ElectionEffect, { type: T }>[];
  }

  /** Returns the transcript lines recorded since the last call. */
  takeTranscript(): readonly string[] {
    const lines = this.#lines;
    this.#lines = [];
    return lines;
  }

  context(name: string): ElectionContext {
    const { name: self, chain, ranking, override } = this.host(name);
    const roster = chain.facts;
    const crypto = this.toy.cryptoOf(self);
    const { now, timing } = this;
    const random = () => this.jitter;
    const base = { self, now, wallMs: now, random, timing, roster, crypto };
    return { ...base, ranking: ranking ?? roster.voters, roundTripMs: 0, graceMs: 0, ...override };
  }

  // -- processes

  start(names: string = [...this.hosts.keys()].join('')): void {
    for (const name of names) {
      const host = this.host(name);
      host.diesBefore = undefined;
      this.#carryOut(host, beginElection(host.disk, this.context(name)));
    }
  }

  /** Simulates SIGKILL: the node loses its volatile state and its incoming messages. */
  kill(name: string): void {
    this.host(name).state = undefined;
    this.#lose((item) => item.to === name);
  }

  /** Closes a dead process's connections, which the others notice immediately. */
  close(name: string): void {
    for (const host of this.hosts.values()) {
      if (host.name !== name) this.link(host.name, name, false);
    }
  }

  /** Connects two nodes, which first sync their rosters. */
  connect(one: string, other: string): void {
    this.#exchange(one as PeerId, other as PeerId);
    for (const [at, peer] of [
      [one, other],
      [other, one],
    ] as [string, PeerId][]) {
      // A node that is not a member is disconnected after the exchange.
      if (this.host(at).chain.facts.members.has(peer)) this.link(at, peer, true);
    }
  }

  link(at: string, peer: string, live: boolean): void {
    this.input(at, { type: 'link', peer: peer as PeerId, live });
  }

  /** Simulates SIGSTOP: messages to this node are queued. */
  pause(name: string): void {
    this.host(name).paused = true;
  }

  wake(name: string): void {
    this.host(name).paused = false;
  }

  /** Partitions the network. Connections stay open, but no message arrives. */
  cut(one: string, other: string): void {
    for (const a of one) for (const b of other) this.#cuts.add(a + b).add(b + a);
  }

  heal(): void {
    this.#cuts.clear();
  }

  // -- steps

  input(name: string, input: ElectionInput): void {
    const host = this.host(name);
    if (host.state === undefined) return;
    const said = input.type === 'message' ? this.#arrival(input.from, name, input.message) : '';
    const step = stepElection(host.state, input, this.context(name));
    const words = step.effects.map((effect) => formatEffect(this.toy, effect));
    const beat = input.type === 'message' && input.message.type.startsWith('beat');
    const dull = beat && !this.traceHeartbeats && words.every((word) => word === undefined);
    if (said !== '' && !dull) this.#lines.push(said);
    this.#carryOut(host, step);
  }

  /** Asks `name` for a roster change. The transcript then shows `done ID` or `refused ID`. */
  propose(name: string, id: string, change: Change): void {
    this.input(name, { type: 'propose', id, change, time: 1_000 });
  }

  tick = (name: string): void => this.input(name, { type: 'tick' });

  /** Injects a message that no node has sent. */
  inject(from: string, to: string, message: Message): void {
    this.input(to, { type: 'message', from: from as PeerId, message });
  }

  /** Removes the last undelivered message of `name` and returns it. */
  takeReply(name: string): Message {
    const at = this.inFlight.findLastIndex(({ from }) => from === name);
    const message = at < 0 ? undefined : this.inFlight.splice(at, 1)[0]?.message;
    if (message === undefined || message === null) throw new Error(`${name} wrote nothing`);
    return message;
  }

  /** Delivers the first matching message. */
  deliver(pick: Pick = '*>*'): void {
    this.#deliver(this.#take(pick));
  }

  /** Delivers all messages that match now, but not those sent in response. */
  deliverAll(pick: Pick): void {
    const all = this.inFlight.filter((item) => fits(pick, item));
    if (all.length === 0) throw new Error(`no message ${pick} in ${this.#waiting()}`);
    for (const item of all) {
      this.inFlight.splice(this.inFlight.indexOf(item), 1);
      this.#deliver(item);
    }
  }

  /** Delivers the first matching message and keeps it for another delivery. */
  duplicate(pick: Pick): void {
    const item = this.#take(pick);
    this.inFlight.push(item);
    this.#deliver(item);
  }

  /** Drops all matching messages; there must be at least one. */
  drop(pick: Pick): void {
    const before = this.inFlight.length;
    this.#lose((item) => fits(pick, item));
    if (this.inFlight.length === before)
      throw new Error(`no message ${pick} in ${this.#waiting()}`);
  }

  /** Delivers until no message is left, except those to paused hosts. */
  settle(): void {
    for (let steps = 0; steps < 5_000; steps++) {
      const at = this.inFlight.findIndex(({ to }) => this.hosts.get(to)?.paused !== true);
      const [item] = at < 0 ? [] : this.inFlight.splice(at, 1);
      if (item === undefined) return;
      this.#deliver(item);
    }
    throw new Error(`letters without end: ${this.#waiting()}`);
  }

  /** Advances the clock, firing timers and delivering messages immediately. */
  run(ms: number): void {
    const end = this.now + ms;
    this.settle();
    for (let steps = 0; steps < 50_000; steps++) {
      const due = [...this.hosts.values()].filter((host) => dueAt(host) <= end);
      const next = due.sort((a, b) => dueAt(a) - dueAt(b))[0];
      if (next === undefined) {
        this.now = millis(end);
        return;
      }
      this.now = millis(Math.max(this.now, dueAt(next)));
      this.tick(next.name);
      this.settle();
    }
    throw new Error('ticks without end');
  }

  /** Advances the clock without firing timers. */
  pass(ms: number): void {
    this.now = millis(this.now + ms);
  }

  /** Starts all nodes and runs until `name` is the leader. Clears the recorded lines. */
  elect(name: string): void {
    for (const host of this.hosts.values()) {
      const voters = host.chain.facts.voters.filter((voter) => voter !== name);
      host.ranking = [name as PeerId, ...voters];
    }
    this.start();
    this.run(this.timing.timeoutMs + this.timing.heartbeatMs);
    for (const host of this.hosts.values()) host.ranking = undefined;
    if (this.role(name) !== 'leader') throw new Error(`${name} does not lead: ${this.leaders()}`);
    this.#lines = [];
  }

  // -- internals

  #add(name: PeerId, chain: Link): void {
    const dead = { state: undefined, diesBefore: undefined, appendError: undefined };
    const disk = { disk: EMPTY_HARD_STATE, chain, entries: new Map() };
    const here = { paused: false, effects: [], ranking: undefined, override: {} };
    this.hosts.set(name, { name, ...dead, ...disk, ...here });
  }

  #arrival = (from: string, to: string, message: Message): string =>
    `${from} -> ${to}: ${formatMessage(this.toy, message)}`;

  #take(pick: Pick): InFlight {
    const at = this.inFlight.findIndex((item) => fits(pick, item));
    const [item] = at < 0 ? [] : this.inFlight.splice(at, 1);
    if (item === undefined) throw new Error(`no message ${pick} in ${this.#waiting()}`);
    return item;
  }

  #waiting = (): string =>
    `[${this.inFlight.map((l) => `${l.from}>${l.to} ${l.message?.type ?? 'exchange'}`).join(', ')}]`;

  #lose(which: (item: InFlight) => boolean): void {
    for (const item of this.inFlight.filter(which)) {
      this.inFlight.splice(this.inFlight.indexOf(item), 1);
      const { from, to, message } = item;
      const word = message === null ? 'exchange' : formatMessage(this.toy, message);
      const dull = !this.traceHeartbeats && message?.type.startsWith('beat') === true;
      if (!dull) this.#lines.push(`${from} -x ${to}: ${word}`);
    }
  }

  #deliver(item: InFlight): void {
    const { from, to, message } = item;
    if (this.hosts.get(to)?.state === undefined || this.#cuts.has(from + to)) return;
    if (message === null) this.#exchange(from, to);
    // A term beyond the safe integers would fail to decode on a real host.
    else if (Number.isSafeInteger(message.term)) this.inject(from, to, message);
  }

  /** The node with the shorter roster gets the missing entries. */
  #exchange(from: PeerId, to: PeerId): void {
    const [one, other] = [this.host(from), this.host(to)];
    if (one.state === undefined || one.chain.epoch === other.chain.epoch) return;
    const [short, long] = one.chain.epoch < other.chain.epoch ? [one, other] : [other, one];
    this.#lines.push(`${short.name} <- ${long.name}: roster @${long.chain.epoch}`);
    for (const [epoch, entry] of long.entries) {
      if (epoch > short.chain.epoch) short.entries.set(epoch, entry);
    }
    short.chain = long.chain;
    this.input(short.name, { type: 'roster' });
  }

  #carryOut(host: Host, { state, effects }: ElectionStep): void {
    const then: ElectionInput[] = [];
    host.state = state;
    for (const effect of effects) {
      if (effect.type === host.diesBefore) {
        this.#lines.push(`${host.name}: dies`);
        this.kill(host.name);
        return;
      }
      host.effects.push(effect);
      const word = formatEffect(this.toy, effect);
      if (word !== undefined) this.#lines.push(`${host.name}: ${word}`);
      this.#check(host, effect);
      const next = this.#perform(host, effect);
      if (next !== undefined) then.push(next);
    }
    for (const input of then) this.input(host.name, input);
  }

  /** Performs an effect and returns the input that results from it, if any. */
  #perform(host: Host, effect: ElectionEffect): ElectionInput | undefined {
    const from = host.name;
    if (effect.type === 'persist') host.disk = effect.hard;
    else if (effect.type === 'send')
      this.inFlight.push({ from, to: effect.to, message: effect.message });
    else if (effect.type === 'exchange')
      this.inFlight.push({ from, to: effect.with, message: null });
    else if (effect.type === 'prove') return this.#prove(effect.by, effect.term);
    else if (effect.type === 'append') return this.#append(host, effect.entry);
    else if (effect.type === 'offer') {
      const { to, term } = effect;
      for (let epoch = Math.max(1, effect.epoch); epoch <= host.chain.epoch; epoch++) {
        const entry = host.entries.get(epoch) ?? ancestor(host.chain, epoch).bytes!;
        this.inFlight.push({ from, to, message: { type: 'entry', term, entry } });
      }
    }
    return undefined;
  }

  /** Only the leader of that term and its followers have the certificate. */
  #prove(by: PeerId, term: Term): ElectionInput | undefined {
    const known = this.#leaders.has(term) && this.hosts.get(by)?.state?.leader?.term === term;
    return known ? { type: 'proven', term } : undefined;
  }

  #append(host: Host, entry: Uint8Array): ElectionInput | undefined {
    try {
      if (host.appendError !== undefined) throw host.appendError;
      const chain = this.toy.extend(host.chain, entry);
      if (chain === host.chain) return undefined;
      host.chain = chain;
      host.entries.set(chain.epoch, entry);
    } catch (thrown) {
      if (!(thrown instanceof BzzzError)) throw thrown;
      return { type: 'append-failed', error: toBzzzError(thrown) };
    }
    const hash = toHex(host.chain.hash);
    const known = this.#certified.get(host.chain.epoch) ?? hash;
    expect(hash, `E8: two entries of epoch ${host.chain.epoch}`).toBe(known);
    this.#certified.set(host.chain.epoch, hash);
    return { type: 'roster' };
  }

  /** Checks that the disk has the state on which this message depends. */
  #check(host: Host, effect: ElectionEffect): void {
    const { disk, name } = host;
    if (effect.type === 'persist') {
      const { term, votedFor } = effect.hard;
      const votes = host.chain.facts.voters.includes(name);
      const least = votes ? disk.term : 0;
      expect(term, 'E2: a term that falls').toBeGreaterThanOrEqual(least);
      const before = term === disk.term ? disk.votedFor : null;
      expect(votedFor, 'E3: another vote in one term').toBe(before ?? votedFor);
      this.#checkAccepted(disk, effect.hard);
    } else if (effect.type === 'elected') {
      expect(this.#leaders.get(effect.term) ?? name, 'E1: two leaders in one term').toBe(name);
      this.#leaders.set(effect.term, name);
    } else if (effect.type === 'offer') {
      expect(effect.term, 'E2: offered in a term that is not kept').toBeLessThanOrEqual(disk.term);
    } else if (effect.type === 'send') this.#checkMessage(host, effect.to, effect.message);
  }

  /** Checks that a node signs one entry per ballot, and has it on disk. */
  #checkAccepted({ accepted: before }: HardState, { accepted: after }: HardState): void {
    if (before === null) return;
    const epoch = after?.body.epoch ?? 0;
    expect(epoch, 'E8: an accepted entry is forgotten').toBeGreaterThanOrEqual(before.body.epoch);
    if (after === null || epoch > before.body.epoch) return;
    expect(after.ballot, 'E8: a ballot that falls').toBeGreaterThanOrEqual(before.ballot);
    if (after.ballot > before.ballot) return;
    expect(this.toy.hash(after.body), 'E8: two in one ballot').toEqual(this.toy.hash(before.body));
  }

  #checkMessage({ disk, name }: Host, to: PeerId, message: Message): void {
    expect(to, 'nobody writes to itself').not.toBe(name);
    const may = message.type === 'pre-vote-reply' && message.refusal === null;
    if (message.type === 'pre-vote') expect(message.term, 'E2').toBeGreaterThan(disk.term);
    else if (!may) expect(message.term, `E2: ${message.type}`).toBe(disk.term);
    if (message.type === 'vote') expect(disk.votedFor, 'E3: its own vote').toBe(name);
    if (message.type === 'vote-reply' && message.vote !== null) {
      expect(disk.votedFor, 'E3: a vote that is not kept').toBe(to);
      const { term, candidate, voter } = this.toy.openVote(message.vote);
      expect({ term, candidate, voter }).toEqual({ term: disk.term, candidate: to, voter: name });
    }
    if (message.type === 'propose-reply' && message.signature !== null) {
      const { hash, ballot } = this.toy.openSignature(message.signature);
      const kept = disk.accepted;
      expect(ballot, 'E8: signed under another ballot than kept').toBe(kept?.ballot);
      expect(hash, 'E8: signed what is not kept').toEqual(kept && this.toy.hash(kept.body));
    }
  }
}

const dueAt = ({ state, paused }: Host): number =>
  state === undefined || paused ? Number.POSITIVE_INFINITY : wakeAt(state);

function fits(pick: Pick, { from, to, message }: InFlight): boolean {
  const [, a, b, type] = /^(.)>(.)(?: (\S+))?$/.exec(pick) ?? [];
  if (a === undefined) throw new Error(`no such pick: ${pick}`);
  const is = (want: string | undefined, have: string) => want === '*' || want === have;
  return is(a, from) && is(b, to) && is(type ?? '*', message?.type ?? 'exchange');
}
