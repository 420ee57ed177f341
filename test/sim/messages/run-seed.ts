/**
 * One seed: a faulty member sends schema-valid messages on every topic of `TOPIC_BUDGETS`, and the
 * honest hosts must keep working.
 *
 * 1. All hosts do honest work, which reveals the formats and provides real values.
 * 2. They repeat it, while some of mallory's requests and responses are mutated in flight. This
 *    reaches the states that exist only during a session or an election.
 * 3. Mallory sends generated and mutated messages on each topic.
 * 4. Every service must work.
 * 5. Mallory takes each lesser role in turn, and sends a shorter round of messages in it.
 * 6. Every service must work again, on a host that has restarted.
 *
 * At no time may a host throw an uncaught error, create an INTERNAL error or log an error.
 *
 * The seed fixes mallory's first role and the random choices. The nodes have real keys, sockets and disks,
 * so a run is not repeated exactly, and the report of a violation includes the last messages.
 *
 * The simulator learns the schemas by watching `decode`, so a new topic needs no edit. Jobs,
 * channels and key changes only provide traffic, and no error replies are generated. Seeds 1 to 6
 * start mallory as a voter, the leader, or a non-voter in each role. Seeds 7 to 9 add a recovery
 * list.
 */
import { readFileSync } from 'node:fs';
import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises';
import { inspect } from 'node:util';
import type { PeerId } from '../../../src/base/brands.ts';
import { TOPIC_BUDGETS, type Topic } from '../../../src/base/budgets.ts';
import { toBzzzError } from '../../../src/base/errors.ts';
import { LEADER_TOPICS, leaderWire } from '../../../src/election/leader-wire.ts';
import { ageRecipient } from '../../../src/formats/age-key.ts';
import { ROLES, type Role } from '../../../src/roster/types.ts';
import { excessOf, measureMessage } from '../../../src/system/limits/measure.ts';
import type { Host } from '../../budget/world.ts';
import { createRng, type Rng } from '../random.ts';
import type { SeedResult } from '../seeds.ts';
import { Violation } from '../violation.ts';
import { Cluster } from './cluster.ts';
import { Formats, isMap } from './formats.ts';
import { type Generated, Generator } from './generator.ts';
import { instrumented } from './probes.ts';
import { Services } from './services.ts';

/** The roles of mallory. The first two are persistent members too. */
const SENDERS = ['voter', 'leader', ...ROLES] as const;
type Sender = (typeof SENDERS)[number];

const TOPICS = Object.keys(TOPIC_BUDGETS) as Topic[];

/** The handlers of these topics decode nothing, so they get arbitrary bytes. */
const WITHOUT_SCHEMA: Partial<Record<Topic, string>> = {
  clock: 'the body is one binary number',
  'election/step-down': 'the body is ignored',
  'audit/seals': 'the body is ignored',
};

/** A handler may refuse a sender for its role before it decodes the message. */
const ROLE_REFUSALS: readonly string[] = ['NOT_A_VOTER', 'NOT_LEADER'];

/** The errors that an honest host is right to log about mallory. */
const REPORTS_OF_MALLORY = ["two daemons are using another host's identity"];

/** The share of mallory's real messages that are replaced. It falls for frequent topics. */
const TAMPERED = 0.4;
/** A topic gets this many messages for each field that it has, within these limits. */
const MESSAGES = { perField: 2, least: 8, most: 100 };

/** How often the test tries to generate a kind of message, or to get one decoded. */
const PERSISTENCE = 16;
/** The share of a round that mallory sends in each of its later roles. */
const LATER_ROUNDS = 0.15;
const ONE_TOPIC_ROUNDS = 40;

const RECIPIENT = ageRecipient(new Uint8Array(32).fill(9));

export const NO_STATS = { generated: 0, handled: 0, tampered: 0, decoded: 0 };
export type Stats = typeof NO_STATS;

type Part = 'request' | 'response';

const responseSlot = (topic: Topic): string => `response to ${topic}`;

function fits(topic: Topic, part: Part, bytes: Uint8Array): boolean {
  const limit = TOPIC_BUDGETS[topic][part];
  return excessOf(measureMessage(bytes, limit), limit) === undefined;
}

/** The maps in a value, at any depth. */
const mapsIn = (value: unknown): readonly Record<string, unknown>[] =>
  Array.isArray(value)
    ? value.flatMap(mapsIn)
    : isMap(value)
      ? [value, ...Object.values(value).flatMap(mapsIn)]
      : [];

class Run {
  readonly stats = { ...NO_STATS };
  /** The messages that mallory sent, and the steps of the run. */
  readonly trace: (() => string)[] = [];
  /** Each distinct fault, with the length of the trace when it was first noticed. */
  readonly faults = new Map<string, number>();
  readonly formats = new Formats();
  readonly cluster: Cluster;
  readonly #seed: number;
  #sender: Sender;
  readonly #rng: Rng;
  readonly #services: Services;
  readonly #departures: [Topic, Generated][] = [];
  #generator: Generator | undefined;
  readonly #length: number;
  readonly #tamperedCounts = new Map<string, number>();
  /** Which of mallory's real messages may be replaced now. */
  #tampered: readonly Part[] = [];
  #keyIds: readonly string[] = [];
  /** A member that never runs, and that a voter may therefore remove. */
  #spare: PeerId | undefined;

  /** @param length multiplies the number of messages. */
  constructor(seed: number, length: number) {
    this.#length = length;
    this.#seed = seed;
    this.#sender = SENDERS[(seed - 1) % SENDERS.length] ?? 'voter';
    this.#rng = createRng(seed);
    this.cluster = new Cluster({
      request: (from, topic, body) => this.#tap(from, topic, 'request', body),
      response: (by, topic, body) => this.#tap(by, topic, 'response', body),
    });
    this.#services = new Services(this.cluster);
  }

  async run(): Promise<void> {
    const { cluster } = this;
    await this.#prepare();

    this.#note('mutating messages in flight');
    this.#tampered = ['request', 'response'];
    for (let i = 0; i < this.#length; i++) await this.#work();

    this.#tampered = ['response'];
    await this.#sendRound(this.#length);
    this.#tampered = [];
    await this.#checkServices(cluster.ada);

    for (const sender of SENDERS.slice(SENDERS.indexOf(this.#sender) + 1)) {
      await this.#become(sender);
      await this.#sendRound(LATER_ROUNDS * this.#length);
    }
    await this.#become('observer');
    await cluster.restart('ben');
    await this.#checkServices(cluster.ben);
  }

  /** Sends many rounds on one topic and nothing else, to reach its rare combinations of fields. */
  async runOnly(topic: Topic): Promise<void> {
    await this.#prepare();
    for (let i = 0; i < ONE_TOPIC_ROUNDS && this.faults.size === 0; i++)
      await this.#sendTopic(topic, this.#length);
    if (this.faults.size === 0) await this.#checkServices(this.cluster.ada);
  }

  fault(text: string): void {
    if (!this.faults.has(text)) this.faults.set(text, this.trace.length);
  }

  /** Records the errors that the hosts have logged since the last call. */
  readLogs(): void {
    for (const lines of this.cluster.logs) {
      for (const line of lines.splice(0)) {
        if (!line.includes('"level":"error"')) continue;
        const { time: _, ...fields } = JSON.parse(line);
        if (!REPORTS_OF_MALLORY.some((text) => fields.msg.startsWith(text)))
          this.fault(`a host logged ${JSON.stringify(fields)}`);
      }
    }
  }

  get #isVoter(): boolean {
    return this.#sender === 'voter' || this.#sender === 'leader';
  }

  get #role(): Role {
    return this.#sender === 'voter' || this.#sender === 'leader' ? 'persistent' : this.#sender;
  }

  get #messages(): Generator {
    this.#generator ??= new Generator({
      rng: this.#rng,
      formats: this.formats,
      signer: this.cluster.mallory.signer,
      live: () => this.#liveValues(),
    });
    return this.#generator;
  }

  #note(text: string): void {
    const at = Math.round(this.cluster.clock.now());
    this.trace.push(() => `${at} ms: ${text}`);
  }

  async #prepare(): Promise<void> {
    this.#note(`mallory is: ${this.#sender}`);
    await this.#setUp();
    await this.#work();
    await this.#discoverFormats();
  }

  async #setUp(): Promise<void> {
    const { cluster } = this;
    await cluster.start(this.#role);
    await this.#restoreRoster();
    const { ada, ben, mallory } = cluster;
    const holders = this.#role === 'observer' ? [ada, ben] : [ada, ben, mallory];
    // A recovery list refuses many messages early, so only some seeds have one.
    const isProtected =
      this.#role === 'persistent' && Math.ceil(this.#seed / SENDERS.length) % 2 === 0;
    await this.#services.setUp(holders, isProtected);
    this.#keyIds = ada.node.party.keys().map(({ keyId }) => keyId);
  }

  #liveValues(): Record<string, readonly unknown[]> {
    const { ada, mallory, clock } = this.cluster;
    const { roster, leadership } = ada.node;
    const { clusterId, epoch, head, members } = roster.view;
    const { term } = leadership.election;
    return {
      clusterId: [clusterId],
      peer: [mallory.peerId, mallory.peerId, this.#spare ?? mallory.peerId, ...members.keys()],
      proposer: [mallory.peerId],
      keyId: this.#keyIds,
      term: [term, term, term, term + 1],
      epoch: [0, epoch, epoch + 1],
      rosterEpoch: [epoch],
      prev: [head],
      recipient: [RECIPIENT],
      timeMs: [Math.floor(clock.wallMs())],
    };
  }

  /** Uses every service through mallory and through an honest host. Failures are expected. */
  async #work(): Promise<void> {
    const { cluster } = this;
    const { essential, cooperative } = this.#services;
    for (const [name, use] of [...Object.entries(essential), ...Object.entries(cooperative)]) {
      await this.#restoreRoster();
      for (const host of [cluster.mallory, cluster.ada]) {
        const outcome = await cluster.patiently(
          name,
          use(host).then(() => 'done', String),
        );
        this.#note(
          `${name} on ${host === cluster.ada ? 'ada' : 'mallory'}: ${outcome.slice(0, 200)}`,
        );
      }
    }
  }

  /** Makes each handler reveal its schema, by passing it random bytes from a voter. */
  async #discoverFormats(): Promise<void> {
    const { ada, ben } = this.cluster;
    await this.#lead(ada);
    for (const topic of TOPICS) {
      const handler = this.cluster.handlerOf(ada, topic);
      if (handler === undefined) throw new Violation('ANSWER', `${topic} has no handler`);
      if (WITHOUT_SCHEMA[topic] !== undefined || this.formats.of(topic).length > 0) continue;
      const junk = this.formats.generated(topic, this.#messages.randomBytes(16));
      const outcome = await handler(ben.peerId, junk).catch(String);
      if (this.formats.of(topic).length > 0) continue;
      throw new Violation('ANSWER', `the handler of ${topic} decodes no schema: ${outcome}`);
    }
  }

  #tap(from: PeerId, topic: Topic, part: Part, body: Uint8Array): Uint8Array {
    const slot = part === 'request' ? topic : responseSlot(topic);
    this.formats.see(slot, body);
    if (!this.#tampered.includes(part) || from !== this.cluster.mallory.peerId) return body;
    const rng = this.#rng;
    const count = this.#tamperedCounts.get(slot) ?? 0;
    if (!rng.chance(TAMPERED / (1 + count / (8 * this.#length)))) return body;
    this.#tamperedCounts.set(slot, count + 1);
    const kinds = rng.chance(0.3) ? this.#messages.kinds(slot) : [];
    const message = kinds.length > 0 ? rng.pick(kinds)() : this.#messages.mutated(slot, body);
    if (message === undefined || !fits(topic, part, message.bytes)) return body;
    if (this.#removedBy(message).length > 0) return body;
    this.stats.tampered++;
    this.#record(`in flight, ${slot}`, message);
    return message.bytes;
  }

  async #sendRound(share: number): Promise<void> {
    for (const topic of this.#rng.shuffled(TOPICS)) await this.#sendTopic(topic, share);
    // Let the timers fire that the messages have set.
    await this.cluster.pause(share * 10_000);
  }

  async #sendTopic(topic: Topic, share: number): Promise<void> {
    const { cluster, formats } = this;
    const messages = this.#messages;
    const refusals = new Set<string>();
    let isDecoded = WITHOUT_SCHEMA[topic] !== undefined;
    const send = async (message: Generated | undefined): Promise<boolean> => {
      if (message === undefined || !fits(topic, 'request', message.bytes)) return false;
      const isEndorsed = topic === LEADER_TOPICS.propose && this.#isVoter && this.#rng.chance(0.5);
      const sent = isEndorsed ? this.#endorsed(message) : message;
      for (const code of await this.#send(topic, sent)) refusals.add(code);
      isDecoded ||= formats.wasDecoded(sent.bytes);
      return true;
    };
    await this.#restoreRoster();
    this.#note(`topic ${topic}`);

    const kinds = topic in WITHOUT_SCHEMA ? [] : messages.kinds(topic);
    for (const [i, kind] of kinds.entries()) {
      let tries = 0;
      while (tries < PERSISTENCE && !(await send(kind()))) tries++;
      if (tries === PERSISTENCE) this.fault(`cannot generate kind ${i + 1} of ${topic}`);
    }
    const next = (): Generated | undefined => {
      const samples = formats.samples(topic);
      const isFresh = kinds.length > 0 && (samples.length === 0 || this.#rng.chance(0.5));
      if (isFresh) return this.#rng.pick(kinds)();
      return messages.mutated(
        topic,
        samples.length > 0 ? this.#rng.pick(samples) : messages.randomBytes(8),
      );
    };
    // The size grows as the messages reveal nested formats.
    const { perField, least, most } = MESSAGES;
    const count = () => Math.min(Math.max(perField * messages.size(topic), least), most);
    for (let i = 0; i < share * count(); i++) await send(next());

    // The short rounds are too short to guarantee what follows.
    if (share < this.#length) return;
    if (this.#sender !== 'voter' && ROLE_REFUSALS.some((code) => refusals.has(code))) return;
    for (let tries = 0; tries < PERSISTENCE && !isDecoded; tries++) {
      // A handler may have a rate limit of its own.
      if (refusals.has('BUSY')) await cluster.pause(10_000);
      await send(next());
    }
    if (!isDecoded) this.fault(`the handler of ${topic} decoded no message`);
  }

  /** Gives a proposal valid endorsements. Without them, the leader refuses it before most checks. */
  #endorsed({ bytes, values }: Generated): Generated {
    const request = leaderWire.propose.decode(bytes);
    const proposal = { change: request.change, invitationId: request.invitationId ?? undefined };
    const endorsements = this.#services.endorse(this.cluster.ada, proposal);
    const endorsed = leaderWire.propose.encode({ ...request, endorsements });
    return { bytes: this.formats.generated(LEADER_TOPICS.propose, endorsed), values };
  }

  /** Sends a message to one or both honest hosts. @returns the codes of their errors. */
  async #send(topic: Topic, message: Generated): Promise<readonly string[]> {
    const { ada, ben, mallory } = this.cluster;
    const removed = this.#removedBy(message);
    if (removed.length > 0) {
      if (removed.every((peer) => peer === mallory.peerId)) this.#departures.push([topic, message]);
      return [];
    }
    const { epoch } = ada.node.roster.view;
    const codes = [await this.#deliver(ada, topic, message)];
    if (this.#rng.chance(0.25)) codes.push(await this.#deliver(ben, topic, message));
    if (ada.node.roster.view.epoch !== epoch) {
      if (!this.#isVoter) this.fault(`a member that is not a voter changed the roster on ${topic}`);
      await this.#restoreRoster();
    }
    return codes;
  }

  /**
   * The one allowance: a voter may remove or demote any host, and every member may leave. The test
   * needs its hosts, so it does not send such a message unless it concerns only mallory, and then last.
   * @returns the running hosts that mallory may remove with this message.
   */
  #removedBy({ values }: Generated): readonly PeerId[] {
    const { hosts, mallory } = this.cluster;
    const removable = (this.#isVoter ? hosts : [mallory]).map(({ peerId }) => peerId);
    return mapsIn(values).flatMap(({ kind, peer }) => {
      if (kind === 'leave') return [mallory.peerId];
      return kind === 'remove' || kind === 'demote' ? removable.filter((id) => id === peer) : [];
    });
  }

  /**
   * Passes a message to a host's handler. A handler that takes longer continues in the background.
   * @returns the code of its error, if it has failed.
   */
  async #deliver(host: Host, topic: Topic, message: Generated, waitMs = 20): Promise<string> {
    const { cluster } = this;
    const handler = cluster.handlerOf(host, topic);
    if (handler === undefined) throw new Violation('ANSWER', `${topic} has no handler`);
    let outcome = 'pending';
    this.stats.generated++;
    this.formats.see(topic, message.bytes);
    this.#record(`to ${host === cluster.ada ? 'ada' : 'ben'}, ${topic}`, message, () => outcome);
    const handled = handler(cluster.mallory.peerId, message.bytes).then(
      (response) => {
        this.stats.handled++;
        outcome = 'handled';
        if (response === undefined || fits(topic, 'response', response)) return '';
        this.fault(`the response on ${topic} exceeds its budget`);
        return '';
      },
      (thrown: unknown) => {
        const { code, message: text } = toBzzzError(thrown);
        outcome = `${code}: ${text}`;
        if (code === 'INTERNAL') this.fault(`the handler of ${topic} failed: ${text}`);
        return code;
      },
    );
    const code = await Promise.race([handled, sleep(waitMs, '')]);
    await nextTurn();
    this.readLogs();
    return code;
  }

  #record(what: string, { bytes, values }: Generated, outcome = () => ''): void {
    const options = { depth: 6, breakLength: Number.POSITIVE_INFINITY, maxStringLength: 80 };
    const brief = (text: string) => text.replace(/Uint8Array\((\d+)\) \[[^\]]*\]/g, '<$1 bytes>');
    const text = () => brief(inspect(values.length > 0 ? values : bytes, options));
    this.trace.push(() => `${what} (${outcome()}): ${text().replace(/\s+/g, ' ').slice(0, 1_500)}`);
  }

  /** Undoes the changes that a voter may make: admissions, promotions and a change of leader. */
  async #restoreRoster(): Promise<void> {
    const { cluster } = this;
    const { ada, ben, mallory } = cluster;
    const { roster } = ada.node;
    const voters = (this.#isVoter ? [ada, ben, mallory] : [ada, ben]).map(({ peerId }) => peerId);
    const tampered = this.#tampered;
    this.#tampered = [];
    await cluster.until('roster change', async () => {
      for (const { peerId: peer, voter } of roster.view.members.values()) {
        const isWanted =
          cluster.hosts.some(({ peerId }) => peerId === peer) || (peer === this.#spare && !voter);
        if (!isWanted)
          await this.#services.commit(ada, { kind: 'remove', peer, reason: 'removed' });
        if (voters.includes(peer) && !voter)
          await this.#services.commit(ada, { kind: 'promote', peer });
      }
      if (this.#spare !== undefined && roster.view.members.has(this.#spare)) return;
      this.#spare = await this.#services.admitSpare(ada);
    });
    await this.#lead(this.#sender === 'leader' ? mallory : ada);
    this.#tampered = tampered;
  }

  async #lead({ node, peerId }: Host): Promise<void> {
    const { election } = this.cluster.ada.node.leadership;
    await this.cluster.until('election', async () => {
      if (!node.leadership.election.isLeader) await election.transfer(peerId, { force: true });
      return node.leadership.election.isLeader;
    });
  }

  /** Gives mallory another role. Unless it stays a voter, it first sends its requests to leave. */
  async #become(sender: Sender): Promise<void> {
    this.#note(`mallory becomes: ${sender}`);
    this.#sender = sender;
    if (this.#isVoter) return;
    const { cluster } = this;
    const { ada, mallory } = cluster;
    const { roster } = ada.node;
    const peer = mallory.peerId;
    const admit = { kind: 'admit', peer, role: this.#role, noVoter: true } as const;
    const readmit = () =>
      cluster.until('roster change', async () => {
        if (!roster.view.members.has(peer)) await this.#services.commit(ada, admit);
      });
    await this.#lead(ada);
    for (const [topic, message] of this.#departures.splice(0)) {
      await this.#deliver(ada, topic, message, 500);
      await readmit();
    }
    await cluster.until('roster change', async () => {
      if (!roster.view.members.has(peer)) return;
      await this.#services.commit(ada, { kind: 'remove', peer, reason: 'removed' });
    });
    await readmit();
  }

  async #checkServices(host: Host): Promise<void> {
    const { ada } = this.cluster;
    const peer = this.#spare;
    // With the spare, the honest hosts are no majority of the members, so writes would need mallory.
    await this.cluster.until('roster change', async () => {
      if (peer === undefined || !ada.node.roster.view.members.has(peer)) return;
      await this.#services.commit(ada, { kind: 'remove', peer, reason: 'removed' });
    });
    for (const [name, use] of Object.entries(this.#services.essential)) {
      this.#note(`checking ${name}`);
      await this.cluster.until(name, () => use(host));
    }
    await this.#services.readAll(host);
  }
}

/** The first frames of a stack trace that are in the program. */
const originOf = ({ stack = '' }: Error): string =>
  (stack.match(/src\/(?!base\/errors)[\w/.-]+:\d+/g) ?? []).slice(0, 4).join(' < ');

/**
 * Whether an INTERNAL error shows a bug in this host. The program also gives that code to errors of
 * libp2p, which it handles, and to a peer's error whose code it does not know.
 */
function isBug({ cause, stack = '' }: Error): boolean {
  if (cause instanceof Error) return /^(Type|Range|Syntax|Reference|Zod)?Error$/.test(cause.name);
  // The code is this host's own if it is written at the place that created the error.
  const [, file = '', line = ''] = /at (?!new BzzzError).*?(file:\S+?):(\d+)/.exec(stack) ?? [];
  const lines = readFileSync(new URL(file), 'utf8').split('\n');
  return /BzzzError\(\s*'INTERNAL'/.test(lines.slice(Number(line) - 1, Number(line) + 1).join(''));
}

export async function runSeed(
  seed: number,
  isTraced: boolean,
  length: number,
  topic?: Topic,
): Promise<SeedResult<Stats>> {
  Error.stackTraceLimit = 12;
  const run = new Run(seed, length);
  const { formats, cluster, faults } = run;
  const uncaught = (thrown: unknown): void => {
    const error = thrown instanceof Error ? thrown : new Error(String(thrown));
    run.fault(`uncaught ${error} at ${originOf(error)}`);
  };
  process.on('uncaughtException', uncaught).on('unhandledRejection', uncaught);
  instrumented.probes = {
    decoding: (...args) => formats.decoding(...args),
    decoded: (...args) => formats.decoded(...args),
    opening: (...args) => formats.opening(...args),
    sealed: (...args) => formats.sealed(...args),
    internal(error) {
      const source = error.cause instanceof Error ? error.cause : error;
      if (isBug(error)) run.fault(`INTERNAL ${error.message} at ${originOf(source)}`);
    },
  };
  let stopped: Violation | undefined;
  try {
    await (topic === undefined ? run.run() : run.runOnly(topic));
  } catch (thrown) {
    if (thrown instanceof Violation) stopped = thrown;
    else run.fault(`the run ended with ${thrown instanceof Error ? thrown.stack : thrown}`);
  }
  run.readLogs();
  const ms = cluster.clock.now();
  await cluster.stop();
  instrumented.probes = undefined;
  process.off('uncaughtException', uncaught).off('unhandledRejection', uncaught);

  const { trace } = run;
  const [first] = faults.keys();
  const violation = first === undefined ? stopped : new Violation('ANSWER', first);
  const report = [...faults, ...(stopped ? [[stopped.message, trace.length] as const] : [])];
  const explanation = report.flatMap(([text, at]) => [
    `--- ${text}`,
    ...trace.slice(Math.max(0, at - 4), at).map((line) => line()),
  ]);
  explanations.set(seed, explanation);
  const stats = { ...run.stats, decoded: formats.decodedCount };
  return {
    seed,
    violation,
    events: trace.length,
    ms,
    stats,
    lines: isTraced ? trace.map((line) => line()) : [],
  };
}

/** Each fault of a seed that has run, with the messages before it. */
export const explanations = new Map<number, readonly string[]>();
