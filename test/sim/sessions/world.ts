/**
 * The world of the deterministic session simulator: a cluster with a fixed roster, the faults of
 * one seed's plan, and the checkers that observe it.
 */

import type { PeerId } from '../../../src/base/brands.ts';
import {
  openMessage,
  type SigningMessage,
} from '../../../src/mpc/protocols/sign/machine/messages.ts';
import { TOPICS, wire } from '../../../src/mpc/runtime/wire.ts';
import type { PartyServiceDeps } from '../../../src/mpc/service/kinds.ts';
import type { RosterView } from '../../../src/roster/types.ts';
import type { Suites } from '../../../src/threshold/types.ts';
import { Disk } from '../disk.ts';
import { createRng } from '../random.ts';
import { Checker } from './checker.ts';
import { Cluster, fixedRoster, type Outgoing, SIGNERS } from './cluster.ts';
import { EcdsaObserver } from './ecdsa/observer.ts';
import { openEnvelope } from './envelope.ts';
import { ItemLedger } from './groups/ledger.ts';
import { Liar } from './groups/liar.ts';
import { deliverReadable, lacksGroups } from './groups/previous-release.ts';
import { Programs } from './groups/programs.ts';
import type { Host } from './host.ts';
import { HAS_BURSTS, IS_ECDSA } from './mode.ts';
import type { Sent } from './network.ts';
import {
  type CrashPoint,
  type EcdsaRound,
  type Plan,
  planOf,
  withBursts,
  withEcdsaFaults,
} from './plan.ts';
import type { Process } from './process.ts';
import type { ClientRequest } from './requests.ts';
import { ledgerSuite, lying, observed, suitesWith } from './suite.ts';

const MAX_CRASHES = 12;
/** A run that exceeds this number of events is considered stuck. */
const MAX_EVENTS = 40_000;

/** The `kind` fields of the signing messages that are inspected, as they appear in DAG-CBOR. */
const MARKERS = ['eshare', 'frefuse', 'fcancel', 'eround', 'hfragment', 'eabort'].map((kind) =>
  Buffer.from(`dkind${kind}`),
);

export class World extends Cluster {
  readonly plan: Plan;
  readonly checker: Checker;
  readonly ecdsa = new EcdsaObserver(this);
  readonly items = new ItemLedger(this);
  readonly programs = new Programs(this);
  readonly liar = new Liar(this);
  /** True while policy programs may be slow, and the liar lies. */
  hasItemFaults = false;
  readonly suites: Suites;
  readonly #liars: Suites;
  readonly roster: RosterView;
  /** All client requests, oldest first. */
  readonly requests: ClientRequest[] = [];
  #crashes = 0;

  constructor(seed: number, trace: boolean) {
    super(seed, trace, MAX_EVENTS);
    this.hasFalseVerdicts = seed % 11 === 7;
    const more = createRng(~seed);
    const plan = planOf(this.rng, more);
    const faulty = IS_ECDSA ? withEcdsaFaults(plan, more) : plan;
    this.plan = HAS_BURSTS ? withBursts(faulty, more, IS_ECDSA) : faulty;
    this.checker = new Checker(this);
    const suite = ledgerSuite((invariant, message) => this.checker.fail(invariant, message));
    this.suites = suitesWith(suite);
    this.#liars = suitesWith(lying(suite));
    const signers = SIGNERS.slice(0, this.plan.hosts);
    this.roster = fixedRoster(this.clusterId, signers);
    for (const signer of signers) this.addHost(signer, new Disk());
  }

  /** Returns the ciphersuites that a host uses. The liar's are faulty. */
  suitesOf({ index }: Host): Suites {
    return this.plan.liar && index === 0 ? this.#liars : this.suites;
  }

  override depsOf(process: Process, deps: PartyServiceDeps): PartyServiceDeps {
    const { host } = process;
    const isOld = lacksGroups(this, host.id);
    return {
      ...deps,
      tags: { supports: (peer, tag) => tag !== 'groups/1' || !(isOld || lacksGroups(this, peer)) },
      suites: observed(this.suitesOf(host), (message) => this.items.onSign(process, message)),
      ...(this.programs.runsOn(host) && { policyProgram: this.programs.hookOf(process) }),
    };
  }

  override deliver(target: Process, frame: Sent): Promise<Uint8Array | undefined> {
    if (this.plan.bursts?.oldHolder === undefined) return super.deliver(target, frame);
    return deliverReadable(this, target, frame);
  }

  // Observation

  override tamper(process: Process, to: PeerId, topic: string, body: Uint8Array): Outgoing {
    if (topic === TOPICS.otSetup) this.ecdsa.onSetup(process, to);
    const message = topic === TOPICS.message ? this.#signingMessage(body) : undefined;
    if (message === undefined) return { body };
    this.items.onMessage(process, message);
    if (message.kind === 'share') return { body: this.liar.onShares(process, to, message) ?? body };
    return this.ecdsa.onSend(process, to, message, body);
  }

  /** Skips other frames cheaply. Decoding them all would take longer than the protocols do. */
  #signingMessage(body: Uint8Array): SigningMessage | undefined {
    const text = Buffer.from(body.buffer, body.byteOffset, body.byteLength);
    if (!MARKERS.some((marker) => text.includes(marker))) return undefined;
    const { sid, envelope } = wire.readMessage(body);
    if (this.items.of(sid).length === 0) return undefined;
    return openMessage(sid, envelope, { clusterId: this.clusterId, open: openEnvelope }).message;
  }

  override onRoundCrash(round: EcdsaRound): void {
    this.checker.stats[round]++;
  }

  override onSend(process: Process, frame: Sent): void {
    this.checker.onSend(process, frame);
  }

  /** Also approves each key change after a short delay, as an operator would. */
  override onEvent(process: Process, kind: string, data: Readonly<Record<string, unknown>>): void {
    this.checker.onEvent(process, kind, data);
    this.items.onEvent(process, kind, data);
    if (kind !== 'key.change' || data.answer !== 'waiting' || data.state !== 'open') return;
    process.later(5, () => {
      // The change may have ended by then.
      process.party?.sessions.approve(String(data.sessionId)).catch(() => {});
    });
  }

  override onLog(process: Process, level: 'error' | 'warn', message: string, fields: object): void {
    if (level === 'error') this.checker.onErrorLog(process, message, fields);
    else this.ecdsa.onWarning(process, message, fields);
  }

  // Faults

  crashesAt(moment: CrashPoint): boolean {
    if (this.peaceful || this.#crashes >= MAX_CRASHES) return false;
    return this.rng.chance(this.plan.hazards[moment] ?? 0);
  }

  died(host: Host): void {
    this.#crashes++;
    this.checker.onCrash(host);
    this.net.died(host, this.rng.chance(this.plan.notice));
    if (this.peaceful) return;
    this.at(this.rng.exponential(this.plan.downtimeMs), () => host.start());
  }

  /** Heals the network and disks, and stops injecting faults. */
  heal(): void {
    this.peaceful = true;
    this.hasItemFaults = false;
    this.programs.hurry();
    this.net.loss = 0;
    for (const host of this.list) host.disk.full = false;
    this.net.heal();
  }
}
