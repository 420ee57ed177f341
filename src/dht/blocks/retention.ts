/**
 * The retention policy for large content. It decides what this node keeps and deletes, based on
 * *statements* in which members sign whether they want a content kept or *unpinned*, that is,
 * released for deletion (keep-statement.ts). Content that a member still wants must never be
 * deleted.
 *
 * A *pin* is this node's record that it holds a content. The pin's *owner* is the member that first
 * asked this node to hold that content. Content is *orphaned* if all members that stored it have
 * left the cluster. Orphaned content is kept and replicated until each host's operator unpins it
 * there:
 *
 * | orphaned content            | on this host | when another member offers it again   |
 * | --------------------------- | ------------ | ------------------------------------- |
 * | not unpinned on this host   | kept         | accepted                              |
 * | unpinned by the operator    | deleted      | refused, unless a member wants it now |
 * @module
 */
import type { PeerId } from '../../base/brands.ts';
import { BzzzError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import type { MemberStatus } from '../../roster/types.ts';
import type { BlockClient } from './client.ts';
import { heldFor, isUnpinned, type KeepStatement, openStatement } from './keep-statement.ts';
import type { LocalRemovals } from './local-removals.ts';
import type { StatementStore, StatementStoreDeps } from './statement-store.ts';
import type { BlockStore, Pin } from './store.ts';

export interface RetentionDeps extends Pick<StatementStoreDeps, 'clusterId'> {
  readonly self: PeerId;
  readonly statusOf: (peer: PeerId) => MemberStatus;
  readonly store: BlockStore;
  readonly statements: StatementStore;
  readonly localRemovals: LocalRemovals;
  readonly client: () => Pick<BlockClient, 'sendStatement'>;
  /** Deletes content from this node. */
  readonly drop: (root: string) => Promise<void>;
  /** The same, unless a statement that keeps it arrives first. */
  readonly dropUnwanted: (root: string) => Promise<void>;
}

export class Retention {
  readonly #deps: RetentionDeps;

  constructor(deps: RetentionDeps) {
    this.#deps = deps;
  }

  /** Returns the members for which this node holds the content. */
  heldFor({ root, owner }: Pick<Pin, 'root' | 'owner'>): readonly PeerId[] {
    return heldFor(this.#deps.statements.about(root), owner);
  }

  /**
   * Whether the owner only forwarded content that another member stored. A host signs a
   * statement for all content that it stores, so a missing statement implies forwarding.
   */
  isRelayed({ root, owner }: Pick<Pin, 'root' | 'owner'>): boolean {
    const { self, statements } = this.#deps;
    if (owner === self) return false;
    return !statements.about(root).some(({ by }) => by === owner);
  }

  /** Returns the members that want the content kept. */
  keepers(pin: Pick<Pin, 'root' | 'owner'>): readonly PeerId[] {
    const { self, statements } = this.#deps;
    const known = statements.about(pin.root);
    return this.heldFor(pin).filter((peer) => {
      if (peer === self) return true;
      return this.#isMember(peer) && known.some(({ by }) => by === peer);
    });
  }

  /**
   * Returns the former members that stored orphaned content, or undefined if it is not orphaned.
   */
  orphanedBy(pin: Pick<Pin, 'root' | 'owner'>): readonly PeerId[] | undefined {
    const all = this.heldFor(pin);
    if (all.length === 0 || this.keepers(pin).length > 0) return undefined;
    return all.filter((peer) => !this.#isMember(peer));
  }

  /** Returns the signed statements about the content, newest first. */
  signedStatements(root: string): readonly Uint8Array[] {
    const known = [...this.#deps.statements.about(root)].sort((a, b) => b.at - a.at);
    return known.slice(0, LIMITS.statementsPerContent).map(({ bytes }) => bytes);
  }

  /**
   * Verifies and stores the statements from a request or response. They take effect before this
   * returns, so the caller's own writes can join their commit.
   * @param size the content's size in bytes, if this node has it or is being offered it.
   * @throws BAD_MESSAGE, synchronously, if a statement is invalid or about other content;
   * DISK_FAILED.
   */
  addStatements(
    root: string,
    signed: readonly Uint8Array[],
    size = this.#deps.store.pinned(root)?.size ?? 0,
  ): Promise<unknown> {
    const { self, clusterId, statements } = this.#deps;
    const opened = signed.map((bytes) => openStatement(clusterId, bytes));
    if (opened.some((statement) => statement.root !== root)) {
      throw new BzzzError(
        'BAD_MESSAGE',
        `received a retention statement for content other than ${root}`,
      );
    }
    const writes: Promise<unknown>[] = [];
    for (const statement of opened) {
      if (!statements.isNew(statement)) continue;
      const isWanted =
        !statements.isRestored(root) &&
        statements.about(root).some(({ by, keep }) => keep && by === self);
      // If a peer has a newer statement by this node than this node does, this node must have lost
      // its disk. If this node still wants the content, it signs a new statement to supersede that
      // one. Restored content does not count, because it may have been deleted after the snapshot.
      if (statement.by === self && isWanted)
        writes.push(statements.add(root, true, { above: statement.at }));
      else if (this.#accepts(statement, size)) writes.push(statements.addForeign(statement));
    }
    return Promise.all(writes);
  }

  /**
   * Handles a statement that arrived as a request of its own.
   * @returns whether this node still has the content.
   */
  async onStatement(from: PeerId, bytes: Uint8Array, signal: AbortSignal): Promise<boolean> {
    const { root } = openStatement(this.#deps.clusterId, bytes);
    await this.addStatements(root, [bytes]);
    const isHere = await this.dropIfUnwanted(root, signal, from);
    // Discard statements that ask to keep content that this node does not have. Otherwise any
    // member could fill the disk with statements about invented content.
    if (!isHere) await this.#deps.statements.dropKeepStatements(root);
    return isHere;
  }

  /** Whether every member that stored the content has unpinned it. */
  isGone(root: string): boolean {
    return (
      this.#deps.store.pinned(root) === undefined && isUnpinned(this.#deps.statements.about(root))
    );
  }

  /** Whether this node must refuse the content when another member offers it. */
  refuses(root: string): boolean {
    const { store, statements, localRemovals } = this.#deps;
    if (this.isGone(root)) return true;
    if (store.pinned(root) !== undefined || !localRemovals.has(root)) return false;
    return !statements.about(root).some(({ by, keep }) => keep && this.#isMember(by));
  }

  /**
   * Deletes orphaned content from this node.
   * @returns whether this node still has the content.
   */
  async dropOrphaned(root: string): Promise<boolean> {
    const { store, localRemovals, drop } = this.#deps;
    const pin = store.pinned(root);
    if (pin === undefined) return false;
    if (this.orphanedBy(pin) === undefined) return true;
    await localRemovals.add(root);
    await drop(root);
    return false;
  }

  /**
   * Deletes the content if no member wants it any more.
   * @param without a member that is known not to want it, even if it has signed no statement.
   * @returns whether this node still has the content.
   */
  async dropIfUnwanted(root: string, signal: AbortSignal, without?: PeerId): Promise<boolean> {
    const { store, statements, dropUnwanted } = this.#deps;
    const pin = store.pinned(root);
    if (pin === undefined) return false;
    const known = statements.about(root);
    if (!isUnpinned(known)) return true;
    const [owner] = heldFor(known, pin.owner);
    if (
      owner !== undefined &&
      owner !== without &&
      (await this.#ownerWants(owner, known, signal))
    ) {
      return true;
    }
    await dropUnwanted(root);
    return store.pinned(root) !== undefined;
  }

  /**
   * Asks the owner whether it still wants the content. An owner without a statement may only have
   * forwarded the content for a member that has since unpinned it.
   */
  async #ownerWants(
    owner: PeerId,
    [statement]: readonly KeepStatement[],
    signal: AbortSignal,
  ): Promise<boolean> {
    const { self, client } = this.#deps;
    if (owner === self || statement === undefined) return true;
    // If the owner does not respond, keep the content and ask again at the next periodic check.
    return client()
      .sendStatement(owner, statement.bytes, signal)
      .catch(() => true);
  }

  /**
   * Whether to accept a statement. Each member has a quota of bytes and of statements. All former
   * members share one quota, so that nobody can fill the disks by admitting and removing many
   * hosts. If a statement is refused, its content counts as forwarded, with an unknown author.
   */
  #accepts({ root, by, keep }: KeepStatement, size: number): boolean {
    const { statusOf, store, statements } = this.#deps;
    const pin = store.pinned(root);
    if (!this.#isMember(by)) {
      const isNonMember = (peer: PeerId): boolean => !this.#isMember(peer);
      if (keep) return statusOf(by) === 'removed' && store.hasShareForAll(isNonMember, size);
      return pin !== undefined && statements.countRemovals(isNonMember) < LIMITS.removalStatements;
    }
    // Content that several members store counts against each of their quotas.
    return !keep || pin === undefined || store.hasShareFor(by, size);
  }

  #isMember(peer: PeerId): boolean {
    return this.#deps.statusOf(peer) === 'member';
  }
}
