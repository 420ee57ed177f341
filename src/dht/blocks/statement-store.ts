/**
 * Stores keep statements, in which members sign whether they want large content kept or *unpinned*,
 * that is, released for deletion (keep-statement.ts). The statements are held in memory and on
 * disk, by the content's root CID.
 *
 * ```
 * w/<root>/<peer>   the member's newest signed statement about the content
 * r/<root>          empty; this node's own statement comes from a snapshot, and may be outdated
 * ```
 *
 * When content is deleted, so are the statements that asked to keep it. Statements that unpin the
 * content remain as tombstones. Without them, a host that was offline and still has the content
 * would spread it again.
 * @module
 */

import type { ClusterId, PeerId } from '../../base/brands.ts';
import { BzzzError } from '../../base/errors.ts';
import { CHECK_DISK } from '../../base/hints.ts';
import { LIMITS } from '../../base/limits.ts';
import type { Clock, KeyValue, KeyValueOp, Logger, Signer } from '../../base/ports.ts';
import { type KeepStatement, readStoredStatement, signStatement } from './keep-statement.ts';

export interface StatementStoreDeps {
  /** Shared with the block store, which uses other keys. */
  readonly disk: KeyValue;
  readonly clusterId: ClusterId;
  readonly signer: Signer;
  readonly clock: Clock;
  readonly log: Logger;
  /** Called whenever the statements about a content have changed. */
  readonly onChange?: (root: string) => void;
}

/** Queues one commit of the rows before it returns, so that rows reach the disk in call order. */
type Commit = (rows: readonly KeyValueOp[]) => Promise<unknown>;

const keyOf = ({ root, by }: Pick<KeepStatement, 'root' | 'by'>): string => `w/${root}/${by}`;

export const statementRow = (statement: KeepStatement): KeyValueOp => ({
  type: 'put',
  key: keyOf(statement),
  value: statement.bytes,
});

export const restoredRow = (root: string): KeyValueOp => ({
  type: 'put',
  key: `r/${root}`,
  value: new Uint8Array(),
});

/** Call `open` first. */
export class StatementStore {
  readonly #deps: StatementStoreDeps;
  readonly #about = new Map<string, Map<PeerId, KeepStatement>>();
  /**
   * The root CIDs that each member has unpinned, in the order in which this node learned of them.
   */
  readonly #removals = new Map<PeerId, Set<string>>();
  readonly #restored = new Set<string>();

  constructor(deps: StatementStoreDeps) {
    this.#deps = deps;
  }

  /** Reads the stored statements, without verifying their signatures again. @throws DISK_FAILED. */
  async open(): Promise<void> {
    const { disk, clusterId, log } = this.#deps;
    const found: KeepStatement[] = [];
    for await (const [key, bytes] of disk.entries('w/')) {
      try {
        const statement = readStoredStatement(clusterId, new Uint8Array(bytes));
        if (keyOf(statement) !== key)
          throw new BzzzError('BAD_MESSAGE', 'the statement is stored under the wrong key');
        found.push(statement);
      } catch (err) {
        // The statement will arrive again with the next request about the content.
        log.warn(
          { err, key, hint: CHECK_DISK },
          'dropped a corrupt retention statement for large content',
        );
        await disk.del(key);
      }
    }
    for (const statement of found.sort((a, b) => a.at - b.at)) this.#adopt(statement);
    for await (const [key] of disk.entries('r/')) this.#restored.add(key.slice(2));
  }

  /** Whether this node wants the content only according to the snapshot that it was restored from. */
  isRestored(root: string): boolean {
    return this.#restored.has(root);
  }

  /**
   * Signs the missing statement for content that this node stored earlier. For restored content it
   * gets the lowest timestamp, so that it cannot supersede a later deletion.
   * @throws DISK_FAILED.
   */
  async addMissing(root: string): Promise<void> {
    const { clusterId, signer } = this.#deps;
    if (!this.isRestored(root)) await this.add(root, true);
    else await this.#write(signStatement(clusterId, signer, { root, keep: true, at: 0 }));
  }

  /** Returns each member's newest statement about the content. */
  about(root: string): readonly KeepStatement[] {
    return [...(this.#about.get(root)?.values() ?? [])];
  }

  /** Counts the stored unpin statements of the peers that match. */
  countRemovals(matches: (peer: PeerId) => boolean): number {
    let count = 0;
    for (const [by, roots] of this.#removals) if (matches(by)) count += roots.size;
    return count;
  }

  /**
   * Signs and stores a statement of this node.
   * @param above a timestamp that the new statement must exceed. It is used to supersede an earlier
   * statement that this node has lost but other members still have.
   * @param commit syncs the rows together with the caller's own. It is called exactly once.
   * @throws DISK_FAILED; any error of `commit`.
   */
  async add(
    root: string,
    keep: boolean,
    { above = 0, commit }: { readonly above?: number; readonly commit?: Commit } = {},
  ): Promise<KeepStatement> {
    const { clusterId, signer, clock, disk } = this.#deps;
    const last = this.#about.get(root)?.get(signer.peerId);
    if (last?.keep === keep && last.at > above && !this.isRestored(root)) {
      await commit?.([]);
      return last;
    }
    const at = Math.max(clock.wallMs(), (last?.at ?? 0) + 1, above + 1);
    const statement = signStatement(clusterId, signer, { root, keep, at });
    const sync: Commit = commit ?? ((rows) => disk.batch(rows, { sync: true }));
    const wasRestored = this.#restored.delete(root);
    const more: KeyValueOp[] = wasRestored ? [{ type: 'del', key: restoredRow(root).key }] : [];
    await this.#write(statement, (rows) => sync([...rows, ...more])).catch((thrown: unknown) => {
      if (wasRestored) this.#restored.add(root);
      throw thrown;
    });
    return statement;
  }

  /** Whether a statement is newer than the stored one of the same member. */
  isNew({ root, by, at }: KeepStatement): boolean {
    return at > (this.#about.get(root)?.get(by)?.at ?? -1);
  }

  /**
   * Stores another member's statement if it is newer than the stored one.
   * @throws DISK_FAILED.
   */
  async addForeign(statement: KeepStatement): Promise<void> {
    if (this.isNew(statement)) await this.#write(statement);
  }

  /**
   * Deletes the statements that keep the content. Call after deleting the content.
   * @throws DISK_FAILED.
   */
  async dropKeepStatements(root: string): Promise<void> {
    for (const statement of this.about(root)) {
      if (!statement.keep) continue;
      await this.#forget(statement).catch((thrown: unknown) => {
        // Its row may remain, so a retry must find it.
        if (this.isNew(statement)) this.#adopt(statement);
        throw thrown;
      });
    }
  }

  async #write(
    statement: KeepStatement,
    commit: Commit = (rows) => this.#deps.disk.batch(rows),
  ): Promise<void> {
    const { root, by } = statement;
    const last = this.#about.get(root)?.get(by);
    // Update memory first, so that a concurrent call cannot overwrite this statement with an older
    // one.
    this.#adopt(statement);
    try {
      await commit([statementRow(statement)]);
    } catch (thrown) {
      // A newer statement has replaced this one during the write.
      if (this.#about.get(root)?.get(by) !== statement) throw thrown;
      if (last === undefined) this.#erase(statement);
      else this.#adopt(last);
      throw thrown;
    }
    const [oldest] = this.#removals.get(by) ?? [];
    const tooMany = (this.#removals.get(by)?.size ?? 0) > LIMITS.removalStatements;
    if (oldest !== undefined && tooMany) await this.#forget({ root: oldest, by });
  }

  #adopt(statement: KeepStatement): void {
    const { root, by, keep } = statement;
    const statements = this.#about.get(root) ?? new Map<PeerId, KeepStatement>();
    this.#about.set(root, statements.set(by, statement));
    const removed = this.#removals.get(by) ?? new Set<string>();
    removed.delete(root);
    if (!keep) removed.add(root);
    this.#removals.set(by, removed);
    this.#deps.onChange?.(root);
  }

  #erase({ root, by }: Pick<KeepStatement, 'root' | 'by'>): void {
    const statements = this.#about.get(root);
    statements?.delete(by);
    if (statements?.size === 0) this.#about.delete(root);
    this.#removals.get(by)?.delete(root);
    this.#deps.onChange?.(root);
  }

  async #forget(statement: Pick<KeepStatement, 'root' | 'by'>): Promise<void> {
    this.#erase(statement);
    await this.#deps.disk.del(keyOf(statement));
  }
}
