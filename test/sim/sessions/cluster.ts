/**
 * A deterministic cluster of party services, with virtual time, hosts, a network and a trace. The
 * session and lifecycle simulators extend it with their own faults and checks.
 */
import type { ClusterId, Epoch, PeerId, Term } from '../../../src/base/brands.ts';
import { sha256, toHex, utf8Bytes } from '../../../src/base/bytes.ts';
import type { Random, Signer } from '../../../src/base/ports.ts';
import type { AnnouncedParty } from '../../../src/mpc/pool.ts';
import { ageSealer, type Sealer } from '../../../src/mpc/protection/seal.ts';
import type { PartyServiceDeps } from '../../../src/mpc/service/kinds.ts';
import type { Member, RosterView } from '../../../src/roster/types.ts';
import type { Suites } from '../../../src/threshold/types.ts';
import { testSigner } from '../../support/world.ts';
import type { Disk } from '../disk.ts';
import { createRng, type Rng } from '../random.ts';
import { VirtualTime } from '../time.ts';
import { Violation } from '../violation.ts';
import { Host } from './host.ts';
import { Network, type Sent } from './network.ts';
import type { Conditions, CrashPoint, EcdsaRound } from './plan.ts';
import type { Process } from './process.ts';
import { Records } from './records.ts';

export const SIGNERS: readonly Signer[] = await Promise.all(
  Array.from({ length: 8 }, (_, i) => testSigner(`host ${i}`)),
);

/** A message as it leaves its sender. Without a body, it is withheld. */
export interface Outgoing {
  readonly body: Uint8Array | undefined;
  readonly round?: EcdsaRound;
}

export abstract class Cluster {
  abstract readonly plan: Conditions;
  abstract readonly suites: Suites;
  abstract readonly roster: RosterView;
  readonly rng: Rng;
  readonly net: Network = new Network(this);
  readonly records: Records = new Records(this);
  readonly clusterId = toHex(sha256(utf8Bytes('simulated cluster'))) as ClusterId;
  readonly list: Host[] = [];
  readonly lines: string[] = [];
  readonly traces: boolean;
  /** True while the network and the disks are fast and reliable. */
  peaceful = true;
  /** Whether hosts wrongly take each other for slow. No invariant may depend on those verdicts. */
  hasFalseVerdicts = false;
  readonly #seed: number;
  readonly #time: VirtualTime;
  #unique = 0;
  /** The first error thrown by a callback. It ends the run. */
  #thrown: { readonly what: unknown } | undefined;

  /**
   * @param trace record a trace of the run, which is slow.
   * @param maxEvents a run with more events is considered stuck.
   */
  constructor(seed: number, trace: boolean, maxEvents: number) {
    this.#seed = seed;
    this.traces = trace;
    this.rng = createRng(seed);
    this.#time = new VirtualTime(maxEvents);
  }

  addHost(signer: Signer, disk: Disk): Host {
    const host = new Host(this, this.list.length, signer, disk);
    this.list.push(host);
    return host;
  }

  /** The hosts, followed by any other machines on the network. */
  get machines(): readonly Host[] {
    return this.list;
  }

  get announced(): readonly AnnouncedParty[] {
    const suites = [...this.suites.keys()];
    return [...this.roster.members.values()].map(({ peerId, role }) => ({
      peerId,
      role,
      suites,
      ready: true,
      draining: false,
      fresh: true,
    }));
  }

  /** Gives each process its own random stream, even if it runs on a copied disk. */
  randomOf(process: Process): Random {
    const host = process.host.index;
    const rng = createRng(this.#seed * 1_000_003 + host * 10_007 + this.unique());
    return { bytes: (length) => Uint8Array.from({ length }, () => rng.below(256)) };
  }

  unique(): number {
    return ++this.#unique;
  }

  // Time

  get now(): number {
    return this.#time.now;
  }

  get events(): number {
    return this.#time.events;
  }

  at(ms: number, what: () => void): void {
    this.#time.at(ms, what);
  }

  /** Skips `ms`, as if every host were suspended. Timers that became due run next. */
  skip(ms: number): void {
    this.#time.now += ms;
  }

  /** Advances time by `ms`, or until `done` returns true. `done` is checked after every event. */
  async run(ms: number, done: () => boolean = () => false): Promise<boolean> {
    const until = this.now + ms;
    // Let all promise callbacks run between events. Nothing in the simulation waits on real time.
    await turn();
    while (this.#time.step(until)) {
      await turn();
      if (this.#thrown !== undefined) throw this.#thrown.what;
      if (done()) return true;
    }
    return done();
  }

  /** Ends the run with an error that was thrown where it could not propagate. */
  caught(thrown: unknown): void {
    this.#thrown ??= { what: thrown };
  }

  // Extension points

  abstract suitesOf(host: Host): Suites;

  abstract crashesAt(moment: CrashPoint, host: Host): boolean;

  abstract died(host: Host): void;

  abstract onSend(process: Process, frame: Sent): void;

  /** Returns the dependencies with which a process starts its service. */
  depsOf(_process: Process, deps: PartyServiceDeps): PartyServiceDeps {
    return deps;
  }

  sealerOf(_host: Host): Sealer {
    return ageSealer;
  }

  tamper(_process: Process, _to: PeerId, _topic: string, body: Uint8Array): Outgoing {
    return { body };
  }

  /** Hands a frame to its receiver, and returns the response. */
  deliver(target: Process, frame: Sent): Promise<Uint8Array | undefined> {
    return target.endpoint.handleRequest(frame);
  }

  onRoundCrash(_round: EcdsaRound): void {}

  onEvent(_process: Process, _kind: string, _data: Readonly<Record<string, unknown>>): void {}

  onLog(_process: Process, _level: 'error' | 'warn', _message: string, _fields: object): void {}

  // Tracing

  trace(host: Host | undefined, text: string): void {
    if (!this.traces) return;
    this.lines.push(`${this.now.toFixed(1).padStart(9)} ${(host?.name ?? '').padEnd(3)} ${text}`);
  }
}

/** Returns a roster that has these members and never changes. */
export function fixedRoster(clusterId: ClusterId, signers: readonly Signer[]): RosterView {
  const peers = signers.map(({ peerId }) => peerId);
  const members = new Map(
    peers.map((peerId): [PeerId, Member] => [
      peerId,
      { peerId, role: 'persistent', voter: false, noVoter: false, since: 0 as Epoch },
    ]),
  );
  return {
    clusterId,
    clusterName: 'lab',
    tag: 'lab',
    founder: peers[0] as PeerId,
    epoch: 1 as Epoch,
    term: 0 as Term,
    head: new Uint8Array(32),
    members,
    voters: [],
    recoveries: [],
    formerMembers: new Map(),
    statusOf: (peer) => (members.has(peer) ? 'member' : 'stranger'),
  };
}

const turn = (): Promise<void> => new Promise((resolve) => void setImmediate(resolve));

/** Converts an error from a run to a violation. */
export function asViolation(thrown: unknown): Violation {
  if (thrown instanceof Violation) return thrown;
  const text = thrown instanceof Error ? (thrown.stack ?? thrown.message) : String(thrown);
  return new Violation('ANSWER', `something threw: ${text}`);
}
