/**
 * This host's recovery list and pass. Only the host's owner changes them, and nothing here depends
 * on the roster or on a peer's announcements, which a thief of identity keys controls.
 *
 * A key is protected once the list covers all its holders. If it later has an unlisted holder, it
 * is pinned as protected until the owner empties the list. While the list is lost, every key counts
 * as protected.
 * @module
 */

import { z } from 'zod';
import type { ClusterId, KeyId, PeerId } from '../../base/brands.ts';
import { decode, encode, field } from '../../base/codec.ts';
import { BzzzError } from '../../base/errors.ts';
import { UNLOCK_COMMAND } from '../../base/hints.ts';
import { Listeners } from '../../base/listeners.ts';
import type { Cancel, Clock, KeyValue, KeyValueOp, KeyValueRow, Logger } from '../../base/ports.ts';
import { SerialQueue } from '../../base/serial-queue.ts';
import type { Secret } from '../../threshold/secret.ts';
import type { Party } from '../types.ts';
import { expiryOf, type IssuedPass, PASS_BYTES, passProof, passProofProblem } from './pass.ts';
import { MAX_RECOVERY_LIST_BYTES, type RecoveryEntry } from './recovery-list.ts';
import type { Sealer } from './seal.ts';

/** The table with the list and the pinned keys. Backups include all its rows. */
export const RECOVERY_TABLE = 'recovery';
const LIST_ROW = 'list';
const PIN_PREFIX = 'k/';
/** Set by `bzzz salvage`, until the owner sets or clears the list. */
const LOST_ROW = 'lost';
/** The table and row of a pass that must survive a restart. Backups exclude it. */
const STORED_PASS = 'pass';

const rowSchema = z.array(
  z.object({ peerId: field.peerId, recipient: z.string(), passKey: z.string() }),
);

export interface ProtectionDeps {
  /** The root of the store. */
  readonly store: KeyValue;
  readonly keystore: {
    wrap(secret: Secret, context: Uint8Array): Uint8Array;
    unwrap(wrapped: Uint8Array, context: Uint8Array): Secret | undefined;
  };
  readonly sealer: Sealer;
  readonly clusterId: ClusterId;
  readonly self: PeerId;
  readonly clock: Clock;
  readonly log: Logger;
}

interface HeldKey {
  readonly keyId: KeyId;
  readonly parties: readonly { readonly peerId: PeerId }[];
}

type Holders = Pick<HeldKey, 'parties'>;
type List = ReadonlyMap<PeerId, RecoveryEntry>;

const byPeer = (entries: readonly RecoveryEntry[]): List =>
  new Map(entries.map((entry) => [entry.peerId, entry]));

/** Whether a list includes every holder of a key. */
export const covers = (
  list: Pick<ReadonlySet<PeerId>, 'size' | 'has'>,
  { parties }: Holders,
): boolean => list.size > 0 && parties.every(({ peerId }) => list.has(peerId));

const pin = (keyId: KeyId): KeyValueOp => ({
  type: 'put',
  key: PIN_PREFIX + keyId,
  value: Uint8Array.of(1),
});

/**
 * Returns the list in the rows of {@link RECOVERY_TABLE}.
 * @throws STORE_CORRUPT, because ignoring a damaged list would end the protection.
 */
export function readRecoveryList(rows: readonly KeyValueRow[]): RecoveryEntry[] {
  const row = rows.find(([key]) => key === LIST_ROW)?.[1];
  try {
    return row ? decode('recovery list', rowSchema, row, MAX_RECOVERY_LIST_BYTES) : [];
  } catch (cause) {
    throw new BzzzError('STORE_CORRUPT', 'the stored recovery list is corrupt', { cause });
  }
}

const pinsIn = (rows: readonly KeyValueRow[]): Set<KeyId> =>
  new Set(
    rows.flatMap(([key]) =>
      key.startsWith(PIN_PREFIX) ? (key.slice(PIN_PREFIX.length) as KeyId) : [],
    ),
  );

/** The keys that the rows of {@link RECOVERY_TABLE} do not protect. */
export function unprotectedAmong<K extends HeldKey>(
  keys: readonly K[],
  rows: readonly KeyValueRow[],
): K[] {
  const [list, pins] = [byPeer(readRecoveryList(rows)), pinsIn(rows)];
  return keys.filter((key) => !covers(list, key) && !pins.has(key.keyId));
}

/** @param table the namespace {@link RECOVERY_TABLE}. */
export const markListLost = (table: KeyValue): Promise<void> =>
  table.batch([
    { type: 'del', key: LIST_ROW },
    { type: 'put', key: LOST_ROW, value: Uint8Array.of(1) },
  ]);

export const LOST_LIST_HINT =
  'run `bzzz recovery set FILE` with your own list, or `bzzz recovery clear` to continue without one';

/** Sessions forward only an error's message, so the message includes the remedy. */
export const passRequired = (host: string): BzzzError =>
  new BzzzError(
    'REFUSED_BY_POLICY',
    `${host} needs a pass; run \`${UNLOCK_COMMAND}\` on that host`,
    {
      why: 'the key is protected, so an identity key alone cannot obtain a share',
      hint: `unlock ${host} with its recovery key, and repeat this command within an hour`,
      details: { rule: 'pass' },
    },
  );

export const notAuthenticated = (host: string, by: string, problem: string): BzzzError =>
  new BzzzError('REFUSED_BY_POLICY', `${by} cannot authenticate ${host}: ${problem}`, {
    why: 'the key is protected, so an identity key alone cannot obtain a share',
    hint: `run \`bzzz recovery set FILE\` with your own list on both hosts, and then \`${UNLOCK_COMMAND}\` on ${host}`,
  });

export class Protection {
  readonly #deps: ProtectionDeps;
  readonly #writes = new SerialQueue();
  readonly #changes: Listeners;
  readonly #unlocks: Listeners;
  readonly #pinned: Set<KeyId>;
  #list: List;
  #isListLost: boolean;
  #pass: (IssuedPass & { readonly cancelExpiry: Cancel }) | undefined;

  private constructor(deps: ProtectionDeps, rows: readonly KeyValueRow[]) {
    this.#deps = deps;
    this.#changes = new Listeners(deps.log);
    this.#unlocks = new Listeners(deps.log);
    this.#list = byPeer(readRecoveryList(rows));
    this.#pinned = pinsIn(rows);
    this.#isListLost = this.#list.size === 0 && rows.some(([key]) => key === LOST_ROW);
  }

  /** @throws STORE_CORRUPT. */
  static async open(deps: ProtectionDeps): Promise<Protection> {
    const rows = await Array.fromAsync(deps.store.sub(RECOVERY_TABLE).entries());
    const protection = new Protection(deps, rows);
    if (protection.#list.size === 0) return protection;
    await deps.sealer.load?.();
    await protection.#loadPass();
    return protection;
  }

  get list(): readonly RecoveryEntry[] {
    return [...this.#list.values()];
  }

  get isListLost(): boolean {
    return this.#isListLost;
  }

  /** False on a host that protects no key, because it has no list and has not lost one. */
  get isEnabled(): boolean {
    return this.#list.size > 0 || this.#isListLost;
  }

  recipientOf(peer: PeerId): string | undefined {
    return this.#list.get(peer)?.recipient;
  }

  /**
   * @param after the holders after a reshare or recovery. The list may already lack a departing
   * holder, and the new shares must still be protected from the start.
   */
  isProtected(key: HeldKey, after: Holders = key): boolean {
    return this.#isListLost || this.#isCovered(key) || covers(this.#list, after);
  }

  #isCovered(key: HeldKey): boolean {
    return covers(this.#list, key) || this.#pinned.has(key.keyId);
  }

  unlisted(peers: readonly PeerId[]): PeerId[] {
    return peers.filter((peer) => !this.#list.has(peer));
  }

  /** @throws REFUSED_BY_POLICY if the key is protected and one of `hosts` is not listed. */
  requireListed(
    key: HeldKey,
    hosts: readonly PeerId[],
    nameOf: (peer: PeerId) => string = String,
  ): void {
    if (this.isProtected(key)) this.#requireAll(hosts, nameOf);
  }

  /**
   * Checks the holders of a new key. Without a line for each persistent one, the key would be
   * unprotected, and snapshots would lack a share.
   * @throws REFUSED_BY_POLICY if this host has a list, and it lacks one of them.
   */
  requireFirstHoldersListed(
    parties: readonly Pick<Party, 'peerId' | 'role'>[],
    nameOf: (peer: PeerId) => string = String,
  ): void {
    const persistent = parties.flatMap(({ peerId, role }) => (role === 'persistent' ? peerId : []));
    if (this.#list.size > 0) this.#requireAll(persistent, nameOf);
  }

  #requireAll(hosts: readonly PeerId[], nameOf: (peer: PeerId) => string): void {
    const [missing] = this.unlisted(hosts);
    if (missing === undefined) return;
    throw new BzzzError(
      'REFUSED_BY_POLICY',
      `${nameOf(missing)} is not on the recovery list of ${nameOf(this.#deps.self)}; add it with \`bzzz recovery add FILE\``,
      {
        why: 'only listed hosts can receive a share of a protected key',
        hint: 'copy your own list, with its line from `bzzz recovery keygen`, to every host, and add it there',
      },
    );
  }

  /** Like {@link requireListed}, for the holders that a reshare adds. */
  requireNewHoldersListed(key: HeldKey, target: Holders, nameOf?: (peer: PeerId) => string): void {
    const holders = key.parties.map(({ peerId }) => peerId);
    const added = target.parties.flatMap(({ peerId }) => (holders.includes(peerId) ? [] : peerId));
    this.requireListed(key, added, nameOf);
  }

  /**
   * Replaces the list. The caller must be the host's owner.
   * @param entries must have passed `checkRecoveryList`.
   * @param keys all known keys. Those that are protected stay so, unless the new list is empty.
   * @throws DISK_FAILED.
   */
  async setList(entries: readonly RecoveryEntry[], keys: readonly HeldKey[] = []): Promise<void> {
    const plain = entries.map(({ peerId, recipient, passKey }) => ({ peerId, recipient, passKey }));
    await this.#deps.sealer.load?.();
    await this.#writes.run(async () => {
      const list = byPeer(plain);
      const isEmpty = list.size === 0;
      const pins = keys.filter((key) => !isEmpty && this.#isCovered(key) && !covers(list, key));
      const ops = pins.map(({ keyId }) => pin(keyId));
      ops.push({ type: 'del', key: LOST_ROW });
      if (isEmpty) {
        ops.push({ type: 'del', key: LIST_ROW });
        for (const keyId of this.#pinned) ops.push({ type: 'del', key: PIN_PREFIX + keyId });
      } else ops.push({ type: 'put', key: LIST_ROW, value: encode(plain) });
      await this.#deps.store.sub(RECOVERY_TABLE).batch(ops, { sync: true });
      this.#list = list;
      this.#isListLost = false;
      if (isEmpty) this.#pinned.clear();
      for (const { keyId } of pins) this.#pinned.add(keyId);
    });
    if (this.#pass && this.#ownPassProblem(this.#pass) !== undefined) await this.#dropPass();
    this.#changes.emit();
  }

  /** Must complete before a key's new state is stored, so that no certificate ends the protection. */
  async keepProtected(before: HeldKey, after: HeldKey): Promise<void> {
    if (this.#list.size === 0) return;
    await this.#writes.run(async () => {
      if (this.isProtected(before)) await this.#pin(after);
    });
  }

  /** Protects a key although the list may lack one of its holders. */
  pin(key: HeldKey): Promise<void> {
    return this.#writes.run(() => this.#pin(key));
  }

  async #pin(key: HeldKey): Promise<void> {
    if (this.#list.size === 0 || this.isProtected(key)) return;
    await this.#deps.store.sub(RECOVERY_TABLE).batch([pin(key.keyId)], { sync: true });
    this.#pinned.add(key.keyId);
  }

  /** Calls `listener` after each {@link setList}. */
  onChange(listener: () => void): Cancel {
    return this.#changes.add(listener);
  }

  onUnlock(listener: () => void): Cancel {
    return this.#unlocks.add(listener);
  }

  /**
   * Uses a pass until it expires. Takes ownership of the secret, which must have 32 bytes.
   * @param options.persist keeps the pass across restarts, encrypted like a share.
   * @throws REFUSED_BY_POLICY, DISK_FAILED.
   */
  async unlock(
    pass: Uint8Array,
    oneTimeSecret: Secret,
    options: { readonly persist?: boolean } = {},
  ): Promise<void> {
    using secret = oneTimeSecret;
    const why = this.#ownPassProblem({ pass, oneTimeSecret });
    if (why !== undefined) {
      throw new BzzzError('REFUSED_BY_POLICY', 'cannot unlock this host', {
        why,
        hint: "use this host's own recovery key, or list a new one with `bzzz recovery set FILE` on every host",
      });
    }
    if (options.persist) {
      const row = Uint8Array.of(...pass, ...this.#deps.keystore.wrap(secret, pass));
      await this.#deps.store.sub(STORED_PASS).put(STORED_PASS, row, { sync: true });
    }
    this.#usePass(pass, secret.copy());
    this.#unlocks.emit();
  }

  /** The wall-clock time at which this host's pass expires, or undefined if it has none. */
  get unlockedUntilMs(): number | undefined {
    return this.#validPass()?.expiresMs;
  }

  /** @param digest a tagged hash that states the purpose of the proof. */
  proveWithPass(digest: Uint8Array): Uint8Array | undefined {
    const pass = this.#validPass();
    return pass && passProof(pass, digest);
  }

  /** Returns the reason why a host's proof is invalid, or undefined if it is valid. */
  passProblem(host: PeerId, digest: Uint8Array, proof: Uint8Array): string | undefined {
    const { clusterId, clock } = this.#deps;
    const passKey = this.#list.get(host)?.passKey;
    if (passKey === undefined) return 'the host is not on the recovery list';
    return passProofProblem(passKey, { clusterId, host, nowMs: clock.wallMs() }, digest, proof);
  }

  /** Wipes the pass from memory. */
  close(): void {
    this.#pass?.cancelExpiry();
    this.#pass?.oneTimeSecret.wipe();
    this.#pass = undefined;
  }

  /** Checks the wall clock too, because timers do not advance while a host is suspended. */
  #validPass(): IssuedPass | undefined {
    return this.#pass && this.#deps.clock.wallMs() < this.#pass.expiresMs ? this.#pass : undefined;
  }

  #ownPassProblem(pass: Omit<IssuedPass, 'expiresMs'>): string | undefined {
    const probe = new Uint8Array();
    return this.passProblem(this.#deps.self, probe, passProof(pass, probe));
  }

  #usePass(pass: Uint8Array, oneTimeSecret: Secret): void {
    const { clock } = this.#deps;
    this.close();
    const expiresMs = expiryOf(pass);
    const cancelExpiry = clock.after(expiresMs - clock.wallMs(), () => void this.#dropPass());
    this.#pass = { pass, oneTimeSecret, expiresMs, cancelExpiry };
  }

  /** A change of passphrase makes the stored pass unreadable. The owner then unlocks again. */
  async #loadPass(): Promise<void> {
    const { store, keystore } = this.#deps;
    const row = await store.sub(STORED_PASS).get(STORED_PASS);
    if (row === undefined) return;
    const pass = new Uint8Array(row.subarray(0, PASS_BYTES));
    using oneTimeSecret = keystore.unwrap(row.subarray(PASS_BYTES), pass);
    if (oneTimeSecret && this.#ownPassProblem({ pass, oneTimeSecret }) === undefined)
      this.#usePass(pass, oneTimeSecret.copy());
    else await this.#dropPass();
  }

  async #dropPass(): Promise<void> {
    const { store, log } = this.#deps;
    this.close();
    try {
      await store.sub(STORED_PASS).del(STORED_PASS, { retry: true });
    } catch (err) {
      log.debug({ err }, 'could not delete an invalid pass; the next startup retries');
    }
  }
}
