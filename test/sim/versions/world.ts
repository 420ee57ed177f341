/**
 * The state of one deterministic simulation of version replication: virtual time, the hosts, the
 * network and the trace.
 */
import type { ClusterId } from '../../../src/base/brands.ts';
import type { Cancel, Random, Signer } from '../../../src/base/ports.ts';
import type { RetentionRule } from '../../../src/ucxl/versions/erase/member-rules.ts';
import { KEEP_ALL } from '../../../src/ucxl/versions/store/floor.ts';
import { testSigner } from '../../support/world.ts';
import { createRng, type Rng } from '../random.ts';
import { VirtualTime } from '../time.ts';
import { Checker } from './checker.ts';
import { Host } from './host.ts';
import { Ledger } from './ledger.ts';
import { Network } from './network.ts';
import { type Plan, planOf } from './plan.ts';
import type { WriteRequest } from './requests.ts';

/** A run with more events than this is assumed to be in an endless loop. */
const MAX_EVENTS = 300_000;

/** Higher seeds also purge. The lower ones are unchanged, because mutants record some of them. */
const LAST_SEED_WITHOUT_PURGES = 1_000_000;
/** Higher seeds run the workload of floors.ts. */
const LAST_SEED_WITHOUT_FLOORS = 2_000_000;

const SIGNERS: readonly Signer[] = await Promise.all(
  Array.from({ length: 6 }, (_, i) => testSigner(`host ${i}`)),
);

export class World {
  readonly clusterId = 'ab'.repeat(32) as ClusterId;
  readonly rng: Rng;
  readonly plan: Plan;
  readonly net: Network;
  readonly checker: Checker;
  readonly hosts: readonly Host[];
  /** The shared addresses, which all hosts write to. */
  readonly sharedAddresses: readonly string[];
  /** All writes that clients requested, oldest first. */
  readonly writes: WriteRequest[] = [];
  readonly lines: string[] = [];
  readonly traces: boolean;
  readonly hasPurges: boolean;
  readonly hasFloors: boolean;
  readonly ledger = new Ledger(this);
  /** The retention settings of all hosts. */
  readonly rule: RetentionRule = { keep: KEEP_ALL, ageMs: 0 };
  /** While true, there are no crashes, losses or delays. */
  peaceful = true;
  crashes = 0;
  readonly #time = new VirtualTime(MAX_EVENTS);
  /** An exception from a callback, which ends the run. */
  #thrown: { readonly what: unknown } | undefined;

  /** @param traces whether to record a trace, which is slow. */
  constructor(seed: number, traces: boolean) {
    this.traces = traces;
    this.hasPurges = seed > LAST_SEED_WITHOUT_PURGES;
    this.rng = createRng(seed);
    this.plan = planOf(this.rng);
    this.hasFloors = seed > LAST_SEED_WITHOUT_FLOORS;
    if (this.hasFloors && this.rng.chance(0.3))
      this.rule = { keep: this.rng.pick([1, 4]), ageMs: this.rng.pick([10_000, 60_000]) };
    // A lost disk suspends most checks of floors, so fewer of their seeds lose one.
    if (this.hasFloors && this.rng.chance(0.7)) {
      const faults = this.plan.faults.filter(([fault]) => !fault.endsWith('-disk'));
      this.plan = { ...this.plan, faults: [...faults, ['isolate', 0.2]] };
    }
    this.net = new Network(this);
    this.checker = new Checker(this);
    this.hosts = SIGNERS.slice(0, this.plan.hosts).map((signer, i) => new Host(this, i, signer));
    this.sharedAddresses = Array.from(
      { length: this.plan.sharedAddresses },
      (_, i) => `ucxl://shared:notes@lab:handbook/page-${i}.md`,
    );
  }

  randomOf(host: Host): Random {
    const rng = createRng(this.rng.below(2 ** 31) + host.index);
    return { bytes: (length) => Uint8Array.from({ length }, () => rng.below(256)) };
  }

  // -- time

  get now(): number {
    return this.#time.now;
  }

  get events(): number {
    return this.#time.events;
  }

  at(ms: number, callback: () => void): Cancel {
    return this.#time.at(ms, callback);
  }

  async run(ms: number): Promise<void> {
    const until = this.now + ms;
    do {
      // Let all promise callbacks of one event run before the next event. None waits for real time.
      await new Promise((resolve) => void setImmediate(resolve));
      if (this.#thrown !== undefined) throw this.#thrown.what;
    } while (this.#time.step(until));
  }

  /** Ends the run with an exception that no caller could catch. */
  caught(thrown: unknown): void {
    this.#thrown ??= { what: thrown };
  }

  // -- faults

  died(host: Host): void {
    this.crashes++;
    if (this.rng.chance(this.plan.notice))
      for (const other of this.hosts) this.net.disconnect(host, other);
    if (!this.peaceful) this.at(this.rng.exponential(this.plan.downtimeMs), () => host.start());
  }

  /** Stops all faults and restarts all hosts. */
  stopFaults(): void {
    this.peaceful = true;
    this.net.loss = 0;
    this.net.cut(() => false, false);
    for (const host of this.hosts) host.start();
  }

  trace(host: Host | undefined, text: string): void {
    if (!this.traces) return;
    this.lines.push(`${this.now.toFixed(0).padStart(9)} ${(host?.name ?? '').padEnd(3)} ${text}`);
  }
}
