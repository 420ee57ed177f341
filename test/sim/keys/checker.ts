/**
 * The invariant checker of the key simulator. It compares each host's state with the ledger of
 * everything that was actually signed. A "link" is the signed result of a key generation, refresh
 * or reshare, and a "consent" is an operator's signed approval of a configuration change.
 *
 * | violation | meaning                                                                       |
 * | --------- | ----------------------------------------------------------------------------- |
 * | ROLLBACK  | a configuration was replaced without consents from a threshold of its holders |
 * | EPOCH     | the current link went back to an earlier epoch                                |
 * | FORGED    | a host accepted a link that lacks a statement or has the wrong holders        |
 * | EXPIRY    | expired consents took effect without support from a threshold of holders      |
 * | GROWTH    | a certificate grew without consents                                           |
 * | DURABLE   | a restart changed the state                                                   |
 * | ERASURE   | a share was erased too early, or outlived the confirmation of a later one     |
 * | SPLIT     | honest holders were left with incompatible shares                             |
 * | DEALING   | a holder uses a share that was dealt under a configuration that it never had  |
 * | LIVENESS  | honest hosts cannot converge or cannot change the key; see recovery.ts        |
 */
import { CLOCK_TOLERANCE_MS } from '../../../src/mpc/certificate/consents.ts';
import { type Invariant, Violation } from '../violation.ts';
import { type Host, partsOf, type View } from './host.ts';
import { type Change, type Config, describeLink, type Link, sameHolders } from './ledger.ts';
import { MAX_BYTES } from './program.ts';
import type { World } from './world.ts';

/** An input that was given to a keyring. */
export interface Evidence {
  /** The name of a host, or a description of a local source. */
  readonly from: string;
  readonly certificate?: Uint8Array;
}

interface State {
  readonly config: Config;
  readonly link: Link;
}

function fail(invariant: Invariant, message: string): never {
  throw new Violation(invariant, message);
}

export class Checker {
  readonly #world: World;
  /** The certificates that each host has received, with their senders. */
  readonly #received = new Map<Host, Evidence[]>();

  constructor(world: World) {
    this.#world = world;
  }

  /**
   * Checks a host's state after it processed an input.
   * @returns whether its entry changed.
   */
  checkEvidence(host: Host, evidence: Evidence): boolean {
    const received = this.#received.get(host) ?? [];
    received.push(evidence);
    this.#received.set(host, received);
    const [before, after] = [host.view, host.readState()];
    if (after === before) return false;
    this.#checkStep(host, after, evidence);
    if (before !== undefined && after !== undefined) this.#checkExpiry(host, before, after);
    return true;
  }

  /** @param hasFailed whether a write failed before the restart. It may have persisted anyway. */
  checkRestart(host: Host, hasFailed: boolean): void {
    const [before, after] = [host.view, host.readState()];
    const isSame = after?.config.id === before?.config.id && after?.link === before?.link;
    if (!isSame && !hasFailed) fail('DURABLE', `a restart changed the state of ${host.name}`);
    if (after !== before) this.#checkStep(host, after, { from: 'its disk' });
  }

  /**
   * Checks one host's shares.
   * @param isUpdated whether their last update succeeded.
   * @param isConfirmed whether every holder has just confirmed the host's link.
   */
  async checkShares(host: Host, isUpdated: boolean, isConfirmed: boolean): Promise<void> {
    const { name, view } = host;
    if (view === undefined) return;
    for (const link of host.storedLinks) {
      const isKept = await host.hasShare(link);
      const isPast = isConfirmed && link.epoch < view.link.epoch;
      if (!isKept && !isPast) fail('ERASURE', `${name} erased its share of ${describeLink(link)}`);
      if (isKept && isPast && isUpdated) {
        fail('ERASURE', `${name} still has a share of ${describeLink(link)}`);
      }
      if (!isKept) host.storedLinks.delete(link);
    }
    if (!isUpdated || view.config.spec === null) return;
    const signs = host.program.shareStatus() === 'active';
    if (signs && (await host.activeShare()) !== view.link) {
      fail('SPLIT', `${name} would sign with a share that is not of ${describeLink(view.link)}`);
    }
    if (!signs && host.storedLinks.has(view.link)) {
      fail('SPLIT', `${name} does not use its share of ${describeLink(view.link)}`);
    }
    const unknown = [...view.link.attested.values()].find((id) => !host.seenConfigs.has(id));
    if (signs && unknown !== undefined) {
      fail('DEALING', `${name} uses a share dealt under ${unknown}, which it never had`);
    }
  }

  /** Checks that all honest holders still have their shares for some link of the newest epoch. */
  async checkCluster(): Promise<void> {
    const world = this.#world;
    const views = world.sound().map(({ view }) => view);
    if (views.length === 0 || views.some(({ config }) => config.spec === null)) return;
    const epoch = Math.max(...views.map(({ link }) => link.epoch));
    const newest = new Set(views.map(({ link }) => link).filter((link) => link.epoch === epoch));
    if (newest.size > 1) world.reached.add('rival links');
    for (const link of newest) if (await this.#hasAllShares(link)) return;
    fail('SPLIT', `no link of epoch ${epoch} has the shares of all its honest holders`);
  }

  /** Returns the changes in a host's certificate. */
  changesOf({ changes }: View): readonly Change[] {
    return changes.map(
      ({ body }) =>
        this.#world.ledger.changeOf(body) ?? fail('FORGED', "another key's change was stored"),
    );
  }

  async #hasAllShares(link: Link): Promise<boolean> {
    for (const host of this.#world.sound(link.holders)) {
      if (!host.isRestored && !(await host.hasShare(link))) return false;
    }
    return true;
  }

  /**
   * A backup can contain a write that was reported as failed, and that the checker has not seen.
   */
  checkRestored(host: Host): void {
    const world = this.#world;
    const { view, name } = host;
    if (view === undefined) return;
    world.log(`${name} is back at ${view.config.id}, ${describeLink(view.link)}`);
    const forged = this.changesOf(view).find(({ consents }) => consents.size === 0);
    if (forged === undefined || host.isMisled) return;
    if (!world.isCaptured(forged.from.spec)) {
      fail('FORGED', `${name} had stored a step that no honest host signed`);
    }
    host.isMisled = true;
  }

  /** Checks the transition from the last observed state to `after`, and records it. */
  #checkStep(host: Host, after: View | undefined, evidence: Evidence): void {
    const world = this.#world;
    const { ledger } = world;
    const { name, view: known } = host;
    if (after === undefined) fail('ROLLBACK', `${name} has forgotten the key`);
    const before: State = known ?? { config: ledger.firstConfig, link: ledger.firstLink };
    const { config, link } = after;
    host.view = after;
    world.log(`${name} learns from ${evidence.from}: ${config.id}, ${describeLink(link)}`);
    const changes = this.changesOf(after);
    for (const { to } of changes) host.seenConfigs.add(to.id);

    const reachable = ledger.reachable(before.config);
    const isStep = reachable.has(config.id);
    // Signatures cannot protect a host once faulty hosts have a quorum in a reachable
    // configuration.
    const isExposed = [...reachable.values()].some(({ spec }) => world.isCaptured(spec));
    const isForged =
      link.attested.size === 0 || changes.some(({ consents }) => consents.size === 0);
    if (!isStep) {
      fail('ROLLBACK', `${name} went from ${before.config.id} to ${config.id} without consents`);
    }
    if (link.epoch < before.link.epoch) fail('EPOCH', `${name} went back to ${describeLink(link)}`);
    if (!ledger.isComplete(link)) fail('FORGED', `${name} accepted a link that lacks a statement`);
    if (config.spec !== null && !sameHolders(config.spec, link)) {
      fail('FORGED', `${name} accepted a link with other holders than ${config.id}`);
    }
    if (!changes.every((change) => ledger.isAgreed(change))) {
      fail('FORGED', `${name} stored a change that was not agreed`);
    }
    if (isForged && !host.isMisled) {
      if (!isExposed) fail('FORGED', `${name} accepted a step that no honest host signed`);
      host.isMisled = true;
      world.reached.add('misled hosts');
    }
    this.#checkGrowth(name, after, changes);
    if (config.spec === null) world.reached.add('retirements');
    if (!sameHolders(link, before.link)) world.reached.add('reshares');
    if (link !== before.link && link.epoch === before.link.epoch) {
      world.reached.add('switches to a rival link');
    }
  }

  /** Checks that a host stores at most two links per set of holders, and no surplus consents. */
  #checkGrowth(name: string, view: View, changes: readonly Change[]): void {
    const { length } = view.entry.certificate;
    const reshares = changes.filter(({ from, to }) => to.spec && !sameHolders(from.spec, to.spec));
    const hasSpareLinks = view.links.length > 2 * (reshares.length + 1);
    if (hasSpareLinks) {
      fail('GROWTH', `${name} stores ${view.links.length} links in ${length} bytes`);
    }
    if (length > MAX_BYTES) fail('GROWTH', `${name} stores ${length} bytes, more than a record`);
    for (const [i, { from }] of changes.entries()) {
      const count = view.changes[i]?.consents.length;
      if (count !== from.spec.threshold) fail('GROWTH', `${name} stores ${count} consents`);
    }
  }

  /**
   * The last change, if it keeps the holders, needs current support from a threshold of holders.
   * Each must have an unexpired consent or have delivered the change. Faulty holders can always
   * sign a new consent.
   */
  #checkExpiry(host: Host, before: View, after: View): void {
    const world = this.#world;
    const { ledger } = world;
    const change = this.changesOf(after).at(-1);
    if (after.config.id === before.config.id || !change) return;
    const { spec } = change.from;
    if (change.to.spec !== null && !sameHolders(change.to.spec, spec)) return;
    // Skip a change that a later agreed change builds on.
    if (ledger.changesFrom(change.to).some((next) => ledger.isAgreed(next))) return;
    const oldestMs = host.clock.wallMs() - CLOCK_TOLERANCE_MS;
    const isFresh = (name: string): boolean =>
      world.faulty.has(name) || (change.consents.get(name)?.untilMs ?? 0) >= oldestMs;
    if (spec.holders.filter(isFresh).length >= spec.threshold) return;
    world.reached.add('expired consents');
    const hasDelivered = (name: string): boolean =>
      (this.#received.get(host) ?? []).some(
        ({ from, certificate }) =>
          from === name &&
          certificate !== undefined &&
          partsOf(certificate).changes.some(({ body }) => ledger.changeOf(body) === change),
      );
    const supporters = spec.holders.filter((name) => isFresh(name) || hasDelivered(name));
    if (supporters.length >= spec.threshold) return;
    fail('EXPIRY', `${host.name} moved to ${after.config.id} on expired consents`);
  }
}
