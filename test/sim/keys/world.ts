/**
 * The key simulator's model: six hosts and one key, with the actions of honest hosts and their
 * operators. Any step of an action can be dropped, which models crashes and partitions. A "link" is
 * the signed result of a key generation, refresh or reshare.
 */

import { toBzzzError } from '../../../src/base/errors.ts';
import type { AgreedChange } from '../../../src/mpc/certificate/consents.ts';
import { createRng, type Rng } from '../random.ts';
import { Violation } from '../violation.ts';
import { Checker, type Evidence } from './checker.ts';
import { Host, type View } from './host.ts';
import {
  type Change,
  describeLink,
  type Holders,
  type KeySpec,
  Ledger,
  type Link,
  NAMES,
  peerOf,
  sameHolders,
} from './ledger.ts';

/** Coverage goals. The summary counts the runs that reached each of them. */
export const MILESTONES = [
  'reshares',
  'retirements',
  'forks',
  'resolved forks',
  'rival links',
  'switches to a rival link',
  'misled hosts',
  'expired consents',
  'failed writes',
  'restores',
  'full recoveries',
] as const;
export type Milestone = (typeof MILESTONES)[number];

/** A host that knows the key. */
export type Informed = Host & { view: View };

/** The possible thresholds and holder counts of the initial key. */
const SIZES = [
  [2, 3],
  [2, 3],
  [2, 4],
  [2, 5],
  [3, 4],
  [3, 5],
] as const;

/** The error codes with which a keyring may reject an input. */
const REFUSALS = ['BAD_MESSAGE', 'TOO_LARGE', 'CONFLICT', 'REFUSED_BY_POLICY', 'NOT_FOUND'];

export class World {
  readonly rng: Rng;
  readonly ledger: Ledger;
  readonly checker = new Checker(this);
  readonly hosts: readonly Host[];
  readonly faulty = new Set<string>();
  /** Hosts that only the adversary can reach. */
  readonly offline = new Set<Host>();
  readonly reached = new Set<Milestone>();
  readonly lines: string[] = [];
  /** Hosts that no longer take part in anything. */
  readonly #isolated = new Set<string>();
  /** The probability that a faulty participant withholds its statement. */
  readonly #withholding: number;
  readonly startMs: number;
  elapsedMs = 0;
  /** The number of keyring calls so far. */
  events = 0;

  constructor(seed: number) {
    this.rng = createRng(seed);
    this.#withholding = this.rng.pick([0, 0.5, 0.9]);
    const [threshold, count] = this.rng.pick(SIZES);
    const spec = { threshold, holders: NAMES.slice(0, count), rules: 0 };
    this.ledger = new Ledger('release', spec, this.faulty);
    this.hosts = NAMES.map((name) => new Host(name, this.ledger));
    this.startMs = this.host('a').clock.wallMs();
  }

  /** The true time. The hosts' wall clocks may differ from it. */
  get nowMs(): number {
    return this.startMs + this.elapsedMs;
  }

  /** Starts the hosts, and gives the key's certificate to the holders and some other members. */
  async begin(): Promise<void> {
    const { firstLink, firstConfig } = this.ledger;
    this.log(`the key begins as ${firstConfig.id}`);
    for (const host of this.hosts) {
      await host.start();
      const isHolder = firstLink.holders.includes(host.name);
      if (isHolder) await host.storeShare(firstLink);
      if (isHolder || this.rng.chance(0.5))
        await this.send(host, this.ledger.encode(firstLink), 'a');
    }
  }

  log(line: string): void {
    this.lines.push(line);
  }

  host(name: string): Host {
    return this.hosts[NAMES.indexOf(name)] as Host;
  }

  honest(names = NAMES): Host[] {
    return names
      .filter((name) => !this.faulty.has(name) && !this.#isolated.has(name))
      .map((name) => this.host(name));
  }

  /** Excludes all other hosts, honest or not, from future votes and sessions. */
  isolateAllBut(hosts: readonly Host[]): void {
    for (const host of this.hosts) if (!hosts.includes(host)) this.#isolated.add(host.name);
  }

  /** Returns the honest hosts that know the key. */
  informed(names = NAMES): Informed[] {
    return this.honest(names).filter((host): host is Informed => host.view !== undefined);
  }

  /** Returns the honest hosts that know the key and have not accepted a forged history. */
  sound(names = NAMES): Informed[] {
    return this.informed(names).filter(({ isMisled }) => !isMisled);
  }

  /** Whether the faulty holders alone reach the threshold. */
  isCaptured(spec: Holders | null): boolean {
    if (spec === null) return false;
    return spec.holders.filter((name) => this.faulty.has(name)).length >= spec.threshold;
  }

  /** Whether the honest holders reach the threshold, and the faulty ones do not. */
  isViable(spec: Holders | null): boolean {
    if (spec === null) return true;
    return !this.isCaptured(spec) && this.honest(spec.holders).length >= spec.threshold;
  }

  /** Keeps each item with probability `p`. */
  sample<T>(items: readonly T[], p: number): T[] {
    return items.filter(() => this.rng.chance(p));
  }

  /** Returns the hosts that a broadcast reaches, if each message arrives with probability `p`. */
  #reach<T extends Host>(hosts: readonly T[], p: number): T[] {
    return this.sample(hosts, p).filter((host) => !this.offline.has(host));
  }

  /** Delivers a certificate, as anti-entropy between hosts does. */
  send(host: Host, certificate: Uint8Array, from: string): Promise<void> {
    const evidence = { certificate, from };
    return this.#apply(host, evidence, () => host.program.add(certificate, peerOf(from)));
  }

  async gossip(to: Host, from: Host): Promise<void> {
    if (to === from || this.offline.has(to) || this.offline.has(from)) return;
    if (from.view !== undefined) await this.send(to, from.view.entry.certificate, from.name);
  }

  /** Delivers an agreed change that needs no new shares. */
  announce(host: Host, agreed: AgreedChange): Promise<void> {
    return this.#apply(host, { from: 'the consents' }, () => host.program.addChange(agreed));
  }

  /** Delivers a link as the result of a session. */
  conclude(host: Host, link: Uint8Array, agreed: AgreedChange | undefined): Promise<void> {
    return this.#apply(host, { from: 'a session' }, () => host.program.addEpoch(link, agreed));
  }

  async restart(host: Host): Promise<void> {
    this.log(`${host.name} restarts`);
    const { hasFailed } = host;
    await host.start();
    this.checker.checkRestart(host, hasFailed);
    await this.#updateShares(host);
  }

  /** Backs up a host, or restores its backup if it has one. */
  async backUpOrRestore(host: Host): Promise<void> {
    if (host.backup === undefined) return host.takeBackup();
    this.log(`${host.name} is restored from a backup`);
    this.reached.add('restores');
    host.restore(host.backup);
    await host.start();
    host.view = host.readState();
    this.checker.checkRestored(host);
    await this.#updateShares(host);
  }

  /** Returns a random configuration for an operator to propose. Null retires the key. */
  randomSpec(spec: KeySpec): KeySpec | null {
    const { rng } = this;
    if (rng.chance(0.03)) return null;
    if (rng.chance(0.35)) return { ...spec, rules: rng.below(3) };
    // Sometimes return to former holders, whose old links still exist.
    const others = this.ledger.sessions.filter((link) => !sameHolders(link, spec));
    if (others.length > 0 && rng.chance(0.5)) {
      const { threshold, holders } = rng.pick(others);
      return { ...spec, threshold, holders };
    }
    const holders = NAMES.filter((name) => rng.chance(spec.holders.includes(name) ? 0.85 : 0.45));
    return holders.length < 3 ? spec : { ...spec, threshold: rng.pick([2, 3]), holders };
  }

  /**
   * Proposes a change. If enough operators consent, it is applied or a reshare starts.
   * @param p the probability that each step happens.
   */
  async propose(proposer: Informed, spec: KeySpec | null, p: number): Promise<void> {
    const change = this.ledger.change(proposer.view.config, spec);
    const voters = this.#reach(this.informed(change.from.spec.holders), p).filter(
      ({ view }) => view.config.id === change.from.id,
    );
    this.consent(change, voters);
    if (!this.ledger.isAgreed(change)) return;
    if (spec !== null && !sameHolders(spec, change.from.spec))
      return this.deal(proposer, change, p);
    const agreed = this.ledger.withConsents(change, this.nowMs);
    for (const host of this.#reach(this.informed(), p)) await this.announce(host, agreed);
  }

  consent(change: Change, voters: readonly Host[]): void {
    for (const { name, clock } of voters) this.ledger.consent(change, name, clock.wallMs());
    const names = voters.map(({ name }) => name).join('') || 'nobody';
    this.log(`${names} consent to ${change.from.id} -> ${change.to.id}`);
  }

  /** Runs the reshare for an agreed change, or a refresh if `change` is undefined. */
  async deal(proposer: Informed, change: Change | undefined, p: number): Promise<void> {
    const { link: previous, entry } = proposer.view;
    const { threshold, holders } = change?.to.spec ?? previous;
    const isThere = (name: string): boolean =>
      !this.#isolated.has(name) && !this.offline.has(this.host(name));
    const present = previous.holders.filter(
      (name) => holders.includes(name) || (isThere(name) && this.rng.chance(p)),
    );
    const able: string[] = [];
    for (const name of present) {
      if (this.faulty.has(name) || (await this.host(name).hasShare(previous))) able.push(name);
    }
    if (able.length < previous.threshold || 2 * present.length <= previous.holders.length) return;
    const link = this.ledger.deal({
      threshold,
      holders,
      participants: NAMES.filter((name) => holders.includes(name) || present.includes(name)),
      dealers: able.slice(0, previous.threshold),
      previous,
      proposer: proposer.name,
      change,
    });
    this.ledger.sessions.push(link);
    this.log(`${proposer.name} proposes ${describeLink(link)}`);
    const participants = this.honest(link.participants);
    for (const host of this.#reach(participants, p)) {
      const isInSync =
        host.view?.link === previous && host.view.config.id === proposer.view.config.id;
      if (!isInSync) await this.send(host, entry.certificate, proposer.name);
    }
    for (const host of this.#reach(participants, Math.sqrt(p))) await this.attest(host, link);
    // A faulty participant can withhold its statement. Then only the adversary has the link.
    const isWithheld =
      link.participants.some((name) => this.faulty.has(name)) && this.rng.chance(this.#withholding);
    if (isWithheld || !this.rng.chance(p)) return;
    for (const host of this.#reach(participants, p)) await this.finish(host, link);
  }

  /** A participant stores its new share and signs its statement, if the protocol allows it. */
  async attest(host: Host, link: Link): Promise<void> {
    const { name, view } = host;
    const { ledger } = this;
    if (view === undefined || view.link !== link.previous || view.config.spec === null) return;
    if (link.isRefused || link.attested.has(name) || !link.participants.includes(name)) return;
    const { change } = link;
    if (change !== undefined && change.from.id !== view.config.id) return;
    // Faulty participants always report the hash that this host expects.
    const hash = host.program.configHash();
    if (this.honest(link.participants).some(({ program }) => program.configHash() !== hash)) return;
    if (link.holders.includes(name)) {
      if (!(await this.#attempt(host, () => host.storeShare(link), ['CONFLICT']))) return;
    }
    ledger.attest(link, name, view.config);
    this.log(`${name} attests ${describeLink(link)}`);
  }

  /** A participant receives the last statement of its session. */
  async finish(host: Host, link: Link): Promise<void> {
    const { ledger } = this;
    if (link.epoch === 0 || !link.attested.has(host.name) || !ledger.isComplete(link)) return;
    const { change } = link;
    const isNext = change !== undefined && change.from.id === host.view?.config.id;
    const agreed = isNext ? ledger.withConsents(change, this.nowMs) : undefined;
    await this.conclude(host, ledger.encode(link), agreed);
  }

  /** A participant that is faulty or has not attested aborts a session. */
  refuse(link: Link): void {
    const isBound = (name: string): boolean => link.attested.has(name) && !this.faulty.has(name);
    if (link.isRefused || link.participants.every(isBound)) return;
    link.isRefused = true;
    this.log(`a participant refuses ${describeLink(link)}`);
  }

  /** Takes a host offline, or brings it back. Only one host is offline at a time. */
  toggleOffline(host: Host): void {
    const wasOffline = this.offline.has(host);
    this.offline.clear();
    if (!wasOffline) this.offline.add(host);
    this.log(wasOffline ? 'all hosts are online' : `only ${host.name} is offline`);
  }

  passTime(ms: number): void {
    this.elapsedMs += ms;
    for (const { clock } of this.hosts) clock.advance(ms);
    this.log(`${ms / 3_600_000} hours pass`);
  }

  /** Sets the wall clock of a host to the true time plus `offsetMs`. */
  setClock({ name, clock }: Host, offsetMs: number): void {
    const jumpMs = this.nowMs + offsetMs - clock.wallMs();
    if (jumpMs === 0) return;
    clock.skew(jumpMs);
    this.log(`the clock of ${name} is off by ${offsetMs / 3_600_000} hours`);
  }

  /** All inputs reach a keyring through this method, so that the checker sees every outcome. */
  async #apply(host: Host, evidence: Evidence, call: () => Promise<unknown>): Promise<void> {
    this.events++;
    await this.#attempt(host, call, REFUSALS);
    if (this.checker.checkEvidence(host, evidence)) await this.#updateShares(host);
  }

  async #updateShares(host: Host): Promise<void> {
    const isDone = await this.#attempt(host, () => host.program.updateShares(), []);
    await this.checker.checkShares(host, isDone, false);
    const link = host.view?.link;
    if (!isDone || link === undefined) return;
    // This stands in for the receipts. Faulty holders always confirm.
    const holders = [
      ...this.sound(link.holders),
      ...(link.holders.includes(host.name) ? [host] : []),
    ];
    for (const holder of holders) if ((await holder.activeShare()) !== link) return;
    const erase = () => host.program.shares.eraseRetained(this.ledger.keyId, link.sid);
    await this.checker.checkShares(host, await this.#attempt(host, erase, []), true);
  }

  /** @returns whether the call succeeded. It may fail only with one of `codes` or a disk fault. */
  async #attempt(host: Host, call: () => Promise<unknown>, codes: string[]): Promise<boolean> {
    try {
      await call();
      return true;
    } catch (error) {
      const { code, message } = toBzzzError(error);
      if (code === 'DISK_FAILED' && host.hasFailed) this.reached.add('failed writes');
      else if (!codes.includes(code)) throw new Violation('ANSWER', `${host.name} threw ${error}`);
      this.log(`${host.name}: ${code}: ${message}`);
      return false;
    }
  }
}
