/**
 * The retention settings of all members. A dropped version is lost on every host, so the most cautious
 * settings apply, including the last known ones of a host that is offline. Hosts add their settings to
 * the pages of their feeds.
 * @module
 */
import { z } from 'zod';
import type { PeerId } from '../../../base/brands.ts';
import { decode, encode, field, wireObject } from '../../../base/codec.ts';
import type { KeyValue } from '../../../base/ports.ts';
import { KEEP_ALL } from '../store/floor.ts';
import { rowKeys } from '../store/rows.ts';

export interface RetentionRule {
  /** How many of the newest versions of each address are kept, or `KEEP_ALL`. */
  readonly keep: number;
  /** Versions younger than this are kept too. */
  readonly ageMs: number;
}

/** `upgraded` is set once the host, or a peer of it, has synced with all members, and each sent a rule. */
export const memberRuleSchema = wireObject({
  keep: field.uint,
  ageMs: field.uint,
  upgraded: z.boolean(),
});
export type MemberRule = z.output<typeof memberRuleSchema>;

export interface MemberRulesDeps {
  readonly kv: KeyValue;
  readonly self: PeerId;
  readonly members: () => readonly PeerId[];
  readonly rule: () => RetentionRule;
}

/** All methods can throw DISK_FAILED. */
export class MemberRules {
  readonly #deps: MemberRulesDeps;
  /** The peers whose last page had no rule. */
  readonly #withoutFloors = new Set<PeerId>();
  #isUpgraded = false;

  constructor(deps: MemberRulesDeps) {
    this.#deps = deps;
  }

  async #of(peer: PeerId): Promise<MemberRule | undefined> {
    const row = await this.#deps.kv.get(rowKeys.retention(peer));
    return row && decode('retention settings', memberRuleSchema, row, 128);
  }

  get #peers(): readonly PeerId[] {
    const { members, self } = this.#deps;
    return members().filter((peer) => peer !== self);
  }

  /** Call it after a complete sync with the peer. */
  async note(peer: PeerId, rule: MemberRule | undefined): Promise<void> {
    if (rule === undefined) return void this.#withoutFloors.add(peer);
    this.#withoutFloors.delete(peer);
    const known = await this.#of(peer);
    if (known?.keep !== rule.keep || known.ageMs !== rule.ageMs || known.upgraded !== rule.upgraded)
      await this.#deps.kv.put(rowKeys.retention(peer), encode(rule));
  }

  async own(): Promise<MemberRule> {
    return { ...this.#deps.rule(), upgraded: (await this.lacking()).length === 0 };
  }

  /**
   * Returns the members that may not understand floors. Such a host would wait forever for dropped
   * parents, so no floor may be written yet.
   */
  async lacking(): Promise<readonly PeerId[]> {
    const { members, self } = this.#deps;
    const peers = this.#peers;
    const known = peers.filter((peer) => this.#withoutFloors.has(peer));
    if (this.#isUpgraded || known.length > 0) return known;
    const rules = await Promise.all(peers.map((peer) => this.#of(peer)));
    const unknown = rules.some((rule) => rule?.upgraded) ? [] : peers.filter((_, i) => !rules[i]);
    this.#isUpgraded = unknown.length === 0 && members().includes(self);
    return unknown;
  }

  /** Returns the rule that every member allows, or undefined if one may want to keep all versions. */
  async agreed(): Promise<RetentionRule | undefined> {
    let { keep, ageMs } = this.#deps.rule();
    if (keep === KEEP_ALL || (await this.lacking()).length > 0) return undefined;
    for (const peer of this.#peers) {
      const rule = await this.#of(peer);
      if (rule === undefined || rule.keep === KEEP_ALL) return undefined;
      keep = Math.max(keep, rule.keep);
      ageMs = Math.max(ageMs, rule.ageMs);
    }
    return { keep, ageMs };
  }
}
