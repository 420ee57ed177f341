/**
 * The directed acyclic graph of access lists. Anyone can name any list as a parent, so an edge
 * exists only if the parent's administrators signed the child.
 * @module
 */
import { type SignedList, whyNotSuccessor } from '../../access/list.ts';
import type { ListHash } from '../../access/types.ts';

interface Vertex {
  readonly signed: SignedList;
  readonly parents: readonly ListHash[];
}

const bySerial = (a: SignedList, b: SignedList): number => a.list.serial - b.list.serial;

export class ListGraph {
  readonly #vertices = new Map<ListHash, Vertex>();
  readonly #ancestors = new Map<ListHash, ReadonlySet<ListHash>>();

  /**
   * @param known lists whose signatures this client verified earlier.
   * @param reported lists from hosts. A hash does not cover the signatures, so a host can damage
   * them. The graph keeps the best copy of each list.
   */
  constructor(known: readonly SignedList[], reported: readonly SignedList[]) {
    const isKnown = new Set(known.map(({ hash }) => hash));
    for (const signed of [...known, ...reported].sort(bySerial)) {
      const best = this.#vertices.get(signed.hash)?.parents.length ?? -1;
      const { parents: named } = signed.list;
      if (best === named.length) continue;
      const parents = named.filter((hash) => {
        const parent = this.#vertices.get(hash)?.signed;
        if (parent === undefined) return false;
        const wasVerified = named.length === 1 && isKnown.has(signed.hash) && isKnown.has(hash);
        return wasVerified || whyNotSuccessor(parent, signed) === undefined;
      });
      if (parents.length > best) this.#vertices.set(signed.hash, { signed, parents });
    }
  }

  /** In the order of their serials. */
  get lists(): readonly SignedList[] {
    return [...this.#vertices.values()].map(({ signed }) => signed);
  }

  /** A list also descends from itself. */
  descends(list: SignedList, from: SignedList): boolean {
    return this.#ancestorsOf(list).has(from.hash);
  }

  /** Whether two lists have a common ancestor. */
  areRelated(a: SignedList, b: SignedList): boolean {
    return [...this.#ancestorsOf(a)].some((hash) => this.#ancestorsOf(b).has(hash));
  }

  /** Returns a list's ancestors, oldest first, and then the list. */
  lineage(list: SignedList): readonly SignedList[] {
    return this.lists.filter((one) => this.descends(list, one));
  }

  /** Returns those of the lists from which no other one descends. */
  tips(lists: readonly SignedList[]): readonly SignedList[] {
    const distinct = this.lists.filter(({ hash }) => lists.some((one) => one.hash === hash));
    return distinct.filter((a) => !distinct.some((b) => b !== a && this.descends(b, a)));
  }

  /** Returns the steps from one list to a descendant, or none if `to` is not a descendant. */
  path(from: SignedList, to: SignedList): readonly SignedList[] {
    const steps: SignedList[] = [];
    for (const next of this.lineage(to)) {
      const { hash } = steps.at(-1) ?? from;
      if (this.#vertices.get(next.hash)?.parents.includes(hash)) steps.push(next);
    }
    return steps;
  }

  #ancestorsOf({ hash }: SignedList): ReadonlySet<ListHash> {
    const cached = this.#ancestors.get(hash);
    if (cached !== undefined) return cached;
    const found = new Set([hash]);
    for (const one of found) {
      for (const parent of this.#vertices.get(one)?.parents ?? []) found.add(parent);
    }
    this.#ancestors.set(hash, found);
    return found;
  }
}
