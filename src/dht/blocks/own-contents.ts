/**
 * The large content that `bzzz rm` can list and *unpin* (release for deletion) on this node. That
 * is content that was stored through this node, and *orphaned* content, whose authors have all left
 * the cluster. Only the host that stored content may unpin it across the cluster.
 *
 * A host records that it stored or unpinned content by signing a *keep statement*. The members that
 * have a replica are the content's *holders*.
 * @module
 */
import type { PeerId } from '../../base/brands.ts';
import { BzzzError } from '../../base/errors.ts';
import type { Clock } from '../../base/ports.ts';
import type { BlockClient } from './client.ts';
import { holderOrder } from './holder-order.ts';
import type { ReplicaLedger } from './replica-ledger.ts';
import type { Retention } from './retention.ts';
import type { StatementStore } from './statement-store.ts';
import type { BlockStore, Pin } from './store.ts';
import { notifyMembers, type UnpinResult } from './unpin.ts';

/** Content that this node may unpin. */
export interface OwnContent {
  /** The CID of the block list. */
  readonly root: string;
  readonly size: number;
  /** When the content was stored, as wall clock in ms, or undefined if unknown. */
  readonly at: number | undefined;
  /** The members that had it at the last check, including this node. */
  readonly holders: readonly PeerId[];
  /** The members that are known to have stored it. */
  readonly storedBy: readonly PeerId[];
}

export interface OwnContentsDeps {
  readonly self: PeerId;
  readonly members: () => readonly PeerId[];
  readonly store: BlockStore;
  readonly statements: StatementStore;
  readonly retention: Retention;
  readonly ledger: Pick<ReplicaLedger, 'get'>;
  readonly client: BlockClient;
  readonly clock: Clock;
}

/** Call `signMissingStatements` first. */
export class OwnContents {
  readonly #replication: number;
  readonly #deps: OwnContentsDeps;

  /** @param replication number of members that should hold a content. */
  constructor(replication: number, deps: OwnContentsDeps) {
    this.#replication = replication;
    this.#deps = deps;
  }

  /**
   * Signs a keep statement for each own pin that lacks one, such as restored content of which the
   * saving host had no replica.
   * @throws DISK_FAILED.
   */
  async signMissingStatements(): Promise<void> {
    const { self, store, statements } = this.#deps;
    for (const { root, owner } of store.pins()) {
      if (owner === self && !statements.about(root).some(({ by }) => by === self))
        await statements.addMissing(root);
    }
  }

  /** Whether this node has stored the content, and has not unpinned it since. */
  isWanted(root: string): boolean {
    const { self, statements } = this.#deps;
    return statements.about(root).some(({ by, keep }) => keep && by === self);
  }

  /** Lists the content that this node stored, largest first. */
  list(): readonly OwnContent[] {
    const { self, retention } = this.#deps;
    return this.#listed((pin) => {
      const all = retention.heldFor(pin);
      return all.includes(self) ? all : undefined;
    });
  }

  /** Lists the orphaned content on this node, largest first. */
  listOrphaned(): readonly OwnContent[] {
    return this.#listed((pin) => this.#deps.retention.orphanedBy(pin));
  }

  /** Returns how many bytes of this node's content each other member holds. */
  bytesByHolder(): ReadonlyMap<PeerId, number> {
    const bytes = new Map<PeerId, number>();
    for (const { size, holders } of this.list()) {
      for (const peer of holders) bytes.set(peer, (bytes.get(peer) ?? 0) + size);
    }
    bytes.delete(this.#deps.self);
    return bytes;
  }

  /**
   * Unpins content on all members. Unreachable members learn of this during their next periodic
   * check of the content. Orphaned content is deleted only from this node. Idempotent.
   * @throws REFUSED_BY_POLICY if other members stored the content; NOT_FOUND if this node neither
   * stored it nor has it; DISK_FAILED.
   */
  async unpin(root: string, signal: AbortSignal): Promise<UnpinResult> {
    const { self, members, store, statements, retention } = this.#deps;
    const statement = this.#isOwn(root) ? (await statements.add(root, false)).bytes : undefined;
    const pin = store.pinned(root);
    const isOrphaned = pin !== undefined && retention.orphanedBy(pin) !== undefined;
    const others = members().filter((peer) => peer !== self);
    const expected = holderOrder(root, others).slice(0, this.#replication);
    const holders = new Set([...expected, ...(this.#deps.ledger.get(root)?.holders ?? [])]);
    const request = { statement, list: pin?.list };
    const own = (cid: string): Promise<Uint8Array | undefined> => store.get(cid);
    const responses = await notifyMembers(
      request,
      { members: others, holders },
      { ...this.#deps, own },
      signal,
    );
    const isHere = await (isOrphaned
      ? retention.dropOrphaned(root)
      : retention.dropIfUnwanted(root, signal, self));
    const mine = isHere ? 'kept' : 'gone';
    const all = { ...responses, [mine]: [self, ...responses[mine]] };
    if (!isOrphaned || isHere) return all;
    return { ...all, kept: [], away: [], held: [...all.kept, ...all.away] };
  }

  /**
   * @param by returns the members that stored the content, or undefined to omit it from the list.
   */
  #listed(by: (pin: Pin) => readonly PeerId[] | undefined): readonly OwnContent[] {
    const { self, store, statements } = this.#deps;
    const out: OwnContent[] = [];
    for (const pin of store.pins()) {
      const { root, size } = pin;
      const storedBy = by(pin);
      if (storedBy === undefined) continue;
      const known = statements.about(root).filter(({ keep }) => keep);
      const at = (known.find((statement) => statement.by === self) ?? known[0])?.at || undefined;
      out.push({
        root,
        size,
        at,
        holders: this.#deps.ledger.get(root)?.holders ?? [self],
        storedBy,
      });
    }
    return out.sort((a, b) => b.size - a.size);
  }

  /**
   * Returns true if this node stored the content and false if it is orphaned.
   * @throws the same errors as `unpin`.
   */
  #isOwn(root: string): boolean {
    const { self, store, statements, retention } = this.#deps;
    if (statements.about(root).some(({ by }) => by === self)) return true;
    const pin = store.pinned(root);
    if (pin !== undefined && retention.orphanedBy(pin) !== undefined) return false;
    if (pin === undefined) {
      throw new BzzzError('NOT_FOUND', `large content ${root} was not stored through this host`, {
        hint: 'run `bzzz rm --list` to list the content that this host can delete',
      });
    }
    throw new BzzzError(
      'REFUSED_BY_POLICY',
      'content can only be deleted from the host that stored it',
      {
        why: `${root} was stored by ${retention.keepers(pin).join(', ')}`,
        hint: 'run `bzzz rm` on the host that stored the content',
      },
    );
  }
}
