/**
 * AUTHORIZED: honest hosts have only configurations that an honest operator asked for, and they help
 * with no signature or decryption that a completed change forbids. The second check goes by public
 * key, so it also covers a second copy of the key under another id.
 *
 * No design can bind a host that has not heard of a change. A restriction therefore binds the host
 * that completed it, and from then on every host that has been connected to a bound host.
 */
import { decodeChange } from '../../../src/mpc/certificate/consents.ts';
import { hasPassed } from '../../../src/mpc/certificate/history.ts';
import type { KeyConfig } from '../../../src/mpc/types.ts';
import type { Host } from '../sessions/host.ts';
import { holds } from './census.ts';
import { names, type World } from './world.ts';

type Restriction = 'approve' | 'retired';
interface Rules {
  readonly policy: KeyConfig['policy'];
  readonly limits?: KeyConfig['limits'] | undefined;
}

const rulesText = ({ policy, limits }: Rules): string =>
  `policy ${policy} with rate ${limits?.perMinute}`;
const holdersText = (threshold: number, holders: readonly Host[]): string =>
  `${threshold} of ${names(holders.toSorted((a, b) => a.index - b.index))}`;

export class Authority {
  readonly #world: World;
  /** The rules, holders and retirement that honest operators have asked for. */
  readonly #requested = new Set<string>();
  readonly #bound = new Map<Host, Restriction>();
  /** The rules without approval that operators have asked for since the last restriction. */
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
    if (rules.policy === 'auto') this.#loosenings.add(rulesText(rules));
  }

  allowReturn(rules: Rules): void {
    this.#repeated.add(rulesText(rules));
  }

  requestHolders(threshold: number, holders: readonly Host[]): void {
    this.#requested.add(holdersText(threshold, holders));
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

  /** The host has lost its state of the key, or its operator has overridden it. */
  release(host: Host): void {
    this.#bound.delete(host);
    this.#pastRules.delete(host);
  }

  /** Call this when the connected hosts have had time to compare their keys. */
  spread(): void {
    const world = this.#world;
    if (world.adversary.states.some(({ key }) => this.#loosenings.has(rulesText(key)))) {
      for (const [host, restriction] of this.#bound)
        if (restriction === 'approve') this.#bound.delete(host);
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

  checkConfigurations(): void {
    const world = this.#world;
    for (const host of world.honest) {
      const entry = world.entryOf(host);
      if (entry === undefined) continue;
      this.#checkNoReturn(host, rulesText(entry.key));
      const facts = [rulesText(entry.key), holdersText(entry.key.threshold, world.holdersOn(host))];
      // A host vouches for its whole history to the hosts that are behind.
      const past = entry.state.changes.flatMap(({ body }) => decodeChange(body).terms ?? []);
      facts.push(...past.map(rulesText));
      if (entry.retirement !== undefined) facts.push('retirement');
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
  checkUse(helpers: readonly Host[], needed: number, isApproved: boolean): void {
    const knowsRetired = (host: Host): boolean => this.#bound.get(host) === 'retired';
    const barred = helpers.filter((host) =>
      isApproved ? knowsRetired(host) : this.#bound.has(host),
    );
    if (helpers.length - barred.length >= needed) return;
    const how = barred.some(knowsRetired)
      ? 'after its retirement'
      : 'without the required approval';
    this.#world.fail('AUTHORIZED', `${names(barred)} used the key ${how}`);
  }
}
