/**
 * Checks invariant M1 (src/INVARIANTS.md): every entry on an honest host is one that an
 * honest endorser had a reason for, or the departure of a host whose key the attacker has. It judges by its own record of
 * those reasons, and reads no endorsements.
 *
 * It replaces the checks of E1 to E8, which assume that no voter is Byzantine.
 */
import { isDeepStrictEqual } from 'node:util';
import type { Epoch, PeerId, Term } from '../../../src/base/brands.ts';
import type { ElectionEffect } from '../../../src/election/machine/types.ts';
import type { Change } from '../../../src/roster/entry.ts';
import { Checker } from '../checker.ts';
import type { SimNode } from '../node.ts';
import { changeText, contains, type Link } from '../toy.ts';
import type { World } from '../world.ts';
import { OBSERVER, withNames } from './cast.ts';

/** An honest host's reason for a change. */
interface Reason {
  readonly host: PeerId;
  readonly change: Change;
  /** The host's roster at that time. */
  readonly at: Link;
  /**
   * An operator's `approval` is good for one change. An `invitation` lasts until its ID is used. A
   * `need` for a change of voters, or a wish to leave, lasts only while the roster stays the same.
   */
  readonly kind: 'approval' | 'invitation' | 'need';
  readonly invitationId?: Uint8Array;
}

function justifies({ host, change, at, kind, invitationId }: Reason, entry: Link): boolean {
  const { parent, body } = entry;
  if (parent === null || !isDeepStrictEqual(change, body?.change)) return false;
  if (parent.membership.members.get(host)?.role !== 'persistent') return false;
  if (kind === 'invitation') return isDeepStrictEqual(invitationId, body?.invitationId);
  if (kind === 'need') return parent === at;
  const since = parent.chain.links.slice(at.epoch).map((link) => link.entry.body.change);
  return contains(parent, at) && !since.some((made) => changeText(made) === changeText(change));
}

export class Judge extends Checker {
  readonly #faulty: PeerId;
  readonly #reasons: Reason[] = [];
  readonly #judged = new Set<Link>();
  readonly #electorates = new Map<Term, Epoch>();

  constructor(world: World, faulty: PeerId) {
    super(world, true);
    this.#faulty = faulty;
  }

  record(reason: Reason): void {
    this.#reasons.push(reason);
  }

  /** Accepts an entry that the owners made themselves, and all before it. */
  trust(link: Link): void {
    this.#judged.add(link);
  }

  override appended(node: SimNode, head: Link): void {
    if (node.id === this.#faulty) return;
    const departures = [this.#faulty, OBSERVER].map((peer) => ({
      kind: 'remove',
      peer,
      reason: 'left',
    }));
    for (let link = head; link.parent && link.body && !this.#judged.has(link); link = link.parent) {
      const entry = link;
      const { change } = link.body;
      const isJustified =
        departures.some((one) => isDeepStrictEqual(change, one)) ||
        this.#reasons.some((one) => justifies(one, entry));
      if (!isJustified) {
        const what = `${node.id} has the entry "${changeText(change)}" in epoch ${link.epoch}`;
        this.fail('M1', withNames(`${what}, which no honest host wanted`));
      }
      this.#judged.add(link);
      this.stats.certified++;
    }
  }

  override compare(a: Link, b: Link): boolean {
    return contains(a, b) || contains(b, a);
  }

  override elected(_node: SimNode, won: Extract<ElectionEffect, { type: 'elected' }>): void {
    this.stats.elections++;
    this.#electorates.set(won.term, won.epoch);
  }

  override electedIn(term: Term): Epoch | undefined {
    return this.#electorates.get(term);
  }

  override stepped(): void {}
  override persisted(): void {}
  override sent(): void {}
  override deposed(): void {}
  override evidence(): void {}
}
