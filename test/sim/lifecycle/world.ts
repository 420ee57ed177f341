/** The world of the lifecycle simulator: a cluster with one key, its adversary and its checkers. */
import type { KeyId } from '../../../src/base/brands.ts';
import type { KeyView } from '../../../src/mpc/api/responses.ts';
import type { KeyEntry } from '../../../src/mpc/keys/key-entry.ts';
import type { AnnouncedParty } from '../../../src/mpc/pool.ts';
import type { Sealer } from '../../../src/mpc/protection/seal.ts';
import { RESTORATION_TABLE } from '../../../src/mpc/restoration/rows.ts';
import type { PartyServiceDeps } from '../../../src/mpc/service/kinds.ts';
import type { RosterView } from '../../../src/roster/types.ts';
import { tdh2Suite } from '../../../src/threshold/suites/decryption.ts';
import type { Suite, Suites } from '../../../src/threshold/types.ts';
import { Disk } from '../disk.ts';
import { Cluster, SIGNERS } from '../sessions/cluster.ts';
import type { Host } from '../sessions/host.ts';
import type { Sent } from '../sessions/network.ts';
import type { CrashPoint } from '../sessions/plan.ts';
import type { Process } from '../sessions/process.ts';
import { ledgerSuite } from '../sessions/suite.ts';
import { type Invariant, Violation } from '../violation.ts';
import { Adversary, kindOf } from './adversary.ts';
import { Authority } from './authorized.ts';
import { Backups } from './backups.ts';
import { Census } from './census.ts';
import { Knowledge } from './knowledge.ts';
import type { Plan } from './plan.ts';
import { RecoveryKeys } from './recovery-keys.ts';
import { Spare } from './rehearsal.ts';
import { RosterLog } from './roster.ts';
import { Seals } from './sealer.ts';
import { hostStateOf, Snapshots } from './snapshots.ts';
import { Impostor, Thief } from './thief.ts';
import { Users } from './users.ts';

export const NO_STATS = {
  links: 0,
  signatures: 0,
  decryptions: 0,
  crashes: 0,
  losses: 0,
  restores: 0,
  'snapshot restores': 0,
  'restores without the key': 0,
  'snapshots kept': 0,
  'shares unsealed': 0,
  'last resorts': 0,
  attacks: 0,
  impersonations: 0,
  'forged requests': 0,
  'displays checked': 0,
  'remedies followed': 0,
  'lists set on advice': 0,
  'key recoveries': 0,
  'roster recoveries': 0,
  'keys usable at the end': 0,
  drills: 0,
  rehearsals: 0,
  'seeds with guards': 0,
};
export type Stats = typeof NO_STATS;

/** What a trace contains. */
export type Detail = 'none' | 'steps' | 'logs';

/** A crash that will happen at the `count`th occurrence of a crash point or kind of message. */
interface PlannedCrash {
  readonly host: Host;
  readonly at: string;
  count: number;
}

const MAX_EVENTS = 200_000;
/** Long enough for hosts to connect and to compare their keys. */
const SETTLE_MS = 3_000;

export class World extends Cluster {
  readonly plan: Plan;
  readonly suite: Suite;
  readonly suites: Suites;
  readonly stats: Stats = { ...NO_STATS };
  readonly rosterLog: RosterLog;
  readonly adversary: Adversary = new Adversary(this);
  readonly thief: Thief = new Thief(this);
  readonly recovery: RecoveryKeys = new RecoveryKeys(this);
  readonly backups: Backups = new Backups(this);
  readonly seals: Seals = new Seals(this);
  readonly snapshots: Snapshots = new Snapshots(this);
  readonly census: Census = new Census(this);
  readonly authority: Authority = new Authority(this);
  readonly users: Users = new Users(this);
  readonly knowledge = new Knowledge();
  /** The indices of the faulty hosts. */
  readonly faulty: Set<number>;
  /** Empty until the key has been created. */
  keyId = '' as KeyId;
  /** The share rows of failed attempts to create the key, which belong to other keys. */
  readonly unrelatedRows = new Set<string>();
  crash: PlannedCrash | undefined;
  /** How long the last command has told its operator to wait. */
  advisedWaitMs = 0;
  /** The holders that did not confirm the withdrawal of an approval. Commands advise removing them. */
  unsettled: string[] = [];
  /** The errors and hints that commands have printed since the operators last asked for advice. */
  printed: string[] = [];
  /** The hosts on one side of a network partition. */
  partition: readonly Host[] = [];
  /** The machines on which copies of hosts were restored. */
  spares: readonly Spare[] = [];
  /** The spare machines that have displaced their originals on the cluster's network. */
  intruders: readonly Spare[] = [];
  readonly #detail: Detail;
  #lastStates = '';

  constructor(plan: Plan, detail: Detail) {
    super(plan.seed, detail === 'logs', MAX_EVENTS);
    this.plan = plan;
    this.faulty = new Set(plan.faulty);
    this.#detail = detail;
    if (plan.guard) this.stats['seeds with guards']++;
    this.suite = plan.suite === 'tdh2' ? tdh2Suite : ledgerSuite((...what) => this.fail(...what));
    this.suites = new Map([[plan.suite, this.suite]]);
    for (const signer of SIGNERS.slice(0, plan.hosts)) this.addHost(signer, new Disk());
    this.rosterLog = new RosterLog(this);
  }

  fail(invariant: Invariant, message: string): never {
    const violation = new Violation(invariant, message);
    // The caller may be the code under test, which could catch the error.
    this.caught(violation);
    throw violation;
  }

  // Hosts

  get roster(): RosterView {
    return this.rosterLog.view;
  }

  isFaulty(host: Host): boolean {
    return this.faulty.has(host.index) || host instanceof Impostor;
  }

  get hasDefector(): boolean {
    return this.faulty.size > this.plan.faulty.length;
  }

  isMember(host: Host): boolean {
    return this.roster.members.has(host.id);
  }

  get honest(): readonly Host[] {
    return this.list.filter((host) => !this.isFaulty(host));
  }

  /** The honest members that are running and know the key. */
  get online(): readonly Host[] {
    return this.honest.filter((host) => this.isMember(host) && this.entryOf(host) !== undefined);
  }

  hostsOf(peers: readonly string[]): readonly Host[] {
    return this.list.filter(({ id }) => peers.includes(id));
  }

  holdersOf({
    parties,
  }: {
    readonly parties: readonly { readonly peerId: string }[];
  }): readonly Host[] {
    return this.hostsOf(parties.map(({ peerId }) => peerId));
  }

  /** The key's holders according to one host. */
  holdersOn(host: Host): readonly Host[] {
    return this.holdersOf(this.entryOf(host)?.key ?? { parties: [] });
  }

  entryOf({ process }: Host): KeyEntry | undefined {
    return process?.party && process.deps?.keyring.byId(this.keyId);
  }

  /** The output of `key show` on a host. */
  viewOf(host: Host): KeyView | undefined {
    return this.entryOf(host) && host.process?.party?.key(this.keyId);
  }

  reaches(a: Host, b: Host): boolean {
    return a === b || this.net.isOpen(a, b);
  }

  /** Applies the roster, the partition and the machines that share an identity to the network. */
  reconnect(): void {
    const sides = this.machines.map((host) => {
      const rival =
        this.thief.impostorOf(host.id) ?? this.intruders.find(({ id }) => id === host.id);
      if (host instanceof Spare && host !== rival) return 'test network';
      return this.isMember(host) && (rival ?? host) === host ? this.partition.includes(host) : host;
    });
    this.net.cut((a, b) => sides[a] !== sides[b], true);
  }

  async settle(): Promise<void> {
    await this.run(SETTLE_MS);
  }

  /** Lets a long time pass without simulating all of it. */
  async pass(ms: number): Promise<void> {
    await this.run(100);
    this.skip(ms);
    await this.settle();
  }

  // The cluster's extension points

  override get machines(): readonly Host[] {
    return [...this.list, ...this.thief.impostors, ...this.spares];
  }

  /** A process reads this only once, so it includes removed hosts, which may be readmitted. */
  override get announced(): readonly AnnouncedParty[] {
    const state = { suites: [this.plan.suite], ready: true, draining: false, fresh: true };
    return this.list.map(({ id }) => ({ peerId: id, role: 'persistent', ...state }));
  }

  suitesOf(host: Host): Suites {
    if (host instanceof Spare) return this.suites;
    const suite =
      host instanceof Impostor
        ? this.thief.suiteOf(host)
        : this.knowledge.track(this.suite, this.isFaulty(host));
    return new Map([[this.plan.suite, suite]]);
  }

  override sealerOf(host: Host): Sealer {
    return this.seals.sealerOf(host);
  }

  override depsOf(process: Process, deps: PartyServiceDeps): PartyServiceDeps {
    const { host } = process;
    const observe = (entry: KeyEntry): void => {
      if (!this.list.includes(host) || this.adversary.forgeries.has(entry.configHash)) return;
      this.adversary.collect(entry);
      if (!this.isFaulty(host)) this.census.onApplied(host, entry.key);
    };
    deps.keyring.list().forEach(observe);
    deps.keyring.onChange(observe);
    return {
      ...deps,
      ...(this.plan.guard && { access: this.users.portOf(host) }),
      restoration: host.disk.port(process).sub(RESTORATION_TABLE),
      hostState: async () => hostStateOf(host),
      removedAt: (peer) => this.rosterLog.removedAt(peer),
    };
  }

  crashesAt(moment: CrashPoint | string, host: Host): boolean {
    const { crash } = this;
    if (crash?.host !== host || crash.at !== moment || --crash.count !== 0) return false;
    this.say(`  ${host.name} crashes at "${moment}"`);
    this.stats.crashes++;
    return true;
  }

  died(host: Host): void {
    this.net.died(host, true);
  }

  onSend({ host }: Process, frame: Sent): void {
    if (this.crash?.host === host && this.crashesAt(kindOf(frame), host)) host.kill(true);
  }

  override deliver(target: Process, frame: Sent): Promise<Uint8Array | undefined> {
    if (this.thief.tapped.includes(target.host)) this.knowledge.overhear(frame.body);
    return this.adversary.intercept(target.host, frame) ?? super.deliver(target, frame);
  }

  // Tracing

  /** Adds a line to the trace, with names in place of peer ids. */
  say(text: string): void {
    if (this.#detail === 'none') return;
    this.lines.push(this.list.reduce((line, { id, name }) => line.replaceAll(id, name), text));
  }

  override trace(host: Host | undefined, text: string): void {
    if (this.traces) this.say(`        ${this.now.toFixed(0)} ${host?.name ?? ''} ${text}`);
  }

  /** Adds the state of every host to the trace, if it has changed. */
  sayStates(): void {
    if (this.#detail === 'none') return;
    const states = this.list.map((host) => `${host.name} ${this.#stateOf(host)}`).join(' | ');
    if (states !== this.#lastStates) this.say(`    ${states}`);
    this.#lastStates = states;
  }

  #stateOf(host: Host): string {
    const view = this.viewOf(host);
    const absence = host.staysDown ? 'destroyed' : host.up ? 'no key' : 'down';
    return [
      this.isMember(host) ? '' : 'removed',
      view ? `${view.status} ${this.census.nameOf(view.sessionId)} c${view.configNumber}` : absence,
      view?.limits.messageBytes ? 'limited' : '',
      view?.guard ? 'guarded' : '',
      view?.conflicts ? 'conflict' : '',
      this.isFaulty(host) ? '(faulty)' : this.census.describe(host),
    ]
      .filter(Boolean)
      .join(' ');
  }
}

export const names = (hosts: readonly Host[]): string => hosts.map(({ name }) => name).join();

export const ids = (hosts: readonly Host[]) => hosts.map(({ id }) => id);
