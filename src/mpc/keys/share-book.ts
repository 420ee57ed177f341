/**
 * Tracks this host's share of every key, opens shares for signing, and switches to the share of the
 * link in force. A share is erased only after a later epoch is on disk (K2). The share of a rival
 * link of the same epoch is kept as a pending share (pending-shares.ts).
 *
 * | link in force lists the node | on disk                    | state   | action                 |
 * | ---------------------------- | -------------------------- | ------- | ---------------------- |
 * | as a party                   | a pending share of it      | active  | replaces the old share |
 * | as a party                   | an active share of it      | active  | signs                  |
 * | as a party                   | a share of an older epoch  | stale   | never signs            |
 * | as a party                   | no share, or a damaged one | lost    | needs `key repair`     |
 * | as a party, key retired      | no share: it was wiped     | none    |                        |
 * | as a party                   | disabled by `key stop`     | stopped | needs `key start`      |
 * | as a party, from a backup    | any share                  | stopped | waits for the holders  |
 * | no                           | a share of an older epoch  | none    | wipes it               |
 *
 * Delegates and temporary parties have their shares in memory, see memory-shares.ts.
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
import { copyShare, wipe } from './sharefile.ts';
import type { StoppedKeys, StopReason } from './stopped-keys.ts';

/** Default time after which a delegate's share is wiped, in ms: 15 minutes. */
const DELEGATE_MS = 900_000;

/** The state of this node's share of a key; see the table above. */
export type ShareStanding = 'active' | 'stale' | 'lost' | 'stopped' | 'none';

export interface SharesDeps {
  readonly self: PeerId;
  readonly keyring: Pick<Keyring, 'byId' | 'list'>;
  readonly keystore: Keystore;
  readonly stops: StoppedKeys;
  readonly suites: Suites;
  readonly clock: Clock;
  /** Time in ms after which a delegate's share is wiped. @default 15 minutes */
  readonly delegateMs: number | undefined;
  readonly logger: Logger;
  readonly emit: (kind: string, data: Readonly<Record<string, unknown>>) => void;
}

interface OpenShare {
  readonly epoch: number;
  readonly share: KeyShare;
}

/** Most decrypted shares in memory; the least recently opened are wiped first. */
const OPEN_SHARES = 32;

/** The shares of this node. */
export class ShareBook {
  /** Shares that exist in memory only. */
  readonly memory: MemoryShares;
  /** Shares on disk that are not in use. */
  readonly pending: PendingShares;
  readonly #deps: SharesDeps;
  readonly #standing = new CountingMap<KeyId, ShareStanding>();
  /** The link that the last successful update of each key was for. */
  readonly #linkOnDisk = new Map<KeyId, SessionId>();
  /** Keys with a pending share of the epoch in force. */
  readonly #rivals = new Set<KeyId>();
  readonly #open = new Map<KeyId, OpenShare>();
  /** Runs the changes of one key one after the other. */
  readonly #changes = new KeyQueue();

  constructor(deps: SharesDeps) {
    this.#deps = deps;
    this.pending = new PendingShares(deps.keystore, deps.suites);
    this.memory = new MemoryShares(deps.clock, deps.delegateMs ?? DELEGATE_MS);
  }

  /** Whether this host's operator stopped the key here. */
  isStopped(keyId: KeyId): boolean {
    return this.#deps.stops.isStopped(keyId);
  }

  /** Stops the use of a key on this host until {@link start}. @throws DISK_FAILED. */
  async stop(entry: KeyEntry, reason: StopReason): Promise<void> {
    const { stops, clock } = this.#deps;
    await this.#changes.run(entry.key.keyId, () =>
      stops.stop(entry.key.keyId, reason, clock.wallMs()),
    );
    await this.update(entry);
  }

  /**
   * Lifts the stop of a key.
   * @param check gets the reason for the stop, which cannot change until the stop is lifted.
   * @throws DISK_FAILED; what `check` throws.
   */
  async start(entry: KeyEntry, check: (reason: StopReason | undefined) => void): Promise<void> {
    const { stops } = this.#deps;
    const { keyId } = entry.key;
    await this.#changes.run(keyId, async () => {
      check(stops.reason(keyId));
      await stops.start(keyId);
    });
    await this.update(entry);
  }

  standing(keyId: KeyId): ShareStanding {
    return this.#standing.get(keyId) ?? 'none';
  }

  /** The keys of which this node still has the share of a rival link. A refresh erases it. */
  get withRivalShares(): ReadonlySet<KeyId> {
    return this.#rivals;
  }

  /** Grows whenever a {@link standing} changes. */
  get changes(): number {
    return this.#standing.changes;
  }

  /**
   * Switches the share on disk to the link in force, as in the table above. Can be repeated.
   * @throws DISK_FAILED.
   */
  update(entry: KeyEntry): Promise<ShareStanding> {
    const { keyId } = entry.key;
    return this.#changes.run(keyId, async () => {
      try {
        // Another epoch may have been added while this call waited in the queue.
        return await this.#update(this.#deps.keyring.byId(keyId) ?? entry);
      } finally {
        // The decrypted share in memory may belong to the old epoch.
        this.#forget(keyId);
      }
    });
  }

  /** Destroys the share of an epoch that a session has not switched to. @throws DISK_FAILED. */
  async dropPending(sid: SessionId): Promise<void> {
    this.memory.dropPending(sid);
    await this.#deps.keystore.dropPending(sid);
  }

  /**
   * Prepares an import, of which a host has one for each public key: erases the shares of earlier
   * attempts.
   * @throws CONFLICT if one of them has completed, and this host has a share of that key.
   */
  async clearImportsOf(groupKey: Uint8Array): Promise<void> {
    const twins = this.#deps.keyring
      .list()
      .filter((entry) => equalBytes(entry.key.groupKey, groupKey) && this.#wasImportedHere(entry));
    for (const twin of twins) {
      const standing = await this.update(twin);
      if (twin.retirement !== undefined || standing === 'none' || standing === 'lost') continue;
      throw new BzzzError('CONFLICT', `this key was already imported as ${twin.key.name}`, {
        why: 'a second copy would sign outside the rules of the first',
        hint: `use that key, or end it first: \`bzzz key retire ${twin.key.name}\``,
      });
    }
    this.memory.eraseImportsOf(groupKey);
    await this.pending.eraseImportsOf(groupKey);
  }

  /**
   * Whether this host attested the import itself. Nothing less proves that the key is genuine: two
   * members can certify an import of any public key, and reshare it to this host.
   */
  #wasImportedHere(entry: KeyEntry): boolean {
    if (entry.key.imported !== true) return false;
    const { parties } = firstLink(entry.state).sealed.proposal;
    return parties.some(({ peerId }) => peerId === this.#deps.self);
  }

  /** Runs `change` while no other change of this key's shares runs. @throws as `change`. */
  exclusively(keyId: KeyId, change: () => Promise<void>): Promise<void> {
    return this.#changes.run(keyId, change);
  }

  /**
   * This node's share of one link of a key. The caller wipes it.
   * @returns undefined if there is none of that link. @throws SHARE_CORRUPT.
   */
  open(key: KeyInfo): Promise<KeyShare | undefined> {
    // In the queue, so that no switch to a rival link happens between the check and the read.
    return this.#changes.run(key.keyId, () => this.#openNow(key));
  }

  async #openNow({ keyId, epoch, sid }: KeyInfo): Promise<KeyShare | undefined> {
    const entry = this.#deps.keyring.byId(keyId);
    if (this.isStopped(keyId) || entry?.isRestored === true) return undefined;
    if (epoch > 0 && this.#linkOnDisk.get(keyId) !== sid) return undefined;
    const memory = this.memory.open(keyId, epoch);
    if (memory !== undefined) return memory;
    const known = this.#open.get(keyId);
    if (known?.epoch === epoch) return copyShare(known.share);
    const stored = await this.#deps.keystore.share(keyId);
    if (stored === undefined) return undefined;
    if (stored.epoch === epoch) {
      this.#keep(keyId, { epoch, share: stored.share });
      return copyShare(stored.share);
    }
    wipe(stored.share.signingShare);
    return undefined;
  }

  /** Wipes all shares in memory. */
  close(): void {
    this.memory.close();
    for (const keyId of [...this.#open.keys()]) this.#forget(keyId);
  }

  /** Keeps a decrypted share in memory, because decrypting takes longer than signing. */
  #keep(keyId: KeyId, opened: OpenShare): void {
    this.#forget(keyId);
    this.#open.set(keyId, opened);
    for (const oldest of this.#open.keys()) {
      if (this.#open.size <= OPEN_SHARES) return;
      this.#forget(oldest);
    }
  }

  #forget(keyId: KeyId): void {
    const opened = this.#open.get(keyId);
    if (opened !== undefined) wipe(opened.share.signingShare);
    this.#open.delete(keyId);
  }

  /**
   * Lends a delegate's share to its operator. It does not sign here until {@link endLoan}. The
   * caller wipes the copy.
   * @throws NOT_FOUND: it is no longer here; REFUSED_BY_POLICY: this node is not a delegate.
   */
  lend({ keyId, name, parties }: KeyInfo, receipt: string): KeyShare {
    const role = parties.find(({ peerId }) => peerId === this.#deps.self)?.role;
    if (role === 'persistent' || role === 'temporary') {
      throw new BzzzError('REFUSED_BY_POLICY', `this node is a ${role} party of key ${name}`, {
        why: 'only a delegate hands its share to its operator',
        details: { rule: 'role' },
      });
    }
    const share = this.memory.lend(keyId, receipt);
    if (share === undefined) {
      throw new BzzzError('NOT_FOUND', `no share of key ${name} is held for its operator`, {
        why: 'it is handed out once, at most 15 minutes after the key was made',
        hint: 'look for the file that it was written to; if there is none, make a new key',
      });
    }
    this.#standing.set(keyId, 'none');
    return share;
  }

  /**
   * @param written whether the operator's file is complete. @throws CONFLICT: it was lent again.
   */
  endLoan({ keyId, name }: KeyInfo, receipt: string, written: boolean): void {
    const signs = this.memory.endLoan(keyId, receipt, written);
    if (signs === undefined) {
      throw new BzzzError('CONFLICT', `the share of key ${name} was taken again meanwhile`, {
        hint: 'use the file that the later `bzzz key share` wrote',
      });
    }
    if (signs) this.#standing.set(keyId, 'active');
  }

  /**
   * Destroys all of this node's shares of a key, also in the database files. @throws DISK_FAILED.
   */
  async wipe(entry: KeyEntry): Promise<void> {
    this.#forget(entry.key.keyId);
    const taken = this.memory.take(entry.key.keyId);
    if (taken !== undefined) wipe(taken.signingShare);
    const { keystore, stops } = this.#deps;
    await this.#changes.run(entry.key.keyId, async () => {
      await this.pending.eraseBefore(entry.key.keyId, Infinity);
      await keystore.dropActive(entry.key.keyId);
      await stops.wipe(entry.key.keyId);
    });
    await this.update(entry);
    await keystore.erasure.swept();
  }

  /** The keys among these of which this node has a share, or should have one and has not wiped it. */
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

  async #update({ key, retirement, isRestored }: KeyEntry): Promise<ShareStanding> {
    const { self, keystore } = this.#deps;
    const { keyId, sid, epoch, parties } = key;
    const party = parties.find(({ peerId }) => peerId === self);
    const isParty = party !== undefined;
    this.#linkOnDisk.delete(keyId);
    if (isParty && isInMemoryOnly(party.role)) return this.#updateInMemory(key, party.role);
    let now: ShareStanding;
    try {
      await this.pending.displaceRival(key);
      const point = party && key.verifyingShares[party.index - 1];
      const isActive =
        (await this.#activate(sid, keyId)) ||
        (point !== undefined &&
          epoch > 0 &&
          (await this.#activate(displacedId(keyId, point), keyId)));
      const held = isActive ? await keystore.activeEpoch(keyId) : undefined;
      if (held !== undefined && !isParty && held < epoch) await keystore.dropActive(keyId);
      if (!isParty) await this.#deps.stops.wipe(keyId);
      if (isParty && this.isStopped(keyId)) {
        // A reshare that ran when the key was stopped may have stored a new share.
        await keystore.disable(keyId);
        now = 'stopped';
      } else if (!isParty || (held === undefined && retirement !== undefined)) now = 'none';
      else if (held === undefined) now = 'lost';
      else if (held !== epoch) now = 'stale';
      else now = isRestored ? 'stopped' : 'active';
    } catch (thrown) {
      const error = toBzzzError(thrown, 'DISK_FAILED');
      if (error.code !== 'SHARE_CORRUPT') throw error;
      now = isParty ? 'lost' : 'none';
    }
    this.#linkOnDisk.set(keyId, sid);
    this.#note(key, now);
    const left = await this.pending.eraseBefore(keyId, epoch);
    if (left.some((pending) => pending.epoch === epoch)) this.#rivals.add(keyId);
    else this.#rivals.delete(keyId);
    return now;
  }

  #updateInMemory(key: KeyInfo, role: Role): ShareStanding {
    const { emit } = this.#deps;
    const { keyId, name } = key;
    const gone = (): void => {
      this.#standing.set(keyId, 'none');
      emit('key.share-expired', { keyId, name });
    };
    const now = this.memory.activate(key, role, gone) ? 'active' : 'none';
    this.#standing.set(keyId, now);
    return now;
  }

  /** @returns whether the key has an active share now. */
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

  #note({ keyId, name, epoch }: KeyEntry['key'], now: ShareStanding): void {
    const before = this.#standing.get(keyId);
    this.#standing.set(keyId, now);
    if (before === now || (now !== 'stale' && now !== 'lost')) return;
    const { logger, emit, self } = this.#deps;
    const what = now === 'lost' ? 'is gone' : `is older than its epoch ${epoch}`;
    logger.error(
      { keyId, name, epoch, hint: `\`bzzz key repair ${name} ${self}\` rebuilds it` },
      `the share of key ${name} ${what}`,
    );
    emit(`key.${now}`, { keyId, name, epoch });
  }
}
