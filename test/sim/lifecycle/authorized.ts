/**
 * AUTHORIZED: honest hosts have only configurations that an honest operator asked for, and they help
 * with no signature or decryption that a completed change forbids. The second check goes by public
 * key, so it also covers a second copy of the key under another id.
 *
 * No design can bind a host that has not heard of a change. A restriction therefore binds the host
 * that completed it, and from then on every host that has been connected to a bound host.
 */
import type { KeyChangeView } from '../../../src/mpc/api/responses.ts';
import { decodeChange } from '../../../src/mpc/certificate/consents.ts';
import { hasPassed } from '../../../src/mpc/certificate/history.ts';
import type { KeyConfig } from '../../../src/mpc/types.ts';
import type { Host } from '../sessions/host.ts';
import { holds } from './census.ts';
import { ids, names, type World } from './world.ts';

/** `restricted` is a limit on the size of messages, or in seeds with users, the guard. */
type Restriction = 'restricted' | 'retired';
interface Rules {
  readonly limits?: KeyConfig['limits'] | undefined;
  readonly guard?: KeyConfig['guard'] | null;
}

const rulesText = ({ limits, guard }: Rules): string =>
  `size ${limits?.messageBytes ?? 'any'} with rate ${limits?.perMinute}${guard ? ` and a guard of ${guard.approvals} approvals` : ''}`;
const isLoose = ({ limits, guard }: Rules): boolean => !limits?.messageBytes && !guard;
const holdersText = (threshold: number, holders: readonly Host[]): string =>
  `${threshold} of ${names(holders)}`;

export class Authority {
  readonly #world: World;
  /** The rules, holders and retirement that honest operators have asked for. */
  readonly #requested = new Set<string>();
  readonly #bound = new Map<Host, Restriction>();
  /** The restrictions of a protected key that hosts have lost with their disks. */
  readonly #forgotten = new Map<Host, Restriction>();
  /** The rules without a restriction that operators have asked for since the last restriction. */
  readonly #loosenings = new Set<string>();
  /** The rules that each host has had, oldest first. */
  readonly #pastRules = new Map<Host, readonly string[]>();
  /** The rules that operators have asked for more than once. */
  readonly #repeated = new Set<string>();

  constructor(world: World) {
    this.#world = world;
  }

  get isRestricted(): boolean {
    return this.#bound.size > 0;
  }

  /** Runs an action that would otherwise release the host from its restriction. */
  async keepBound(host: Host, action: () => Promise<void>): Promise<void> {
    const restriction = this.#bound.get(host);
    await action();
    if (restriction !== undefined) this.#bound.set(host, restriction);
  }

  requestRules(rules: Rules): void {
    if (this.#requested.has(rulesText(rules))) this.allowReturn(rules);
    this.#requested.add(rulesText(rules));
    if (isLoose(rules)) this.#loosenings.add(rulesText(rules));
  }

  allowReturn(rules: Rules): void {
    this.#repeated.add(rulesText(rules));
  }

  requestHolders(threshold: number, holders: readonly Host[]): void {
    this.#requested.add(holdersText(threshold, this.#world.hostsOf(ids(holders))));
  }

  /** @param config null for a retirement. */
  isRequested(config: KeyChangeView['after']): boolean {
    if (config === null) return this.#requested.has('retirement');
    const holders = holdersText(config.threshold, this.#world.holdersOf(config));
    return this.#requested.has(holders) && this.#requested.has(rulesText(config));
  }

  requestRetirement(): void {
    this.#requested.add('retirement');
  }

  /**
   * A change is complete if the host displays it as confirmed. Whatever the host displays, it is also
   * complete if a threshold of connected holders with shares have applied it without disruption.
   */
  bindIfComplete(by: Host, restriction: Restriction, isDisrupted = false): void {
    const world = this.#world;
    const own = world.entryOf(by);
    if (own === undefined || (restriction === 'retired' && own.retirement === undefined)) return;
    const witnesses = world.holdersOn(by).filter((host) => {
      const entry = world.entryOf(host);
      if (entry?.configHash !== own.configHash || entry.key.sid !== own.key.sid) return false;
      const hasShare = world.isFaulty(host)
        ? world.adversary.isCooperating && world.viewOf(host)?.status !== 'stale'
        : holds(world.census.diskOf(host), own.key);
      return hasShare && !entry.isRestored && world.reaches(by, host);
    });
    const isWitnessed = !isDisrupted && witnesses.length >= own.key.threshold;
    if (!isWitnessed && world.viewOf(by)?.lastChange?.confirmed !== true) return;
    this.#loosenings.clear();
    world.say('  the change is complete');
    this.#bound.set(by, restriction);
  }

  /** A command that reports a guard as successful binds every holder, connected or not. */
  bindHolders(holders: readonly Host[]): void {
    for (const host of holders)
      if (!this.#world.isFaulty(host) && !this.#bound.has(host))
        this.#bound.set(host, 'restricted');
  }

  /** The host has lost its state of the key. */
  forget(host: Host): void {
    const restriction = this.#bound.get(host) ?? this.#forgotten.get(host);
    this.release(host);
    if (restriction && this.#world.recovery.isInForce) this.#forgotten.set(host, restriction);
  }

  /** An operator has reviewed these rules, and consents to a recovery with them. */
  review(rules: Rules): void {
    this.allowReturn(rules);
    this.#forgotten.clear();
  }

  /** The host's operator has overridden its state of the key. */
  release(host: Host): void {
    this.#forgotten.delete(host);
    this.#bound.delete(host);
    this.#pastRules.delete(host);
  }

  /** Call this when the connected hosts have had time to compare their keys. */
  spread(): void {
    const world = this.#world;
    if (world.adversary.states.some(({ key }) => this.#loosenings.has(rulesText(key)))) {
      for (const [host, restriction] of this.#bound)
        if (restriction === 'restricted') this.#bound.delete(host);
    }
    for (const [source, restriction] of [...this.#bound]) {
      const theirs = world.entryOf(source);
      for (const host of world.online) {
        const own = world.entryOf(host);
        if (!own || !theirs || !world.reaches(source, host)) continue;
        // On another branch of a fork, the host follows another change that operators approved.
        const isSameBranch =
          own.configHash === theirs.configHash || hasPassed(theirs.state, own.configHash);
        if (isSameBranch && this.#bound.get(host) !== 'retired') this.#bound.set(host, restriction);
      }
    }
  }

  /**
   * A restored host resumes under a lost restriction only after an operator's review. That cannot be
   * required if an honest host with a share has never heard of the restriction.
   */
  #checkRestored(): void {
    const world = this.#world;
    const isUnaware = (host: Host): boolean =>
      world.census.diskOf(host).shares.size > 0 &&
      !this.#bound.has(host) &&
      !this.#forgotten.has(host);
    if (this.#loosenings.size > 0 || world.honest.some(isUnaware)) this.#forgotten.clear();
    for (const host of this.#forgotten.keys()) {
      const view = world.viewOf(host);
      if (view?.status === 'active' && isLoose(view))
        world.fail('AUTHORIZED', `${host.name} resumed with older rules, which nobody reviewed`);
    }
  }

  checkConfigurations(): void {
    const world = this.#world;
    this.#checkRestored();
    for (const host of world.honest) {
      const entry = world.entryOf(host);
      if (entry === undefined) continue;
      this.#checkNoReturn(host, rulesText(entry.key));
      const facts = [rulesText(entry.key), holdersText(entry.key.threshold, world.holdersOn(host))];
      // A host vouches for its whole history to the hosts that are behind.
      const past = entry.state.changes.flatMap(({ body }) => decodeChange(body).terms ?? []);
      facts.push(...past.map(rulesText));
      if (entry.retirement !== undefined) facts.push('retirement');
      if (world.thief.forgedLinks.has(entry.key.sid)) facts.push('a forged link');
      if (!world.recovery.hasGenuineList(host)) facts.push("the thief's recovery key");
      const forged = facts.find((fact) => !this.#requested.has(fact));
      if (forged)
        world.fail('AUTHORIZED', `${host.name} accepted ${forged}, which no operator asked for`);
    }
  }

  #checkNoReturn(host: Host, rules: string): void {
    const past = this.#pastRules.get(host) ?? [];
    if (past.at(-1) === rules) return;
    if (past.includes(rules) && !this.#repeated.has(rules)) {
      this.#world.fail(
        'AUTHORIZED',
        `${host.name} went back to ${rules}, which operators had replaced`,
      );
    }
    this.#pastRules.set(host, [...past, rules]);
  }

  /** Checks a signature or decryption to which `needed` of these hosts contributed. */
  checkUse(helpers: readonly Host[], needed: number, isAllowed: boolean): void {
    const knowsRetired = (host: Host): boolean => this.#bound.get(host) === 'retired';
    const barred = helpers.filter((host) =>
      isAllowed ? knowsRetired(host) : this.#bound.has(host),
    );
    if (helpers.length - barred.length >= needed) return;
    const how = barred.some(knowsRetired)
      ? 'after its retirement'
      : this.#world.plan.guard
        ? 'without the required evidence'
        : 'beyond its size limit';
    this.#world.fail('AUTHORIZED', `${names(barred)} used the key ${how}`);
  }
}
