/**
 * Tracks this host's secret share of every key, decrypts shares for signing, and keeps the share on
 * disk in step with the key's current link (the signed record of its latest key generation, refresh
 * or reshare). Each link starts an epoch (generation) of shares, and its parties are the hosts that
 * hold them.
 *
 * A share counts only if it decrypts and matches its verifying share. When the key moves to another
 * link, the old share is retained as a pending share, which never signs (pending-shares.ts), until
 * {@link ShareStore.eraseRetained} (invariants K2 and K9 in src/INVARIANTS.md).
 *
 * | this host is a party | share on disk                | status  | consequence            |
 * | -------------------- | ---------------------------- | ------- | ---------------------- |
 * | yes                  | pending, of the current link | active  | retains the old share  |
 * | yes                  | active, of the current link  | active  | signs                  |
 * | yes                  | of an older epoch            | stale   | never signs            |
 * | yes                  | missing or corrupt           | lost    | needs `key repair`     |
 * | yes, key retired     | wiped                        | none    |                        |
 * | yes                  | disabled by `key stop`       | stopped | needs `key start`      |
 * | yes, from a backup   | any                          | stopped | waits for confirmation |
 * | no                   | of an older epoch            | none    | the share is retained  |
 *
 * Parties with the role `delegate` or `temporary` keep their shares in memory instead
 * (memory-shares.ts). A delegate keeps its share only briefly, so that its operator can export it.
 * @module
 */

import type { KeyId, PeerId, SessionId } from '../../base/brands.ts';
import { equalBytes } from '../../base/bytes.ts';
import { BzzzError, toBzzzError } from '../../base/errors.ts';
import { KeyQueue } from '../../base/key-queue.ts';
import { Listeners } from '../../base/listeners.ts';
import { CountingMap } from '../../base/memoize.ts';
import type { Cancel, Clock, Logger } from '../../base/ports.ts';
import type { Role } from '../../roster/types.ts';
import { suiteOf } from '../../threshold/suites/index.ts';
import type { KeyShare, Suites } from '../../threshold/types.ts';
import { firstLink } from '../certificate/history.ts';
import type { KeyInfo } from '../types.ts';
import { persistentHoldersHint } from './delegates.ts';
import { isHolder } from './key-entry.ts';
import type { KeyEntry, Keyring } from './keyring.ts';
import { type Keystore, type RetainAs, type StoredShare, unlessCorrupt } from './keystore.ts';
import { matchesLink } from './links.ts';
import { isInMemoryOnly, MemoryShares } from './memory-shares.ts';
import { displacedId, PendingShares } from './pending-shares.ts';
import { copyShare } from './sharefile.ts';
import type { StoppedKeys, StopReason } from './stopped-keys.ts';

/** The status of this host's share of a key. See the table above. */
export type ShareStatus = 'active' | 'stale' | 'lost' | 'stopped' | 'none';

export interface ShareStoreDeps {
  readonly self: PeerId;
  readonly keyring: Pick<Keyring, 'byId' | 'list' | 'formerStates' | 'dropFormerStates'>;
  readonly keystore: Keystore;
  readonly stops: StoppedKeys;
  readonly suites: Suites;
  readonly clock: Clock;
  /** How long a delegate's share is kept. */
  readonly delegateMs: number;
  readonly log: Logger;
  readonly emit: (kind: string, data: Readonly<Record<string, unknown>>) => void;
}

/** The condition of this host's share of one link. `outdated` is a share of another link. */
type Condition = 'verified' | 'outdated' | 'damaged' | 'missing';

/** The contents of a key's active or disabled row. */
interface Reading {
  readonly condition: Condition;
  readonly epoch?: number;
  /** Present if verified. The caller wipes it. */
  readonly share?: KeyShare;
}

export interface Inspection extends Reading {
  /** The state of the key against which the share was checked. */
  readonly entry: KeyEntry;
  /** All links of which this host has a verified share, newest first. */
  readonly links: readonly KeyInfo[];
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
  readonly #conditions = new Map<KeyId, Condition>();
  readonly #listeners = new Listeners<KeyId>();
  readonly #cache = new Map<KeyId, CachedShare>();
  /** Serializes operations on the shares of each key. */
  readonly #queue = new KeyQueue();

  constructor(deps: ShareStoreDeps) {
    this.#deps = deps;
    this.pending = new PendingShares(deps.keystore);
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
    const { keyId } = entry.key;
    await this.#queue.run(keyId, () => {
      // The key is stopped even if the write fails, so wipe the decrypted share first.
      this.#evict(keyId);
      return stops.stop(keyId, reason, clock.wallMs());
    });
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

  /** Whether the share was present but unreadable or invalid when it was last read. */
  isDamaged(keyId: KeyId): boolean {
    return this.#conditions.get(keyId) === 'damaged';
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
    // Look the key up again: another epoch may have been added while this call was queued.
    return this.#queue.run(keyId, () => this.#update(this.#deps.keyring.byId(keyId) ?? entry));
  }

  /** Repeats {@link update} for every key whose share a failed read or write may have left behind. */
  async retryUpdates(): Promise<void> {
    for (const entry of this.#deps.keyring.list()) {
      const { keyId, sid } = entry.key;
      if (this.#linkOnDisk.get(keyId) !== sid || this.isStopped(keyId)) await this.update(entry);
    }
  }

  /** Calls `listener` when a share's status or condition changes, or retained shares are erased. */
  onChange(listener: (keyId: KeyId) => void): Cancel {
    return this.#listeners.add(listener);
  }

  /**
   * Reads a key's shares from disk, bypassing the cache, verifies them and corrects the status.
   * @throws DISK_FAILED.
   */
  inspect(known: KeyEntry): Promise<Inspection> {
    const { keyring } = this.#deps;
    const { keyId } = known.key;
    return this.#queue.run(keyId, async () => {
      const entry = keyring.byId(keyId) ?? known;
      const { key } = entry;
      const links: KeyInfo[] = [];
      // A stale share has no former state if the key's state was lost and came back from a peer.
      const unrecorded = this.status(keyId) === 'stale' ? entry.earlierEpochs : [];
      for (const link of [...keyring.formerStates(keyId).map((one) => one.key), ...unrecorded]) {
        using secret = (await this.#openAny(link))?.signingShare;
        if (secret !== undefined && !links.some(({ sid }) => sid === link.sid)) links.push(link);
      }
      let reading = await this.#read(key);
      const isExpected = reading.condition === this.#conditions.get(keyId);
      if (!isExpected || this.#linkOnDisk.get(keyId) !== key.sid) {
        reading.share?.signingShare.wipe();
        await this.#update(entry);
        reading = await this.#read(key);
      }
      if (reading.share !== undefined) links.unshift(key);
      return { ...reading, entry, links: links.sort((a, b) => b.epoch - a.epoch) };
    });
  }

  /**
   * Erases the shares of the epochs before `link`, in one synced write. Call it only with fresh
   * confirmations from every holder of that link.
   * @returns false if the key has left the link, or this holder has lost its share of it.
   * @throws DISK_FAILED.
   */
  eraseRetained(keyId: KeyId, link: SessionId): Promise<boolean> {
    const { keyring, self } = this.#deps;
    return this.#queue.run(keyId, async () => {
      const entry = keyring.byId(keyId);
      if (entry?.key.sid !== link) return false;
      const { key } = entry;
      if (key.epoch === 0) return true;
      const retains = keyring.formerStates(keyId).length > 0;
      if (retains || this.#linkOnDisk.get(keyId) !== link) await this.#update(entry);
      if (isHolder(key, self) && this.#conditions.get(keyId) !== 'verified') return false;
      // Only a key's first link has shares in memory.
      this.memory.take(keyId)?.signingShare.wipe();
      await this.#eraseBefore(key, key.epoch);
      return true;
    });
  }

  async #eraseBefore({ keyId, sid }: KeyInfo, epoch: number): Promise<void> {
    const { keyring, keystore } = this.#deps;
    const isObsolete = ({ key }: KeyEntry): boolean => key.epoch < epoch;
    // The index lacks corrupt rows, so also delete the rows in which these shares would be.
    const expected = keyring
      .formerStates(keyId)
      .filter(isObsolete)
      .flatMap(({ key }) => [key.sid, ...key.verifyingShares.map((y) => displacedId(keyId, y))]);
    const ids = [...(await this.pending.before(keyId, epoch)), ...expected];
    if (ids.length === 0) return;
    await keystore.dropPending(...new Set([...ids, sid]));
    await keyring.dropFormerStates(keyId, isObsolete);
    this.#listeners.emit(keyId);
  }

  /**
   * Returns this host's verified share of any link, even if it is retained or the key is stopped.
   * It is for recovery, and must not sign or decrypt. The caller wipes it.
   * @throws DISK_FAILED.
   */
  openAny(key: KeyInfo): Promise<KeyShare | undefined> {
    return this.#queue.run(key.keyId, () => this.#openAny(key));
  }

  async #openAny(key: KeyInfo): Promise<KeyShare | undefined> {
    return (await this.#findPending(key))?.share ?? (await this.#read(key)).share;
  }

  /**
   * Makes a share from a seal the active one, if it is this host's missing share of the current link.
   * The caller keeps the share.
   * @param linkHash the link of the seal. A forged link can have the same verifying shares.
   * @returns undefined if the share is not of the current link.
   * @throws DISK_FAILED, SHARE_CORRUPT.
   */
  install(
    keyId: KeyId,
    linkHash: Uint8Array,
    share: KeyShare,
  ): Promise<'intact' | 'repaired' | undefined> {
    const { keyring, keystore, suites, self } = this.#deps;
    return this.#queue.run(keyId, async () => {
      const entry = keyring.byId(keyId);
      if (entry === undefined || !equalBytes(entry.linkHash, linkHash)) return undefined;
      const { key } = entry;
      const isOwn = (one: KeyShare): boolean =>
        matchesLink(one, key, suiteOf(key.suite, suites), self);
      if (!isOwn(share)) return undefined;
      await this.#update(entry);
      if (this.#conditions.get(keyId) === 'verified') return 'intact';
      const stored = { share, epoch: key.epoch, attached: new Uint8Array() };
      await keystore.restore(keyId, stored, isOwn, this.retainAs(key));
      await this.#update(entry);
      return 'repaired';
    });
  }

  /** Names a key's retained shares after their verifying shares, so that erasure finds corrupt ones. */
  retainAs({ keyId, suite }: KeyInfo): RetainAs {
    return (share) => displacedId(keyId, suiteOf(suite, this.#deps.suites).verifyingShareOf(share));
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
   * Whether this host has a share of the key, even a stale or stopped one.
   * @throws DISK_FAILED.
   */
  async hasShare(entry: KeyEntry): Promise<boolean> {
    const status = await this.update(entry);
    if (status !== 'stopped') return status !== 'none' && status !== 'lost';
    using share = (await this.openAny(entry.key))?.signingShare;
    return share !== undefined;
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
      if (!(await this.hasShare(duplicate)) || duplicate.retirement !== undefined) continue;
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
   * @returns undefined if this host has no usable share of that link. A share that turns out to be
   * corrupt or missing is marked as lost.
   * @throws DISK_FAILED.
   */
  open(key: KeyInfo): Promise<KeyShare | undefined> {
    // Queued, so that the share cannot switch to a competing link between the check and the read.
    return this.#queue.run(key.keyId, () => this.#openNow(key));
  }

  async #openNow({ keyId, epoch, sid }: KeyInfo): Promise<KeyShare | undefined> {
    const entry = this.#deps.keyring.byId(keyId);
    if (this.isStopped(keyId) || entry?.isRestored === true) return undefined;
    if (this.#linkOnDisk.get(keyId) !== sid && (epoch > 0 || entry?.key.sid !== sid))
      return undefined;
    const memory = this.memory.open(keyId, epoch);
    if (memory !== undefined) return memory;
    const known = this.#cache.get(keyId);
    if (known?.epoch === epoch) return copyShare(known.share);
    if (this.isDamaged(keyId)) return undefined;
    const stored = await unlessCorrupt(() => this.#deps.keystore.share(keyId));
    if (stored?.epoch === epoch) {
      this.#addToCache(keyId, { epoch, share: stored.share });
      return copyShare(stored.share);
    }
    stored?.share.signingShare.wipe();
    if (entry !== undefined && this.status(keyId) === 'active') await this.#update(entry);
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
  lend(key: KeyInfo, receipt: string): KeyShare {
    const { keyId, name, parties } = key;
    const role = parties.find(({ peerId }) => peerId === this.#deps.self)?.role;
    if (role === 'persistent' || role === 'temporary') {
      throw new BzzzError('REFUSED_BY_POLICY', `this host is a ${role} holder of key ${name}`, {
        why: 'only a delegate can hand over its share to an operator',
        hint: `run the command on a delegate, if \`bzzz key show ${name}\` lists one`,
        details: { rule: 'role' },
      });
    }
    if (role === undefined) {
      throw new BzzzError('NOT_FOUND', `this host is not a holder of key ${name}`, {
        hint: `run the command on a delegate, if \`bzzz key show ${name}\` lists one`,
      });
    }
    const share = this.memory.lend(keyId, receipt);
    if (share === undefined) {
      throw new BzzzError('NOT_FOUND', `no share of key ${name} is available for export`, {
        why: 'the share can be exported only once, before BZZZ_DELEGATE_TTL expires or the daemon restarts',
        hint: `use the exported file; if there is none, ${persistentHoldersHint(key)}`,
      });
    }
    this.#setStatus(key, 'none', 'missing');
    return share;
  }

  /**
   * @param written whether the operator's file is complete.
   * @throws CONFLICT if a later loan has replaced this one.
   */
  endLoan(key: KeyInfo, receipt: string, written: boolean): void {
    const { keyId, name } = key;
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
    if (isUsable) this.#setStatus(key, 'active', 'verified');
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
      await this.#eraseBefore(entry.key, Infinity);
      await keystore.dropActive(entry.key.keyId);
      await stops.wipe(entry.key.keyId);
    });
    await this.update(entry);
    await keystore.erasure.swept();
  }

  /** Whether this host holds the key no longer, and has shares only of earlier epochs. */
  async hasOnlyRetained({ key }: KeyEntry): Promise<boolean> {
    const all = await this.pending.of(key.keyId);
    const areEarlier = all.length > 0 && all.every(({ epoch }) => epoch < key.epoch);
    return areEarlier && !isHolder(key, this.#deps.self);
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
    const { keyId, sid, epoch, parties } = key;
    const party = parties.find(({ peerId }) => peerId === this.#deps.self);
    this.#linkOnDisk.delete(keyId);
    this.#evict(keyId);
    if (party && isInMemoryOnly(party.role)) return this.#updateInMemory(key, party.role);
    const condition = await this.#switchTo(key).catch((thrown: unknown) => {
      throw toBzzzError(thrown, 'DISK_FAILED');
    });
    let status: ShareStatus;
    if (party === undefined) status = 'none';
    else if (this.isStopped(keyId)) status = 'stopped';
    else if (condition === 'verified') status = isRestored ? 'stopped' : 'active';
    else if (condition === 'outdated') status = 'stale';
    else status = condition === 'missing' && retirement !== undefined ? 'none' : 'lost';
    this.#linkOnDisk.set(keyId, sid);
    this.#setStatus(key, status, condition);
    const left = epoch === 0 ? [] : await this.pending.of(keyId);
    if (left.some((pending) => pending.epoch === epoch)) this.#rivals.add(keyId);
    else this.#rivals.delete(keyId);
    return status;
  }

  /** Activates this host's share of a link, and retains the share that the link replaces. */
  async #switchTo(key: KeyInfo): Promise<Condition> {
    const { self, keystore } = this.#deps;
    const { keyId } = key;
    const pending = await this.#findPending(key);
    pending?.share.signingShare.wipe();
    if (pending !== undefined) await keystore.activate(pending.id, keyId, this.retainAs(key));
    // A reshare that was running when the key was stopped may have stored a new share.
    if (this.isStopped(keyId)) await keystore.disable(keyId);
    const { condition, epoch, share } = await this.#read(key);
    share?.signingShare.wipe();
    const isRival = condition === 'outdated' && epoch === key.epoch;
    if (condition === 'missing' || (isHolder(key, self) && !isRival)) return condition;
    await keystore.displace(keyId, this.retainAs(key));
    return 'missing';
  }

  /** Reads the active, disabled or in-memory share, and checks it against a link. */
  async #read(key: KeyInfo): Promise<Reading> {
    const { keystore } = this.#deps;
    const { keyId } = key;
    const inMemory = this.memory.open(keyId, key.epoch);
    if (inMemory !== undefined) return { condition: 'verified', share: inMemory };
    const reading = await unlessCorrupt(async (): Promise<Reading> => {
      const stored = await (this.isStopped(keyId)
        ? keystore.disabledShare(keyId)
        : keystore.share(keyId));
      if (stored === undefined) return { condition: 'missing' };
      const share = this.#takeIfValid(stored, key);
      if (share !== undefined) return { condition: 'verified', share };
      // Epoch 0 has no competing links, because each key generation yields its own key id.
      const { epoch } = stored;
      return { condition: epoch === 0 && key.epoch === 0 ? 'damaged' : 'outdated', epoch };
    });
    return reading ?? { condition: 'damaged' };
  }

  /** Finds the pending share of a link. The caller wipes it. */
  async #findPending(key: KeyInfo): Promise<{ id: SessionId; share: KeyShare } | undefined> {
    for (const { id, epoch } of await this.pending.of(key.keyId)) {
      if (epoch !== key.epoch) continue;
      const share = await unlessCorrupt(async () => {
        const stored = await this.#deps.keystore.pending(id);
        return stored && this.#takeIfValid(stored, key);
      });
      if (share !== undefined) return { id, share };
    }
    return undefined;
  }

  /**
   * Wipes a share, and returns a copy if it is this host's share of the link.
   * @throws SHARE_CORRUPT.
   */
  #takeIfValid({ share, epoch }: StoredShare, key: KeyInfo): KeyShare | undefined {
    const { self, suites } = this.#deps;
    using _owned = share.signingShare;
    const isValid =
      epoch === key.epoch && matchesLink(share, key, suiteOf(key.suite, suites), self);
    return isValid ? copyShare(share) : undefined;
  }

  #updateInMemory(key: KeyInfo, role: Role): ShareStatus {
    const { emit } = this.#deps;
    const { keyId, name } = key;
    const onExpired = (): void => {
      this.#setStatus(key, 'none', 'missing');
      emit('key.share-expired', { keyId, name });
    };
    const status = this.memory.activate(key, role, onExpired) ? 'active' : 'none';
    this.#setStatus(key, status, status === 'active' ? 'verified' : 'missing');
    return status;
  }

  #setStatus({ keyId, name, epoch }: KeyInfo, status: ShareStatus, found: Condition): void {
    const before = this.status(keyId);
    const hasChanged = before !== status || (this.#conditions.get(keyId) ?? 'missing') !== found;
    this.#statuses.set(keyId, status);
    this.#conditions.set(keyId, found);
    if (hasChanged) this.#listeners.emit(keyId);
    if (before === status || (status !== 'stale' && status !== 'lost')) return;
    const { log, emit } = this.#deps;
    const condition =
      status === 'lost' ? 'is lost' : `is out of date (the key is at epoch ${epoch})`;
    log.error(
      { keyId, name, epoch, hint: `run \`bzzz key show ${name}\` for the remedy` },
      `the share of key ${name} ${condition}`,
    );
    emit(`key.${status}`, { keyId, name, epoch });
  }
}
