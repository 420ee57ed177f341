/**
 * The seals of each key that this host stores: the last whole set, and each holder's latest receipt.
 * The receipts let a snapshot cover a key whose current state not every holder has confirmed.
 *
 * Only {@link SealStore.settle} replaces a set, and only {@link SealStore.wipe} deletes it. A share is
 * encrypted once for each recipient, and a receipt that says nothing new causes no write.
 * @module
 */
import type { KeyId, PeerId, SessionId } from '../../base/brands.ts';
import { equalBytes, taggedHashHex } from '../../base/bytes.ts';
import { errorText } from '../../base/errors.ts';
import { CHECK_DISK } from '../../base/hints.ts';
import { KeyQueue } from '../../base/key-queue.ts';
import type { KeyShare } from '../../threshold/types.ts';
import { isHolder, type KeyEntry } from '../keys/key-entry.ts';
import { type LinkRef, linkRef } from '../keys/links.ts';
import { sealShare } from '../protection/seal.ts';
import type { KeyInfo } from '../types.ts';
import { type ClaimedSeal, requiredHolders } from './receipt.ts';
import { RECEIPTS, SETS } from './seal-rows.ts';
import { createSet, type HolderSeal, type SealSet, sealIn } from './seal-set.ts';
import { COVERAGE_BYTES } from './seal-wire.ts';
import type { SealDeps } from './types.ts';

type OwnSeal = Omit<ClaimedSeal, 'hostSeals'>;

const isSame = (a: HolderSeal, b: HolderSeal | undefined): b is HolderSeal =>
  a.link === b?.link &&
  a.config === b.config &&
  a.recipient === b.recipient &&
  a.needsRefresh === b.needsRefresh &&
  equalBytes(a.seal, b.seal);

/** What the assessment needs to know about a stored set. */
interface SetSummary {
  readonly link: LinkRef;
  readonly recipients: ReadonlyMap<PeerId, string>;
  readonly needsRefresh: boolean;
}

export class SealStore {
  readonly #deps: SealDeps;
  readonly #onStored: (keyId: KeyId) => void;
  readonly #latest = new Map<KeyId, Map<PeerId, HolderSeal>>();
  /** The receipts in `#latest` that are not on disk. */
  readonly #unsaved = new WeakSet<HolderSeal>();
  readonly #sets = new Map<KeyId, SetSummary>();
  readonly #own = new Map<KeyId, OwnSeal & { readonly link: SessionId }>();
  /** Each key's link, if the key has been protected ever since this host stored that link. */
  readonly #protectedLinks = new Map<KeyId, SessionId>();
  readonly #queue = new KeyQueue();

  constructor(deps: SealDeps, onStored: (keyId: KeyId) => void) {
    this.#deps = deps;
    this.#onStored = onStored;
  }

  async load(): Promise<void> {
    const { seals: kv, self, log } = this.#deps;
    for await (const [keyId, { link, set }] of SETS.all(kv, log)) {
      const seals = set.receipts.map(sealIn);
      this.#summarize(keyId as KeyId, link, seals);
      for (const seal of seals) this.#index(keyId as KeyId, seal);
    }
    for await (const [id, receipt] of RECEIPTS.all(kv, log))
      this.#index(id.split('/')[0] as KeyId, sealIn(receipt));
    for (const [keyId, seals] of this.#latest) {
      const own = seals.get(self);
      if (own === undefined) continue;
      this.#own.set(keyId, own);
      if (!own.needsRefresh) this.#protectedLinks.set(keyId, own.link);
    }
  }

  /** Must be called for each key at startup, and when the key or the recovery list changes. */
  track(key: KeyInfo, isNewLink: boolean): void {
    if (!this.#deps.protection.isProtected(key)) this.#protectedLinks.delete(key.keyId);
    else if (isNewLink) this.#protectedLinks.set(key.keyId, key.sid);
  }

  /** Returns the seal of this host's verified share. The caller keeps the share. */
  ownSeal(key: KeyInfo, share: KeyShare, recipient: string): Promise<OwnSeal> {
    const { keyId, sid: link, suite } = key;
    return this.#queue.run(keyId, async () => {
      const known = this.#own.get(keyId);
      const seal =
        known?.link === link && known.recipient === recipient
          ? known.seal
          : await sealShare(this.#deps.sealer, recipient, { keyId, link, suite, share });
      const own = { recipient, seal, needsRefresh: this.#protectedLinks.get(keyId) !== link };
      this.#own.set(keyId, { ...own, link });
      return own;
    });
  }

  /** Keeps a verified receipt. If the disk is full, it still serves snapshots from memory. */
  record(keyId: KeyId, seal: HolderSeal): Promise<void> {
    const { seals: kv, keyring, stops, log } = this.#deps;
    return this.#queue.run(keyId, async () => {
      const entry = keyring.byId(keyId);
      if (entry?.key.sid !== seal.link || entry.retirement !== undefined) return;
      const known = this.#latest.get(keyId)?.get(seal.holder);
      const isKnown = isSame(seal, known) && seal.hostSeals.join() === known.hostSeals.join();
      if (isKnown && !this.#unsaved.has(known)) return;
      this.#index(keyId, seal);
      this.#unsaved.add(seal);
      // `key retire --wipe` may have run before the other holders agreed.
      if (stops.reason(keyId) === 'retired') return;
      try {
        await kv.batch([RECEIPTS.put(`${keyId}/${seal.holder}`, seal.receipt)]);
        this.#unsaved.delete(seal);
      } catch (thrown) {
        log.warn({ keyId, hint: CHECK_DISK }, `failed to store a seal: ${errorText(thrown)}`);
      }
    });
  }

  /**
   * Durably stores the set of a link that every holder has just confirmed.
   * @returns false if old shares must stay, because a protected key has no whole set of that link.
   * @throws DISK_FAILED.
   */
  settle(keyId: KeyId, link: SessionId): Promise<boolean> {
    const { seals: kv, keyring, protection, stops } = this.#deps;
    return this.#queue.run(keyId, async () => {
      const entry = keyring.byId(keyId);
      if (entry?.key.sid !== link) return false;
      const { key } = entry;
      if (this.missing(key).length > 0) return !protection.isProtected(key);
      const seals = this.current(key);
      const before = (await this.stored(keyId))?.receipts.map(sealIn) ?? [];
      if (seals.every((seal, i) => isSame(seal, before[i]))) return true;
      // As in `record`, the write could undo `key retire --wipe`.
      if (stops.reason(keyId) === 'retired') return false;
      const latest = this.#latest.get(keyId);
      const former = [...(latest?.keys() ?? [])].filter((peer) => !isHolder(key, peer));
      const put = SETS.put(keyId, { link: linkRef(key), set: createSet(entry, seals) });
      const deletes = former.map((peer) => RECEIPTS.del(`${keyId}/${peer}`));
      await kv.batch([put, ...deletes], { sync: true });
      for (const peer of former) latest?.delete(peer);
      this.#summarize(keyId, linkRef(key), seals);
      this.#onStored(keyId);
      return true;
    });
  }

  /**
   * Deletes a key's seals, and waits until they are purged from the database files.
   * @throws DISK_FAILED.
   */
  wipe(keyId: KeyId): Promise<void> {
    const { seals: kv, keystore } = this.#deps;
    return this.#queue.run(keyId, async () => {
      const holders = [...(this.#latest.get(keyId)?.keys() ?? [])];
      if (holders.length === 0) return;
      const ops = [SETS.del(keyId), ...holders.map((peer) => RECEIPTS.del(`${keyId}/${peer}`))];
      await keystore.erasure.destroy(() => kv.batch(ops, { sync: true }));
      for (const index of [this.#latest, this.#sets, this.#own]) index.delete(keyId);
      await keystore.erasure.swept();
    });
  }

  async stored(keyId: KeyId): Promise<SealSet | undefined> {
    return (await SETS.get(this.#deps.seals, keyId, this.#deps.log))?.set;
  }

  /** Returns the seals of the current link as a set, followed by the stored set of another link. */
  async sets(entry: KeyEntry): Promise<readonly SealSet[]> {
    const { key, retirement } = entry;
    const seals = this.current(key);
    const summary = this.#sets.get(key.keyId);
    // The usual case needs no disk read: the stored set has nothing that the latest receipts lack.
    if (!retirement && summary?.link.sid === key.sid && seals.length >= summary.recipients.size)
      return [createSet(entry, seals)];
    const stored = await SETS.get(this.#deps.seals, key.keyId, this.#deps.log);
    if (retirement !== undefined) return stored === undefined ? [] : [stored.set];
    // A new host seal does not rewrite the stored set, so only the latest receipts name it.
    const renewed = (stored?.set.receipts ?? []).map(sealIn).map((seal) => {
      const latest = this.#latest.get(key.keyId)?.get(seal.holder);
      return isSame(seal, latest) ? latest : seal;
    });
    if (stored?.link.sid === key.sid && seals.length < renewed.length)
      return [createSet(entry, renewed)];
    const receipts = renewed.map(({ receipt }) => receipt);
    return [
      ...(seals.length > 0 ? [createSet(entry, seals)] : []),
      ...(stored !== undefined && stored.link.sid !== key.sid ? [{ ...stored.set, receipts }] : []),
    ];
  }

  /** The seals of a link, in index order. Some may be for a recipient that has been replaced. */
  current(key: KeyInfo): readonly HolderSeal[] {
    return requiredHolders(key)
      .flatMap((peer) => this.#latest.get(key.keyId)?.get(peer) ?? [])
      .filter(({ link }) => link === key.sid);
  }

  /** The holders without a seal of a link for their listed recipient. */
  missing(key: KeyInfo): readonly PeerId[] {
    const { protection } = this.#deps;
    const valid = this.current(key).filter((s) => s.recipient === protection.recipientOf(s.holder));
    return requiredHolders(key).filter((peer) => !valid.some(({ holder }) => holder === peer));
  }

  /** Describes the stored set if it has the key's holders, threshold and listed recipients. */
  matchingSet(key: KeyInfo): SetSummary | undefined {
    const set = this.#sets.get(key.keyId);
    const holders = requiredHolders(key);
    if (set?.link.threshold !== key.threshold || set.recipients.size !== holders.length)
      return undefined;
    const isListed = ([peer, recipient]: [PeerId, string]): boolean =>
      holders.includes(peer) && recipient === this.#deps.protection.recipientOf(peer);
    return [...set.recipients].every(isListed) ? set : undefined;
  }

  /** Identifies a key with its holders, rules and recipients. A refresh does not change it. */
  coverage({ key, configHash }: KeyEntry): string {
    const recipients = key.parties.map(
      (one) => this.#deps.protection.recipientOf(one.peerId) ?? '',
    );
    const hash = taggedHashHex('bzzz/snapshot/coverage/1', key.keyId, configHash, ...recipients);
    return hash.slice(0, 2 * COVERAGE_BYTES);
  }

  /** The hashes of host seals, newest first, in a host's latest receipt for each key that it holds. */
  namedHostSeals(host: PeerId): readonly (readonly string[])[] {
    return this.#deps.keyring.list().flatMap(({ key, retirement }) => {
      const latest = this.#latest.get(key.keyId)?.get(host);
      return latest && retirement === undefined && isHolder(key, host) ? [latest.hostSeals] : [];
    });
  }

  #index(keyId: KeyId, seal: HolderSeal): void {
    this.#latest.set(keyId, (this.#latest.get(keyId) ?? new Map()).set(seal.holder, seal));
  }

  #summarize(keyId: KeyId, link: LinkRef, seals: readonly HolderSeal[]): void {
    this.#sets.set(keyId, {
      link,
      recipients: new Map(seals.map(({ holder, recipient }) => [holder, recipient])),
      needsRefresh: seals.some(({ needsRefresh }) => needsRefresh),
    });
  }
}
