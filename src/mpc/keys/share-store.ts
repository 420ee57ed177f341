/**
 * Tracks this host's secret share of every key, decrypts shares for signing, and keeps the share on
 * disk in step with the key's current link (the signed record of its latest key generation, refresh
 * or reshare). Each link starts an epoch (generation) of shares, and its parties are the hosts that
 * hold them.
 *
 * A share is erased only after the link of a later epoch is on disk (invariant K2 in
 * docs/reference/invariants.md). Two links can compete for the same epoch. The share of the losing link is
 * kept as a pending share, one that is on disk but not in use (pending-shares.ts).
 *
 * | this host is a party | share on disk                | status  | consequence            |
 * | -------------------- | ---------------------------- | ------- | ---------------------- |
 * | yes                  | pending, of the current link | active  | replaces the old share |
 * | yes                  | active, of the current link  | active  | signs                  |
 * | yes                  | of an older epoch            | stale   | never signs            |
 * | yes                  | missing or corrupt           | lost    | needs `key repair`     |
 * | yes, key retired     | wiped                        | none    |                        |
 * | yes                  | disabled by `key stop`       | stopped | needs `key start`      |
 * | yes, from a backup   | any                          | stopped | waits for confirmation |
 * | no                   | of an older epoch            | none    | the share is wiped     |
 *
 * Parties with the role `delegate` or `temporary` keep their shares in memory instead
 * (memory-shares.ts). A delegate keeps its share only briefly, so that its operator can export it.
 * @module
 */
import type { KeyId, PeerId, SessionId } from '../../base/brands.ts';
import { equalBytes } from '../../base/bytes.ts';
import { BzzzError, toBzzzError } from '../../base/errors.ts';
import { KeyQueue } from '../../base/key-queue.ts';
import { CountingMap } from '../../base/memoize.ts';
import type { Clock, Logger } from '../../base/ports.ts';
import type { Role } from '../../roster/types.ts';
import { firstLink } from '../certificate/history.ts';
import type { Suites } from '../suites/types.ts';
import type { KeyInfo, KeyShare } from '../types.ts';
import { isHolder } from './key-entry.ts';
import type { KeyEntry, Keyring } from './keyring.ts';
import type { Keystore } from './keystore.ts';
import { isInMemoryOnly, MemoryShares } from './memory-shares.ts';
import { displacedId, PendingShares } from './pending-shares.ts';
import { copyShare } from './sharefile.ts';
import type { StoppedKeys, StopReason } from './stopped-keys.ts';

/** The status of this host's share of a key. See the table above. */
export type ShareStatus = 'active' | 'stale' | 'lost' | 'stopped' | 'none';

export interface ShareStoreDeps {
  readonly self: PeerId;
  readonly keyring: Pick<Keyring, 'byId' | 'list'>;
  readonly keystore: Keystore;
  readonly stops: StoppedKeys;
  readonly suites: Suites;
  readonly clock: Clock;
  /** How long a delegate's share is kept. */
  readonly delegateMs: number;
  readonly log: Logger;
  readonly emit: (kind: string, data: Readonly<Record<string, unknown>>) => void;
}

interface CachedShare {
  readonly epoch: number;
  readonly share: KeyShare;
}

/** Maximum number of cached decrypted shares. The one that was decrypted first is wiped first. */
const MAX_CACHED_SHARES = 32;

export class ShareStore {
  /** Shares that exist only in memory. */
  readonly memory: MemoryShares;
  /** Shares on disk that are not in use. */
  readonly pending: PendingShares;
  readonly #deps: ShareStoreDeps;
  readonly #statuses = new CountingMap<KeyId, ShareStatus>();
  /**
   * For each key, the session id of the link that its last successful {@link update} switched to.
   */
  readonly #linkOnDisk = new Map<KeyId, SessionId>();
  /** Keys that have a pending share for their current epoch. */
  readonly #rivals = new Set<KeyId>();
  readonly #cache = new Map<KeyId, CachedShare>();
  /** Serializes operations on the shares of each key. */
  readonly #queue = new KeyQueue();

  constructor(deps: ShareStoreDeps) {
    this.#deps = deps;
    this.pending = new PendingShares(deps.keystore, deps.suites);
    this.memory = new MemoryShares(deps.clock, deps.delegateMs);
  }

  /** Whether this host's operator stopped the key here. */
  isStopped(keyId: KeyId): boolean {
    return this.#deps.stops.isStopped(keyId);
  }

  /**
   * Disables a key on this host until {@link start} is called.
   * @throws DISK_FAILED.
   */
  async stop(entry: KeyEntry, reason: StopReason): Promise<void> {
    const { stops, clock } = this.#deps;
    await this.#queue.run(entry.key.keyId, () =>
      stops.stop(entry.key.keyId, reason, clock.wallMs()),
    );
    await this.update(entry);
  }

  /**
   * Re-enables a stopped key.
   * @param check receives the reason for the stop and may throw to refuse. It runs in the key's
   * queue, so the reason cannot change before the key is enabled.
   * @throws DISK_FAILED, or any error from `check`.
   */
  async start(entry: KeyEntry, check: (reason: StopReason | undefined) => void): Promise<void> {
    const { stops } = this.#deps;
    const { keyId } = entry.key;
    await this.#queue.run(keyId, async () => {
      check(stops.reason(keyId));
      await stops.start(keyId);
    });
    await this.update(entry);
  }

  status(keyId: KeyId): ShareStatus {
    return this.#statuses.get(keyId) ?? 'none';
  }

  /**
   * The keys for which this host still has the share of a competing link. A refresh erases that
   * share.
   */
  get withRivalShares(): ReadonlySet<KeyId> {
    return this.#rivals;
  }

  /** A counter that increases whenever a {@link status} changes. */
  get changes(): number {
    return this.#statuses.changes;
  }

  /**
   * Switches the share on disk to the current link, as in the table above. Idempotent.
   * @throws DISK_FAILED.
   */
  update(entry: KeyEntry): Promise<ShareStatus> {
    const { keyId } = entry.key;
    return this.#queue.run(keyId, async () => {
      try {
        // Look the key up again: another epoch may have been added while this call was queued.
        return await this.#update(this.#deps.keyring.byId(keyId) ?? entry);
      } finally {
        // The cached share may belong to the old epoch.
        this.#evict(keyId);
      }
    });
  }

  /**
   * Destroys a session's share that has not been activated.
   * @throws DISK_FAILED.
   */
  async dropPending(sid: SessionId): Promise<void> {
    this.memory.dropPending(sid);
    await this.#deps.keystore.dropPending(sid);
  }

  /**
   * Erases the shares of earlier attempts to import a public key. A host allows only one import per
   * public key.
   * @throws CONFLICT if an earlier attempt completed and this host holds a share of that key.
   */
  async clearImportsOf(groupKey: Uint8Array): Promise<void> {
    const duplicates = this.#deps.keyring
      .list()
      .filter((entry) => equalBytes(entry.key.groupKey, groupKey) && this.#wasImportedHere(entry));
    for (const duplicate of duplicates) {
      const status = await this.update(duplicate);
      if (duplicate.retirement !== undefined || status === 'none' || status === 'lost') continue;
      throw new BzzzError('CONFLICT', `this key was already imported as ${duplicate.key.name}`, {
        why: 'a second copy could be used to bypass the signing rules of the first',
        hint: `use the existing key, or retire it first with \`bzzz key retire ${duplicate.key.name}\``,
      });
    }
    this.memory.eraseImportsOf(groupKey);
    await this.pending.eraseImportsOf(groupKey);
  }

  /**
   * Whether this host took part in the import itself. Nothing else proves that the key is genuine,
   * because any two members can claim to have imported any public key and then reshare it to this
   * host.
   */
  #wasImportedHere(entry: KeyEntry): boolean {
    if (entry.key.imported !== true) return false;
    const { parties } = firstLink(entry.state).signed.proposal;
    return parties.some(({ peerId }) => peerId === this.#deps.self);
  }

  /** Runs `change` with exclusive access to this key's shares. */
  exclusively(keyId: KeyId, change: () => Promise<void>): Promise<void> {
    return this.#queue.run(keyId, change);
  }

  /**
   * Returns this host's share for the link that `key` describes. The caller wipes it.
   * @returns undefined if this host has no usable share of that link.
   * @throws SHARE_CORRUPT.
   */
  open(key: KeyInfo): Promise<KeyShare | undefined> {
    // Queued, so that the share cannot switch to a competing link between the check and the read.
    return this.#queue.run(key.keyId, () => this.#openNow(key));
  }

  async #openNow({ keyId, epoch, sid }: KeyInfo): Promise<KeyShare | undefined> {
    const entry = this.#deps.keyring.byId(keyId);
    if (this.isStopped(keyId) || entry?.isRestored === true) return undefined;
    if (epoch > 0 && this.#linkOnDisk.get(keyId) !== sid) return undefined;
    const memory = this.memory.open(keyId, epoch);
    if (memory !== undefined) return memory;
    const known = this.#cache.get(keyId);
    if (known?.epoch === epoch) return copyShare(known.share);
    const stored = await this.#deps.keystore.share(keyId);
    if (stored === undefined) return undefined;
    if (stored.epoch === epoch) {
      this.#addToCache(keyId, { epoch, share: stored.share });
      return copyShare(stored.share);
    }
    stored.share.signingShare.wipe();
    return undefined;
  }

  /** Wipes all shares in memory. */
  close(): void {
    this.memory.close();
    for (const keyId of [...this.#cache.keys()]) this.#evict(keyId);
  }

  /** Caches a decrypted share, because decrypting takes longer than signing. */
  #addToCache(keyId: KeyId, opened: CachedShare): void {
    this.#evict(keyId);
    this.#cache.set(keyId, opened);
    for (const oldest of this.#cache.keys()) {
      if (this.#cache.size <= MAX_CACHED_SHARES) return;
      this.#evict(oldest);
    }
  }

  #evict(keyId: KeyId): void {
    const opened = this.#cache.get(keyId);
    opened?.share.signingShare.wipe();
    this.#cache.delete(keyId);
  }

  /**
   * Lends a delegate's share to its operator, who exports it to a file. This host does not sign
   * with the share until {@link endLoan}. The caller wipes the copy.
   * @throws NOT_FOUND if the share is gone; REFUSED_BY_POLICY if this host is not a delegate.
   */
  lend({ keyId, name, parties }: KeyInfo, receipt: string): KeyShare {
    const role = parties.find(({ peerId }) => peerId === this.#deps.self)?.role;
    if (role === 'persistent' || role === 'temporary') {
      throw new BzzzError('REFUSED_BY_POLICY', `this host is a ${role} holder of key ${name}`, {
        why: 'only a delegate can hand over its share to an operator',
        details: { rule: 'role' },
      });
    }
    const share = this.memory.lend(keyId, receipt);
    if (share === undefined) {
      throw new BzzzError('NOT_FOUND', `no share of key ${name} is available for export`, {
        why: 'the share can be exported only once, within 15 minutes of key creation',
        hint: 'use the previously exported file; if that file is lost, create a new key',
      });
    }
    this.#statuses.set(keyId, 'none');
    return share;
  }

  /**
   * @param written whether the operator's file is complete.
   * @throws CONFLICT if a later loan has replaced this one.
   */
  endLoan({ keyId, name }: KeyInfo, receipt: string, written: boolean): void {
    const isUsable = this.memory.endLoan(keyId, receipt, written);
    if (isUsable === undefined) {
      throw new BzzzError(
        'CONFLICT',
        `the share of key ${name} was exported again by another request`,
        {
          hint: 'use the file written by the most recent `bzzz key share` command',
        },
      );
    }
    if (isUsable) this.#statuses.set(keyId, 'active');
  }

  /**
   * Erases all of this host's shares of a key, and waits until they are purged from the database
   * files.
   * @throws DISK_FAILED.
   */
  async wipe(entry: KeyEntry): Promise<void> {
    this.#evict(entry.key.keyId);
    const taken = this.memory.take(entry.key.keyId);
    taken?.signingShare.wipe();
    const { keystore, stops } = this.#deps;
    await this.#queue.run(entry.key.keyId, async () => {
      await this.pending.eraseBefore(entry.key.keyId, Infinity);
      await keystore.dropActive(entry.key.keyId);
      await stops.wipe(entry.key.keyId);
    });
    await this.update(entry);
    await keystore.erasure.swept();
  }

  /**
   * Returns the ids of the keys in `entries` that this host holds. A key counts if this host has a
   * share of it on disk. A key in use (neither retired nor stopped) also counts if this host is one
   * of its parties.
   */
  async heldAmong(entries: readonly KeyEntry[]): Promise<ReadonlySet<KeyId>> {
    const { self, keystore } = this.#deps;
    const onDisk = new Set([
      ...(await this.pending.list()).map(({ keyId }) => keyId),
      ...(await keystore.activeKeys()),
      ...(await keystore.disabledKeys()),
    ]);
    const isHeld = ({ key, retirement }: KeyEntry): boolean =>
      onDisk.has(key.keyId) ||
      (retirement === undefined && isHolder(key, self) && !this.isStopped(key.keyId));
    return new Set(entries.filter(isHeld).map(({ key }) => key.keyId));
  }

  async #update({ key, retirement, isRestored }: KeyEntry): Promise<ShareStatus> {
    const { self, keystore } = this.#deps;
    const { keyId, sid, epoch, parties } = key;
    const party = parties.find(({ peerId }) => peerId === self);
    const isParty = party !== undefined;
    this.#linkOnDisk.delete(keyId);
    if (isParty && isInMemoryOnly(party.role)) return this.#updateInMemory(key, party.role);
    let status: ShareStatus;
    try {
      await this.pending.displaceRival(key);
      const point = party && key.verifyingShares[party.index - 1];
      const isActive =
        (await this.#activate(sid, keyId)) ||
        (point !== undefined &&
          epoch > 0 &&
          (await this.#activate(displacedId(keyId, point), keyId)));
      const activeEpoch = isActive ? await keystore.activeEpoch(keyId) : undefined;
      if (activeEpoch !== undefined && !isParty && activeEpoch < epoch)
        await keystore.dropActive(keyId);
      if (!isParty) await this.#deps.stops.wipe(keyId);
      if (isParty && this.isStopped(keyId)) {
        // A reshare that was running when the key was stopped may have stored a new share.
        await keystore.disable(keyId);
        status = 'stopped';
      } else if (!isParty || (activeEpoch === undefined && retirement !== undefined))
        status = 'none';
      else if (activeEpoch === undefined) status = 'lost';
      else if (activeEpoch !== epoch) status = 'stale';
      else status = isRestored ? 'stopped' : 'active';
    } catch (thrown) {
      const error = toBzzzError(thrown, 'DISK_FAILED');
      if (error.code !== 'SHARE_CORRUPT') throw error;
      status = isParty ? 'lost' : 'none';
    }
    this.#linkOnDisk.set(keyId, sid);
    this.#setStatus(key, status);
    const left = await this.pending.eraseBefore(keyId, epoch);
    if (left.some((pending) => pending.epoch === epoch)) this.#rivals.add(keyId);
    else this.#rivals.delete(keyId);
    return status;
  }

  #updateInMemory(key: KeyInfo, role: Role): ShareStatus {
    const { emit } = this.#deps;
    const { keyId, name } = key;
    const onExpired = (): void => {
      this.#statuses.set(keyId, 'none');
      emit('key.share-expired', { keyId, name });
    };
    const status = this.memory.activate(key, role, onExpired) ? 'active' : 'none';
    this.#statuses.set(keyId, status);
    return status;
  }

  /**
   * Activates a session's pending share, if any.
   * @returns whether the key has an active share.
   */
  async #activate(sid: SessionId, keyId: KeyId): Promise<boolean> {
    try {
      await this.#deps.keystore.activate(sid, keyId);
      return true;
    } catch (error) {
      // There is neither a pending nor an active share.
      if (error instanceof BzzzError && error.code === 'NOT_FOUND') return false;
      throw error;
    }
  }

  #setStatus({ keyId, name, epoch }: KeyEntry['key'], status: ShareStatus): void {
    const before = this.#statuses.get(keyId);
    this.#statuses.set(keyId, status);
    if (before === status || (status !== 'stale' && status !== 'lost')) return;
    const { log, emit, self } = this.#deps;
    const condition =
      status === 'lost' ? 'is lost' : `is out of date (the key is at epoch ${epoch})`;
    log.error(
      { keyId, name, epoch, hint: `run \`bzzz key repair ${name} ${self}\` to rebuild the share` },
      `the share of key ${name} ${condition}`,
    );
    emit(`key.${status}`, { keyId, name, epoch });
  }
}
