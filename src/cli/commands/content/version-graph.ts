/**
 * The ancestry graph of the versions at one address. `edit` uses it to find the base of a three-way
 * merge. Versions are numbered, and concurrent versions with the same number are siblings.
 * @module
 */
import type { HistoryEntryView } from '../../../schemas/schemas.ts';

/** The fields of a version that a merge needs. */
export interface VersionRef {
  readonly version: number;
  /** The content hash, or null if this version is a deletion. */
  readonly pin: string | null;
  readonly author: string | null;
  readonly by?: string | undefined;
  readonly type: string;
  readonly ttlMs?: number | undefined;
}

interface Node extends VersionRef {
  readonly id?: string | undefined;
  readonly parents?: readonly string[] | undefined;
}

/** Built from a contiguous part of the history, oldest first. */
export class VersionGraph {
  readonly #history: readonly HistoryEntryView[];
  readonly #nodes: readonly Node[];
  readonly #byId: ReadonlyMap<string | undefined, Node>;

  constructor(history: readonly HistoryEntryView[]) {
    this.#history = history;
    this.#nodes = history.flatMap((entry) => [entry, ...entry.siblings]);
    this.#byId = new Map(this.#nodes.map((node) => [node.id, node]));
  }

  /** Whether the graph lacks the first versions. */
  get isTruncated(): boolean {
    return (this.#history[0]?.version ?? 1) > 1;
  }

  /**
   * The best common ancestors of two sides, as in `git merge-base --all`. There are several if both
   * sides resolved the same earlier conflict.
   */
  mergeBases(ours: readonly VersionRef[], theirs: VersionRef): readonly VersionRef[] {
    const ourAncestors = this.#ancestors(ours);
    const common = [...this.#ancestors([theirs])].filter((node) => ourAncestors.has(node));
    const older = this.#ancestors(common);
    return common.filter((node) => !older.has(node));
  }

  #ancestors(versions: readonly VersionRef[]): ReadonlySet<Node> {
    const found = new Set(versions.flatMap((one) => this.#parents(this.#nodeOf(one))));
    // The iteration also visits the nodes that it adds.
    for (const node of found) for (const parent of this.#parents(node)) found.add(parent);
    return found;
  }

  #nodeOf(ref: Node): Node {
    if (ref.id !== undefined) return ref;
    const isSame = ({ version, pin, author }: Node): boolean =>
      version === ref.version && pin === ref.pin && author === ref.author;
    return this.#nodes.find(isSame) ?? ref;
  }

  #parents({ version, parents }: Node): readonly Node[] {
    if (parents !== undefined) return parents.flatMap((id) => this.#byId.get(id) ?? []);
    // The history lacks this head. A version without siblings is an ancestor of all versions with
    // higher numbers.
    const ancestor = this.#history.findLast((entry) => isForkPoint(entry, version));
    return ancestor === undefined ? [] : [ancestor];
  }
}

/** Whether an entry is an ancestor of every version whose number is at least `lowest`. */
export const isForkPoint = ({ version, siblings }: HistoryEntryView, lowest: number): boolean =>
  version < lowest && siblings.length === 0;
