/**
 * The shares with which this host can take part in `key recover`: those on its disk, and those that
 * its owner has supplied from its own backup files. The latter stay in memory, and never sign.
 *
 * A share counts only for a link in a state that this host has applied, now or before a backup. A
 * link from a peer is not enough, even if the share matches it.
 * @module
 */
import type { KeyId } from '../../../base/brands.ts';
import type { Cancel } from '../../../base/ports.ts';
import { suiteOf } from '../../../threshold/suites/index.ts';
import type { KeyShare } from '../../../threshold/types.ts';
import { currentLink, type KeyHistory, keyOf, reopenHistory } from '../../certificate/history.ts';
import { earlierStates } from '../../certificate/recovery.ts';
import { sameHolders } from '../../key-config.ts';
import { matchesLink } from '../../keys/links.ts';
import { copyShare } from '../../keys/sharefile.ts';
import type { SuppliedShare } from '../../keys/supplied-share.ts';
import type { Challenge } from '../../redundancy/receipt.ts';
import { badRequest } from '../../runtime/plan.ts';
import type { Services } from '../../runtime/services.ts';
import type { KeyInfo } from '../../types.ts';
import { inventoryDigest } from './recovery-wire.ts';

/** How long a consent to a recovery, and a share from a backup file, are kept. */
export const RECOVERY_TTL_MS = 3_600_000;

interface Supply {
  readonly shares: readonly { readonly state: KeyHistory; readonly share: KeyShare }[];
  readonly cancelExpiry: Cancel;
}

/** `recovery unlock` supplies shares from seals, and `key recover --from` supplies them from files. */
const ORIGINS = ['seals', 'files'] as const;
type Origin = (typeof ORIGINS)[number];

export class RecoveryShares {
  readonly #services: Services;
  readonly #supplies = { seals: new Map<KeyId, Supply>(), files: new Map<KeyId, Supply>() };

  constructor(services: Services) {
    this.#services = services;
  }

  get timers(): number {
    return this.#supplies.seals.size + this.#supplies.files.size;
  }

  /**
   * Verifies and copies shares. They replace those supplied earlier from the same origin, so a file
   * with other epochs does not undo `recovery unlock`.
   * @throws BAD_REQUEST unless each is this host's share of this key; BAD_MESSAGE.
   */
  supply({ keyId, name }: KeyInfo, supplied: readonly SuppliedShare[], origin: Origin): void {
    const { self, clusterId, deps } = this.#services;
    const { suites, clock } = deps;
    const verified = supplied.map(({ certificate, config, share }) => {
      const state = reopenHistory(certificate, config, { clusterId, suites });
      const key = keyOf(state);
      const isOwn =
        key.keyId === keyId &&
        sameHolders(config, key) &&
        matchesLink(share, key, suiteOf(key.suite, suites), self);
      if (isOwn) return { state, share };
      throw badRequest(
        `a supplied share is not this host's share of key ${name}`,
        "on each host, use only that host's own backup files",
      );
    });
    this.discard(keyId, [origin]);
    this.#supplies[origin].set(keyId, {
      shares: verified.map(({ state, share }) => ({ state, share: copyShare(share) })),
      cancelExpiry: clock.after(RECOVERY_TTL_MS, () => this.discard(keyId, [origin])),
    });
  }

  /** Wipes a key's supplied shares. */
  discard(keyId: KeyId, origins: readonly Origin[] = ORIGINS): void {
    for (const origin of origins) {
      const supply = this.#supplies[origin].get(keyId);
      supply?.cancelExpiry();
      for (const { share } of supply?.shares ?? []) share.signingShare.wipe();
      this.#supplies[origin].delete(keyId);
    }
  }

  close(): void {
    for (const origin of ORIGINS)
      for (const keyId of [...this.#supplies[origin].keys()]) this.discard(keyId);
  }

  /** Whether the key is retired here, or was in one of the supplied backups. */
  isRetired(keyId: KeyId): boolean {
    return (
      this.#services.deps.keyring.get(keyId).retirement !== undefined ||
      this.#supplied(keyId).some(({ state }) => state.retired !== undefined)
    );
  }

  /** Returns one state for each link of which this host has a verified share, newest first. */
  async states(keyId: KeyId): Promise<readonly KeyHistory[]> {
    const { keyring } = this.#services.deps;
    const entry = keyring.get(keyId);
    const applied = [entry, ...keyring.formerStates(keyId), ...this.#supplied(keyId)];
    // A share has no former state if the key's state was lost. The certificate may have its link.
    const all = [...applied.map(({ state }) => state), ...earlierStates(entry.state)];
    const held: KeyHistory[] = [];
    for (const states of Map.groupBy(all, (state) => currentLink(state).signed.sid).values()) {
      const state = states.reduce((a, b) => (b.changes.length > a.changes.length ? b : a));
      const share = await this.open(keyOf(state));
      share?.signingShare.wipe();
      if (share !== undefined) held.push(state);
    }
    return held.sort((a, b) => keyOf(b).epoch - keyOf(a).epoch);
  }

  /** Returns this host's verified share of a link. The caller wipes it. */
  async open(key: KeyInfo): Promise<KeyShare | undefined> {
    const supplied = this.#supplied(key.keyId).find(
      ({ state }) => currentLink(state).signed.sid === key.sid,
    );
    return supplied === undefined ? this.#services.shares.openAny(key) : copyShare(supplied.share);
  }

  /** Returns a share proof for one of {@link states}, unless the share has been erased since. */
  async prove(source: KeyHistory, challenge: Challenge): Promise<Uint8Array | undefined> {
    const { suites, random } = this.#services.deps;
    const key = keyOf(source);
    const share = await this.open(key);
    if (share === undefined) return undefined;
    using _owned = share.signingShare;
    const digest = inventoryDigest(challenge, source, share.index);
    return await suiteOf(key.suite, suites).proveShare(share, digest, random);
  }

  #supplied(keyId: KeyId): Supply['shares'] {
    return ORIGINS.flatMap((origin) => this.#supplies[origin].get(keyId)?.shares ?? []);
  }
}
