/**
 * The names that the access list gives to keys. Any two members can create a key under any name, so
 * a name that the administrators have signed takes precedence over the order in which keys arrived.
 *
 * The list also names keys that were retired and forgotten, until their permissions are removed.
 * Such a name is free again. A host that never had the key cannot tell this from a key that is being
 * withheld from it, so it reserves the name until most other hosts have failed to supply the key.
 * That result is stored, because those hosts may be offline after a restart.
 * @module
 */
import { keyIdIn } from '../../access/permissions.ts';
import type { AccessList } from '../../access/types.ts';
import type { KeyId, PeerId } from '../../base/brands.ts';
import type { Membership } from './key-admission.ts';
import type { KeyEntry } from './key-entry.ts';
import type { KeyTable } from './key-table.ts';

interface Deps {
  readonly self: PeerId;
  readonly roster: () => Membership;
  readonly entries: ReadonlyMap<KeyId, KeyEntry>;
  readonly forgotten: ReadonlySet<string>;
  /** The listed keys that most other hosts did not supply. A row is ignored once its key arrives. */
  readonly unavailable: KeyTable<true>;
}

export class ListedNames {
  readonly #deps: Deps;
  /** For each listed key that this host lacks, the peers that did not supply it. */
  readonly #lacking = new Map<KeyId, Set<PeerId>>();
  #list: () => AccessList | undefined = () => undefined;

  constructor(deps: Deps) {
    this.#deps = deps;
  }

  /** Must be called before a client's request is served. */
  follow(list: () => AccessList | undefined): void {
    this.#list = list;
  }

  /**
   * Returns the only key that a name may refer to. This host may not have received it yet.
   * A listed key with a different name does not count, or `key retire OLD` would retire its successor.
   */
  ownerOf(name: string): KeyId | undefined {
    const keyId = this.#listed(name);
    const known = keyId && this.#deps.entries.get(keyId);
    return known && known.key.name !== name ? undefined : keyId;
  }

  /** Whether the list gives the name to a key that may be in use. */
  isReserved(name: string): boolean {
    const keyId = this.#listed(name);
    return keyId !== undefined && this.#deps.entries.get(keyId)?.retirement === undefined;
  }

  /** The listed keys that this host is waiting for. */
  missing(): readonly KeyId[] {
    const keyIds = this.#list()?.keys.map(([, keyId]) => keyId) ?? [];
    return keyIds.filter((keyId) => !this.#deps.entries.has(keyId) && !this.#isGone(keyId));
  }

  /**
   * Records that a peer has sent all its keys.
   * @param deferred the keys that this host has rejected, but may accept later.
   * @throws DISK_FAILED.
   */
  async recordPull(peer: PeerId, deferred: ReadonlySet<unknown>): Promise<void> {
    const { entries, unavailable } = this.#deps;
    for (const keyId of this.missing()) {
      if (deferred.has(keyId)) continue;
      this.#lacking.set(keyId, (this.#lacking.get(keyId) ?? new Set<PeerId>()).add(peer));
    }
    for (const keyId of this.#lacking.keys()) {
      if (!entries.has(keyId) && !unavailable.get(keyId) && this.#isUnknownToMost(keyId))
        await unavailable.put(keyId, true);
    }
  }

  #listed(name: string): KeyId | undefined {
    const list = this.#list();
    const keyId = list && keyIdIn(list, name);
    return keyId === undefined || this.#isGone(keyId) ? undefined : keyId;
  }

  #isGone(keyId: KeyId): boolean {
    const { entries, forgotten, unavailable } = this.#deps;
    if (entries.has(keyId)) return false;
    if (forgotten.has(keyId) || unavailable.get(keyId)) return true;
    return this.#otherHosts().length === 0 || this.#isUnknownToMost(keyId);
  }

  #isUnknownToMost(keyId: KeyId): boolean {
    const others = this.#otherHosts();
    return 2 * others.filter((peer) => this.#lacking.get(keyId)?.has(peer)).length > others.length;
  }

  #otherHosts(): readonly PeerId[] {
    const { self, roster } = this.#deps;
    return [...roster().members.values()]
      .filter(({ peerId, role }) => peerId !== self && role === 'persistent')
      .map(({ peerId }) => peerId);
  }
}
