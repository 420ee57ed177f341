/**
 * Decides which contents this node keeps and which it deletes, from the statements of members
 * (keep-statement.ts). A content that a member still wants must never be deleted.
 *
 * A content is *orphaned* if all members that stored it have left the cluster. It is kept, and
 * copied to new holders, until the operator of each host gives it up there:
 *
 * | an orphaned content            | on this host | when another member offers it again   |
 * | ------------------------------ | ------------ | ------------------------------------- |
 * | not given up on this host      | kept         | accepted                              |
 * | given up by the operator here  | deleted      | refused, unless a member wants it now |
 *
 * @module
 */
import type { PeerId } from '../../base/brands.ts';
import { BzzzError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import type { MemberStatus } from '../../roster/types.ts';
import type { BlockClient } from './client.ts';
import { heldFor, isGivenUp, type KeepStatement, openStatement } from './keep-statement.ts';
import type { LocalRemovals } from './local-removals.ts';
import type { StatementStore, StatementStoreDeps } from './statement-store.ts';
import type { BlockStore, Pin } from './store.ts';

export interface RetentionDeps extends Pick<StatementStoreDeps, 'clusterId'> {
  readonly self: PeerId;
  readonly standing: (peer: PeerId) => MemberStatus;
  /** Whether a member has the tag `rm/1`, and so sends and accepts statements. */
  readonly supportsRemoval: (peer: PeerId) => boolean;
  readonly store: BlockStore;
  readonly statements: StatementStore;
  readonly localRemovals: LocalRemovals;
  readonly client: () => Pick<BlockClient, 'sendStatement'>;
  /** Deletes a content from this node. */
  readonly drop: (root: string) => Promise<void>;
}

/** See the head of this file. */
export class Retention {
  readonly #deps: RetentionDeps;

  constructor(deps: RetentionDeps) {
    this.#deps = deps;
  }

  /** The members for which this node holds a content. */
  heldFor({ root, owner }: Pick<Pin, 'root' | 'owner'>): readonly PeerId[] {
    return heldFor(this.#deps.statements.about(root), owner);
  }

  /**
   * Whether the owner of a content only passed it on: its release signs a statement for everything
   * that it stores itself, and there is none.
   */
  isRelayed({ root, owner }: Pick<Pin, 'root' | 'owner'>): boolean {
    const { self, supportsRemoval, statements } = this.#deps;
    if (owner === self || !supportsRemoval(owner)) return false;
    return !statements.about(root).some(({ by }) => by === owner);
  }

  /**
   * The members that want a content kept. A member without a statement counts only if its version
   * cannot send any: all others make a statement when they store a content.
   */
  keepers(pin: Pick<Pin, 'root' | 'owner'>): readonly PeerId[] {
    const { self, supportsRemoval, statements } = this.#deps;
    const known = statements.about(pin.root);
    return this.heldFor(pin).filter((peer) => {
      if (peer === self) return true;
      return (
        this.#isMember(peer) && (!supportsRemoval(peer) || known.some(({ by }) => by === peer))
      );
    });
  }

  /** The former members that stored an orphaned content; undefined if it is not orphaned. */
  orphanedBy(pin: Pick<Pin, 'root' | 'owner'>): readonly PeerId[] | undefined {
    const all = this.heldFor(pin);
    if (all.length === 0 || this.keepers(pin).length > 0) return undefined;
    return all.filter((peer) => !this.#isMember(peer));
  }

  /** The statements about a content to send to a member; undefined if it does not support them. */
  statementsFor(peer: PeerId, root: string): readonly Uint8Array[] | undefined {
    return this.#deps.supportsRemoval(peer) ? this.signedStatements(root) : undefined;
  }

  /** The signed statements about a content, newest first. */
  signedStatements(root: string): readonly Uint8Array[] {
    const known = [...this.#deps.statements.about(root)].sort((a, b) => b.at - a.at);
    return known.slice(0, LIMITS.statementsPerContent).map(({ bytes }) => bytes);
  }

  /**
   * Verifies and stores statements that came with a request or an answer.
   * @param size size of the content in bytes, if this node has it or is offered it.
   * @throws BAD_MESSAGE: not a valid statement about this content; DISK_FAILED.
   */
  async addStatements(
    root: string,
    signed: readonly Uint8Array[],
    size = this.#deps.store.pinned(root)?.size ?? 0,
  ): Promise<void> {
    const { self, clusterId, statements } = this.#deps;
    for (const bytes of signed) {
      const statement = openStatement(clusterId, bytes);
      if (statement.root !== root)
        throw new BzzzError('BAD_MESSAGE', `a statement on ${root} is about another content`);
      if (!statements.isNew(statement)) continue;
      const isWanted = statements.about(root).some(({ by, keep }) => keep && by === self);
      // An old statement of this node, made before it lost its disk: its current one counts.
      if (statement.by === self && isWanted) await statements.add(root, true, statement.at);
      else if (this.#counts(statement, size)) await statements.addForeign(statement);
    }
  }

  /** Handles a statement that a member sent on its own. @returns as {@link dropIfUnwanted}. */
  async onStatement(from: PeerId, bytes: Uint8Array, signal: AbortSignal): Promise<boolean> {
    const { root } = openStatement(this.#deps.clusterId, bytes);
    await this.addStatements(root, [bytes]);
    const isHere = await this.dropIfUnwanted(root, signal, from);
    // Do not keep statements about contents that this node never had: anybody could invent them.
    if (!isHere) await this.#deps.statements.dropKeeping(root);
    return isHere;
  }

  /** Whether every member that stored a content has given it up. */
  isGone(root: string): boolean {
    return (
      this.#deps.store.pinned(root) === undefined && isGivenUp(this.#deps.statements.about(root))
    );
  }

  /** Whether this node must not accept a content that another member offers. */
  refuses(root: string): boolean {
    const { store, statements, localRemovals } = this.#deps;
    if (this.isGone(root)) return true;
    if (store.pinned(root) !== undefined || !localRemovals.has(root)) return false;
    return !statements.about(root).some(({ by, keep }) => keep && this.#isMember(by));
  }

  /**
   * Deletes an orphaned content from this node.
   * @returns whether the node still has the content.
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
   * Deletes a content that no member wants any more.
   * @param without a member that does not want it, even if it made no statement.
   * @returns whether this node still has the content.
   */
  async dropIfUnwanted(root: string, signal: AbortSignal, without?: PeerId): Promise<boolean> {
    const { store, statements, drop } = this.#deps;
    const pin = store.pinned(root);
    if (pin === undefined) return false;
    const known = statements.about(root);
    if (!isGivenUp(known)) return true;
    const [owner] = heldFor(known, pin.owner);
    if (owner !== undefined && owner !== without && (await this.#wants(owner, known, signal))) {
      return true;
    }
    await drop(root);
    return false;
  }

  /**
   * Whether the member that first asked this node to hold a content still wants it. If it never
   * made a statement, it may have asked on behalf of a member that has given the content up since.
   */
  async #wants(
    owner: PeerId,
    [statement]: readonly KeepStatement[],
    signal: AbortSignal,
  ): Promise<boolean> {
    const { self, supportsRemoval, client } = this.#deps;
    if (owner === self || statement === undefined || !supportsRemoval(owner)) return true;
    // If it does not answer, the next check asks it again.
    return client()
      .sendStatement(owner, statement.bytes, signal)
      .catch(() => true);
  }

  /**
   * Whether a statement is accepted. Statements of former members are limited, or somebody could
   * admit and remove any number of hosts to fill the disks: all former members together get the
   * room and the number of statements of one member. Content beyond that counts as relayed for an
   * unknown author.
   */
  #counts({ root, by, keep }: KeepStatement, size: number): boolean {
    const { standing, store, statements } = this.#deps;
    const pin = store.pinned(root);
    if (!this.#isMember(by)) {
      const isOther = (peer: PeerId): boolean => !this.#isMember(peer);
      if (keep) return standing(by) === 'removed' && store.hasShareForAll(isOther, size);
      return pin !== undefined && statements.countRemovals(isOther) < LIMITS.removalStatements;
    }
    // A content that several members store counts towards the share of each of them.
    return !keep || pin === undefined || store.hasShareFor(by, size);
  }

  #isMember(peer: PeerId): boolean {
    return this.#deps.standing(peer) === 'member';
  }
}
