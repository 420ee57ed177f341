/**
 * AUTHORIZED: honest hosts have only configurations that an honest operator asked for, and they help
 * with no signature or decryption that a completed change forbids. The second check goes by public
 * key, so it also covers a second copy of the key under another id.
 *
 * No design can bind a host that has not heard of a change. A restriction therefore binds the holders
 * that completed it, and from then on every host that has been connected to a bound host.
 */
import { hasPassed } from '../../../src/mpc/certificate/history.ts';
import type { KeyConfig } from '../../../src/mpc/types.ts';
import type { Host } from '../sessions/host.ts';
import { holds } from './census.ts';
import { names, type World } from './world.ts';

type Restriction = 'approve' | 'retired';
type Rules = Pick<KeyConfig, 'policy' | 'limits'>;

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

  constructor(world: World) {
    this.#world = world;
  }

  get isRestricted(): boolean {
    return this.#bound.size > 0;
  }

  requestRules(rules: Rules): void {
    this.#requested.add(rulesText(rules));
    if (rules.policy === 'auto') this.#loosenings.add(rulesText(rules));
  }

  requestHolders(threshold: number, holders: readonly Host[]): void {
    this.#requested.add(holdersText(threshold, holders));
  }

  requestRetirement(): void {
    this.#requested.add('retirement');
  }

  /**
   * Call this after an undisturbed change. It is complete if a threshold of holders have applied it,
   * are connected and have their shares.
   */
  bindIfComplete(by: Host, restriction: Restriction): void {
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
    if (witnesses.length < own.key.threshold) return;
    this.#loosenings.clear();
    world.say(`  ${names(witnesses)} have completed the change`);
    for (const host of witnesses) if (!world.isFaulty(host)) this.#bound.set(host, restriction);
  }

  /** The host has lost its state of the key, or its operator has overridden it. */
  release(host: Host): void {
    this.#bound.delete(host);
  }

  /** Call this when the connected hosts have had time to compare their keys. */
  spread(): void {
    const world = this.#world;
    if (world.adversary.states.some(({ key }) => this.#loosenings.has(rulesText(key)))) {
      for (const [host, restriction] of this.#bound)
        if (restriction === 'approve') this.release(host);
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
      const facts = [rulesText(entry.key), holdersText(entry.key.threshold, world.holdersOn(host))];
      if (entry.retirement !== undefined) facts.push('retirement');
      const forged = facts.find((fact) => !this.#requested.has(fact));
      if (forged)
        world.fail('AUTHORIZED', `${host.name} accepted ${forged}, which no operator asked for`);
    }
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
