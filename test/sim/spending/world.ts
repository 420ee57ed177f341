/**
 * The world of the spending simulator: the holders of one key with a total, and the check of S8. The
 * check watches the signature shares, and trusts neither a ledger nor a response.
 */
import { LEASE_MS } from '../../../src/mpc/spending/replica.ts';
import type { RosterView } from '../../../src/roster/types.ts';
import type { FrostSuite, Suites } from '../../../src/threshold/types.ts';
import { Disk } from '../disk.ts';
import { createRng } from '../random.ts';
import { Cluster, fixedRoster, SIGNERS } from '../sessions/cluster.ts';
import type { Host } from '../sessions/host.ts';
import type { Sent } from '../sessions/network.ts';
import { type CrashPoint, type Plan, planOf } from '../sessions/plan.ts';
import type { Process } from '../sessions/process.ts';
import { ledgerSuite, suitesWith } from '../sessions/suite.ts';
import { type Invariant, Violation } from '../violation.ts';

const MAX_CRASHES = 12;
const MAX_EVENTS = 2_000_000;

/** Turns off one of a process's two checks, until it restarts. */
export function skip({ party }: Process, check: 'reserve' | 'charge'): void {
  if (party) party.kinds.sign.context.spending[check] = async () => {};
}

export class World extends Cluster {
  readonly plan: Plan;
  readonly suites: Suites;
  readonly roster: RosterView;
  /** The key's total, in lamports. */
  readonly total: number;
  /** The cost of each payment, by its message in hex. */
  readonly costs = new Map<string, number>();
  /** The payments for which all shares of a signature exist. */
  readonly signed = new Set<string>();
  crashes = 0;
  /** If false, holders trust the requester's reservation. */
  holdersCount = true;
  readonly #suite: FrostSuite;
  readonly #roundHazard = this.rng.pick([0, 0.03, 0.15]);
  /** The payments for which each host has created a share. */
  readonly #helped = new Map<Host, Set<string>>();
  /** The signers that have created their share, by message and nonce commitments. */
  readonly #attempts = new Map<string, Set<Host>>();
  readonly #sums = new Map<Set<string>, number>();

  constructor(seed: number, trace: boolean, change: Partial<Plan> = {}) {
    super(seed, trace, MAX_EVENTS);
    this.plan = { ...planOf(this.rng, createRng(~seed)), gossip: 1, ...change };
    this.total = this.rng.pick([500_000, 2_000_000, 5_000_000]);
    this.#suite = ledgerSuite((invariant, message) => this.fail(invariant, message));
    this.suites = suitesWith(this.#suite);
    const signers = SIGNERS.slice(0, this.plan.hosts);
    this.roster = fixedRoster(this.clusterId, signers);
    for (const signer of signers) this.addHost(signer, new Disk());
  }

  /** The host that lies, if any. */
  get liar(): Host | undefined {
    return undefined;
  }

  get signedSum(): number {
    return this.#sums.get(this.signed) ?? 0;
  }

  /** The processes that can take a request now. */
  get serving(): readonly Process[] {
    return this.list.flatMap(({ process }) => (process?.party && process.runs ? [process] : []));
  }

  /** Ends the run, even if the service catches the error. */
  fail(invariant: Invariant, message: string): never {
    const violation = new Violation(invariant, message);
    this.caught(violation);
    throw violation;
  }

  suitesOf(host: Host): Suites {
    return suitesWith({
      ...this.#suite,
      sign: (key, share, nonces, list, message) => {
        const attempt = list.map(({ hiding }) => hiding.toHex()).join();
        this.#onShare(host, (message as Uint8Array).toHex(), attempt);
        return this.#suite.sign(key, share, nonces, list, message);
      },
    });
  }

  #onShare(host: Host, payment: string, attempt: string): void {
    const { total, liar, plan } = this;
    const helped = this.#add(
      this.#helped.getOrInsertComputed(host, () => new Set()),
      payment,
    );
    if (host !== liar && helped > total)
      this.fail('S8', `${host.name} helps to sign ${helped} of a total of ${total}`);
    const signers = this.#attempts.getOrInsertComputed(payment + attempt, () => new Set());
    if (signers.add(host).size < plan.threshold) return;
    const signed = this.#add(this.signed, payment);
    const factor = liar ? (plan.holders - 1) / (plan.threshold - 1) : 1;
    if (signed > factor * total) this.fail('S8', `${signed} is signed under a total of ${total}`);
  }

  /** Adds a payment to a set, and returns the set's sum. */
  #add(payments: Set<string>, payment: string): number {
    const cost = this.costs.get(payment) ?? this.fail('S2', 'nobody asked for a signed message');
    const sum = (this.#sums.get(payments) ?? 0) + (payments.has(payment) ? 0 : cost);
    this.#sums.set(payments.add(payment), sum);
    return sum;
  }

  override deliver(target: Process, frame: Sent): Promise<Uint8Array | undefined> {
    if (!this.holdersCount) skip(target, 'charge');
    return super.deliver(target, frame);
  }

  /** Interrupts some rounds. A pause outlasts the locks, and a crash loses them. */
  onSend({ host }: Process, { topic, to }: Sent): void {
    const { rng } = this;
    if (this.peaceful || !topic.startsWith('mpc/ledger') || !rng.chance(this.#roundHazard)) return;
    const target = rng.chance(0.5) ? host : (this.list.find(({ id }) => id === to) ?? host);
    const pause = (): void => {
      target.pause();
      this.at(rng.between(1, 1.5) * LEASE_MS, () => target.resume());
    };
    const crash = (): void => void (this.crashes < MAX_CRASHES && target.kill(true));
    this.at(rng.exponential(this.plan.delay), rng.pick([pause, crash]));
  }

  /** Approves each refresh, as an operator would. */
  override onEvent(process: Process, kind: string, data: Readonly<Record<string, unknown>>): void {
    if (kind !== 'key.change' || data.answer !== 'waiting' || data.state !== 'open') return;
    process.later(5, () => {
      // The refresh may have ended by then.
      process.party?.sessions.approve(String(data.sessionId)).catch(() => {});
    });
  }

  crashesAt(moment: CrashPoint): boolean {
    if (this.peaceful || this.crashes >= MAX_CRASHES) return false;
    return this.rng.chance(this.plan.hazards[moment] ?? 0);
  }

  died(host: Host): void {
    this.crashes++;
    this.net.died(host, this.rng.chance(this.plan.notice));
    this.at(this.rng.exponential(this.plan.downtimeMs), () => host.start());
  }
}
