/**
 * Collects the seals for a snapshot or for `recovery unlock`. Online holders send fresh receipts. For
 * the others, it falls back to this host's stored seals, and then to those of its peers.
 * @module
 */

import type { KeyId, PeerId, SessionId } from '../../base/brands.ts';
import { equalBytes } from '../../base/bytes.ts';
import { errorText } from '../../base/errors.ts';
import { Listeners } from '../../base/listeners.ts';
import type { Cancel } from '../../base/ports.ts';
import type { KeyEntry } from '../keys/key-entry.ts';
import { HostSeals } from './host-seals.ts';
import {
  type HostSeal,
  type SealSet,
  sealIn,
  type VerifiedSet,
  verifySealSet,
} from './seal-set.ts';
import { SealStore } from './seal-store.ts';
import { SEAL_REQUEST_MS, sealSetsRpc } from './seal-wire.ts';
import type { SealDeps } from './types.ts';

/** The most sets of other links that are taken from peers for one key. */
const FETCHED_SETS = 2;
/** The total time for which one collection waits for each peer's stored seals. */
const PEER_TIME_LIMIT_MS = 60_000;

export interface CollectedKey {
  readonly entry: KeyEntry;
  /** The seals of the current link, if there are any, followed by whole sets of other links. */
  readonly sets: readonly SealSet[];
  /** Whether one of the sets has a threshold of seals. */
  readonly isRestorable: boolean;
  /** The holders without a seal for their listed recipient. */
  readonly missing: readonly PeerId[];
  /** The value for `Redundancy.snapshotSaved`. Undefined if a seal is missing. */
  readonly coverage: string | undefined;
}

export interface Collection {
  /** Every key, including the retired ones. Each is read from disk when it is needed. */
  readonly keys: AsyncIterable<CollectedKey>;
  /** The host seals that the keys' receipts authenticate. */
  readonly hostSeals: readonly HostSeal[];
}

/** The peers that have not failed, each with its remaining time. */
type Sources = Map<PeerId, number>;

/** Fetches fresh receipts, by default for all keys. */
type Challenger = (signal?: AbortSignal, keyIds?: readonly KeyId[]) => Promise<void>;

export class SealSets {
  readonly store: SealStore;
  readonly hosts: HostSeals;
  readonly #deps: SealDeps;
  readonly #challenge: Challenger;
  readonly #listeners = new Listeners<KeyId | null>();
  #snapshotChanges = 0;

  constructor(deps: SealDeps, challenge: Challenger) {
    this.#deps = deps;
    this.#challenge = challenge;
    this.store = new SealStore(deps, (keyId) => this.#listeners.emit(keyId));
    this.hosts = new HostSeals(deps, this.store, (what) => {
      if (what === 'seal') this.#listeners.emit(null);
      else this.#snapshotChanges++;
    });
  }

  async load(): Promise<void> {
    await this.store.load();
    await this.hosts.load();
  }

  start(): void {
    const { direct, keyring } = this.#deps;
    this.hosts.start();
    sealSetsRpc.handle(direct, async (_peer, { keyId, host }) => {
      const entry = keyId && keyring.byId(keyId);
      if (entry) return { v: 1 as const, sets: await this.store.sets(entry), hostSeal: null };
      return { v: 1 as const, sets: [], hostSeal: (host && this.hosts.get(host)) ?? null };
    });
  }

  /** Calls `listener` when a key's set has been stored, or with null for a host seal. */
  onChange(listener: (keyId: KeyId | null) => void): Cancel {
    return this.#listeners.add(listener);
  }

  /** Returns a key's last whole set. */
  stored(keyId: KeyId): Promise<SealSet | undefined> {
    return this.store.stored(keyId);
  }

  /** Must be called when the recovery list changes. */
  listChanged(): void {
    this.hosts.invalidate();
    this.#snapshotChanges++;
  }

  /** A counter that increases with each new snapshot or recovery list. */
  get snapshotChanges(): number {
    return this.#snapshotChanges;
  }

  /** When any member last saved a complete snapshot. */
  get newestSnapshotMs(): number | undefined {
    return this.hosts.newestSnapshotMs();
  }

  /** The newest snapshot with the key's holders, rules and recipients, or else the newest of all. */
  snapshotOf(entry: KeyEntry): { createdAtMs: number; isCurrent: boolean } | undefined {
    const newest = this.newestSnapshotMs;
    if (newest === undefined) return undefined;
    const covering = this.hosts.newestSnapshotMs(this.store.coverage(entry));
    return { createdAtMs: covering ?? newest, isCurrent: covering !== undefined };
  }

  isInOwnSnapshot(entry: KeyEntry): boolean {
    return this.hosts.newestSnapshotMs(this.store.coverage(entry), this.#deps.self) !== undefined;
  }

  /**
   * Collects the seals for a snapshot.
   * @param challenged the keys that need fresh receipts. The default is all keys.
   * @throws DISK_FAILED; the signal's reason.
   */
  async collect(signal?: AbortSignal, challenged?: readonly KeyId[]): Promise<Collection> {
    const { keyring, direct, self } = this.#deps;
    await this.#challenge(signal, challenged);
    signal?.throwIfAborted();
    const online = [self, ...direct.connected()];
    await this.hosts.exchange(online);
    // If a host's hint was lost or is late, the reused receipts would keep its previous host seal,
    // which may contain revoked tokens.
    if (challenged !== undefined && online.some((host) => this.hosts.awaitsReceipts(host)))
      await this.#challenge(signal);
    const sources = this.#sources();
    const fetched = new Map<KeyId, readonly VerifiedSet[]>();
    for (const entry of keyring.list()) {
      signal?.throwIfAborted();
      fetched.set(entry.key.keyId, await this.#fetchSets(entry, sources));
    }
    // Read the host seals before the receipts. A receipt lists the hashes of its host's recent
    // seals, so it authenticates an older seal but not a newer one.
    const hostSeals = await this.#fetchHostSeals(sources);
    return { keys: this.#readKeys(fetched, signal), hostSeals };
  }

  /**
   * Collects the sets of one key for `recovery unlock`.
   * @param isUnusable whether to ask every peer, even if this host has all the current seals. A
   * recovery may then need an earlier set that only one of them has kept.
   * @throws NOT_FOUND; DISK_FAILED; the signal's reason.
   */
  async collectSets(
    keyId: KeyId,
    isUnusable: boolean,
    signal?: AbortSignal,
  ): Promise<readonly SealSet[]> {
    const { keyring } = this.#deps;
    await this.#challenge(signal, [keyId]);
    signal?.throwIfAborted();
    const others = await this.#fetchSets(keyring.get(keyId), this.#sources(), isUnusable);
    return (await this.#readKey(keyring.get(keyId), others)).sets;
  }

  /**
   * Only listed hosts are asked. A faulty voter can admit any number of other members, which could
   * answer first with outdated receipts, or with false seals for a stolen share.
   */
  #sources(): Sources {
    const { direct, protection } = this.#deps;
    const listed = direct.connected().filter((peer) => protection.recipientOf(peer));
    return new Map(listed.map((peer) => [peer, PEER_TIME_LIMIT_MS]));
  }

  async *#readKeys(
    fetched: ReadonlyMap<KeyId, readonly VerifiedSet[]>,
    signal: AbortSignal | undefined,
  ): AsyncGenerator<CollectedKey> {
    for (const [keyId, others] of fetched) {
      signal?.throwIfAborted();
      const entry = this.#deps.keyring.byId(keyId);
      if (entry !== undefined) yield await this.#readKey(entry, others);
    }
  }

  /** @param others the peers' sets of other links, newest first. */
  async #readKey(entry: KeyEntry, others: readonly VerifiedSet[]): Promise<CollectedKey> {
    const { store } = this;
    const missing = store.missing(entry.key);
    const coverage = store.coverage(entry);
    const own = await store.sets(entry);
    const links = own.flatMap(({ receipts: [first] }) => (first ? sealIn(first).link : []));
    const added = others.filter((one) => !links.includes(one.entry.key.sid));
    const sets = [...own, ...added.slice(0, FETCHED_SETS).map(({ set }) => set)];
    const isRestorable = sets.some(({ receipts, config }) => receipts.length >= config.threshold);
    const matching = store.matchingSet(entry.key)?.link.sid;
    const isWhole = missing.length === 0 || links.some((link) => link === matching);
    return {
      entry,
      sets,
      isRestorable,
      missing: isWhole ? [] : missing,
      coverage: isWhole && isRestorable ? coverage : undefined,
    };
  }

  /** Records the missing seals that peers have, and returns their sets of other links, newest first. */
  async #fetchSets(
    { key, linkHash, retirement }: KeyEntry,
    sources: Sources,
    asksAll = false,
  ): Promise<readonly VerifiedSet[]> {
    const { protection, clusterId, suites } = this.#deps;
    const { keyId } = key;
    const wanted = (): readonly PeerId[] =>
      this.store.missing(key).filter((peer) => protection.recipientOf(peer));
    const others = new Map<SessionId, VerifiedSet>();
    for (const peer of sources.keys()) {
      if (retirement !== undefined || (wanted().length === 0 && !asksAll)) break;
      const sets = await this.#ask(peer, sources, { keyId, host: null }, (response) =>
        response.sets.map((set) => verifySealSet(set, { clusterId, suites })),
      );
      for (const verified of sets ?? []) {
        const { entry, seals, missing, confirmedBy } = verified;
        if (entry.key.keyId !== keyId || !equalBytes(entry.key.groupKey, key.groupKey)) continue;
        if (entry.key.sid !== key.sid) {
          const isProven = missing.length === 0 && confirmedBy.length >= entry.key.threshold;
          if (isProven) others.set(entry.key.sid, verified);
          continue;
        }
        // Identity keys suffice to sign other verifying shares under the same session id.
        if (!equalBytes(entry.linkHash, linkHash)) continue;
        for (const seal of seals) {
          const isListed = seal.recipient === protection.recipientOf(seal.holder);
          if (isListed && wanted().includes(seal.holder)) await this.store.record(keyId, seal);
        }
      }
    }
    return [...others.values()].sort((a, b) => b.entry.key.epoch - a.entry.key.epoch);
  }

  async #fetchHostSeals(sources: Sources): Promise<readonly HostSeal[]> {
    const seals: HostSeal[] = [];
    for (const { peerId: host } of this.#deps.protection.list) {
      await this.hosts.reconsider(host);
      let seal = this.hosts.get(host);
      for (const peer of sources.keys()) {
        if (seal !== undefined && this.hosts.isAcceptable(seal)) break;
        const copy = await this.#ask(peer, sources, { keyId: null, host }, (one) => one.hostSeal);
        if (copy?.host === host && this.hosts.isAcceptable(copy)) seal = copy;
      }
      if (seal !== undefined) seals.push(seal);
    }
    return seals;
  }

  /** Drops the peer from `sources` if it fails, sends invalid seals, or has used up its time. */
  async #ask<T>(
    peer: PeerId,
    sources: Sources,
    request: { keyId: KeyId | null; host: PeerId | null },
    read: (response: { sets: readonly SealSet[]; hostSeal: HostSeal | null }) => T,
  ): Promise<T | undefined> {
    const { direct, clock, log } = this.#deps;
    const end = clock.now() + (sources.get(peer) ?? 0);
    try {
      const response = await sealSetsRpc.call(direct, peer, { v: 1, ...request }, SEAL_REQUEST_MS);
      if (clock.now() < end) sources.set(peer, end - clock.now());
      else sources.delete(peer);
      return read(response);
    } catch (thrown) {
      sources.delete(peer);
      log.debug({ peer }, `failed to fetch stored seals: ${errorText(thrown)}`);
      return undefined;
    }
  }
}
