/**
 * Stores the bearer tokens that this host has issued. A token is valid on this host only. If tokens
 * were valid across the cluster, one host could use them to act on behalf of the
 * others. Only the hash of each secret is stored.
 *
 * | key | value |
 * | --- | --- |
 * | `<id>` | hash of the secret, name, permissions, and times of creation, last use and expiry |
 *
 * A restored token is *suspended* until the owner resumes it, because it may have been revoked after
 * the backup. Suspended tokens have their own namespace.
 *
 * Rotation creates a token with the same name and scopes, and shortens the life of the old one. The
 * *previous* secret moves to a third namespace, where it is valid only while its successor exists.
 * Backups omit previous secrets.
 * @module
 */

import { timingSafeEqual } from 'node:crypto';
import { z } from 'zod';
import type { KeyId } from '../base/brands.ts';
import { compareText, sha256, toHex } from '../base/bytes.ts';
import { coarseClock } from '../base/coarse-clock.ts';
import { decode, encode, field } from '../base/codec.ts';
import { durationText } from '../base/duration-text.ts';
import { BzzzError } from '../base/errors.ts';
import { isoTime } from '../base/iso-time.ts';
import { LIMITS } from '../base/limits.ts';
import { Listeners } from '../base/listeners.ts';
import type { Cancel, Env, KeyValue } from '../base/ports.ts';
import { SerialQueue } from '../base/serial-queue.ts';
import { every, Timer } from '../base/task.ts';
import { parseBearer, type TokenText } from '../base/token-text.ts';
import type { Grant, Permission, Rights, TokenGrant } from './scope.ts';

export const SUSPENDED_TOKENS = 'suspended-tokens';

export interface TokenStoreDeps extends Env {
  /** A namespace for this store alone. */
  readonly kv: KeyValue;
  /** The namespace {@link SUSPENDED_TOKENS}. */
  readonly suspendedKv: KeyValue;
  /** A namespace for the previous secrets of rotated tokens. */
  readonly rotatedKv: KeyValue;
}

export interface NewToken {
  readonly name: string;
  readonly may: readonly Permission[];
  readonly ttlMs: number;
}

/** A token's metadata, without its secret. */
export interface TokenInfo extends Omit<NewToken, 'ttlMs'> {
  readonly id: string;
  /** Times are wall-clock times in ms. */
  readonly createdMs: number;
  readonly expiresMs: number;
  /** Null before the first use. It is saved once a minute. */
  readonly usedMs: number | null;
  readonly isSuspended: boolean;
  /** For the previous secret of a rotated token, the id of the current one. */
  readonly successor?: string;
}

export interface Rotation {
  /** @default the lifetime of the old token */
  readonly ttlMs?: number | undefined;
  /** How long the old secret keeps working. It never outlives its own expiry, or the new secret. */
  readonly overlapMs: number;
}

/** A token with its secret, which cannot be retrieved later. */
export interface IssuedToken extends Pick<TokenText, 'id' | 'secret'> {
  readonly info: TokenInfo;
}

interface StoredGrant extends TokenGrant {
  readonly info: TokenInfo;
}

/** Returns the token behind a grant, unless the caller is local or anonymous. */
export const tokenOfGrant = (grant: Grant | StoredGrant): TokenInfo | undefined =>
  typeof grant === 'object' && 'info' in grant ? grant.info : undefined;

interface TokenEntry {
  info: TokenInfo;
  readonly hash: Uint8Array;
  /** Aborts the requests that use the token. */
  end: AbortController;
  /** Whether the time of last use has not been saved yet. */
  isDirty: boolean;
  /** Set while a revoked token is still on disk. */
  isRevoked?: true;
  /** The tokens of this name before the rotation that created this one, while it can be undone. */
  undo?: readonly { readonly entry: TokenEntry; readonly info: TokenInfo }[] | undefined;
}

const permission = z.discriminatedUnion('scope', [
  z.strictObject({ scope: z.enum(['read', 'replace', 'operate']) }),
  z.strictObject({
    scope: z.enum(['sign', 'decrypt']),
    key: field.hash<KeyId>().nullable(),
    name: z.string(),
  }),
  z.strictObject({ scope: z.literal('write'), address: z.string().nullable() }),
]);
const storedToken = z.strictObject({
  v: z.literal(1),
  hash: field.bytes(32),
  name: z.string(),
  may: z.array(permission),
  createdMs: field.uint,
  expiresMs: field.uint,
  usedMs: field.uint.nullable(),
});

const STORED_BYTES = 65_536;
const storedPrevious = z.strictObject({
  v: z.literal(1),
  successor: z.string(),
  token: field.bytesUpTo(STORED_BYTES),
});

/** If a token is rotated repeatedly, only this many of its previous secrets are kept. */
const MAX_PREVIOUS = 3;
/** How long an expired token is still listed and reported. */
const KEEP_EXPIRED_MS = 30 * 24 * 3_600_000;
const ID_BYTES = 8;
const SECRET_BYTES = 32;
const MIN_TTL_MS = 1_000;
/**
 * The interval for saving the times of last use, and for rechecking expiry in case the wall clock
 * has jumped.
 */
const SWEEP_MS = 60_000;
/** Unknown tokens are compared with this hash, so that they take as long to check as known ones. */
const DUMMY_HASH = sha256(new Uint8Array());

export const mayDecrypt = ({ may }: Pick<TokenInfo, 'may'>): boolean =>
  may.some(({ scope }) => scope === 'decrypt');

/** @throws BAD_MESSAGE. */
export const decodeToken = (bytes: Uint8Array): z.infer<typeof storedToken> =>
  decode('token', storedToken, bytes, STORED_BYTES);

const encodeToken = (
  { name, may, createdMs, expiresMs, usedMs }: TokenInfo,
  hash: Uint8Array,
): Uint8Array => encode({ v: 1, hash, name, may, createdMs, expiresMs, usedMs });

export class TokenStore {
  readonly #deps: TokenStoreDeps;
  readonly #entries: Map<string, TokenEntry>;
  readonly #stopSweep: Cancel;
  readonly #expiry: Timer;
  readonly #listeners = new Listeners();
  /** Keeps a resumption from interleaving with another change of the same token or name. */
  readonly #changes = new SerialQueue();

  private constructor(deps: TokenStoreDeps, entry: Map<string, TokenEntry>) {
    this.#deps = deps;
    this.#entries = entry;
    this.#expiry = new Timer(deps.clock);
    this.#stopSweep = every(coarseClock(deps.clock), SWEEP_MS, () => {
      this.#expire();
      void this.#changes.run(() => this.#saveLastUses());
    });
    this.#expire();
  }

  /** @throws DISK_FAILED; BAD_MESSAGE if a stored token is corrupt. */
  static async open(deps: TokenStoreDeps): Promise<TokenStore> {
    const entry = new Map<string, TokenEntry>();
    const activeNames = new Set<string>();
    for (const kv of [deps.kv, deps.suspendedKv]) {
      const isSuspended = kv === deps.suspendedKv;
      for await (const [id, bytes] of kv.entries()) {
        const { v: _, hash, ...stored } = decodeToken(bytes);
        // An active token hides a suspended one of its name. Both exist after an interrupted
        // resumption or replacement.
        if (!isSuspended) activeNames.add(stored.name);
        else if (activeNames.has(stored.name)) continue;
        const info = { id, ...stored, isSuspended };
        entry.set(id, { info, hash, end: new AbortController(), isDirty: false });
      }
    }
    for await (const [id, bytes] of deps.rotatedKv.entries()) {
      const { successor, token } = decode('token', storedPrevious, bytes, 2 * STORED_BYTES);
      // The rotation or the revocation was interrupted.
      if (entry.has(id) || !entry.has(successor)) continue;
      const { v: _, hash, ...stored } = decodeToken(token);
      const info = { id, ...stored, isSuspended: false, successor };
      entry.set(id, { info, hash, end: new AbortController(), isDirty: false });
    }
    return new TokenStore(deps, entry);
  }

  /**
   * Creates a token. It replaces a suspended or expired token of the same name.
   * @param isDefaultName appends a number to a name that is taken: `read`, `read-2`.
   * @throws BAD_USAGE if the TTL is out of range; CONFLICT if the name is taken or the store is
   * full.
   */
  create(token: NewToken, { isDefaultName = false } = {}): Promise<IssuedToken> {
    return this.#change(async () => {
      const taken = new Set(isDefaultName ? this.list().map(({ name }) => name) : []);
      let { name } = token;
      for (let n = 2; taken.has(name); n++) name = `${token.name}-${n}`;
      const { entry, issued } = this.#generate({ ...token, name });
      this.#checkCapacity(name);
      await this.#pruneExpired(name);
      await this.#save(entry);
      this.#entries.set(issued.id, entry);
      await this.#prune((other) => other.isSuspended && other.name === name);
      this.#expire();
      return issued;
    });
  }

  /**
   * Gives a token a new id and secret, even if it has expired. A suspended secret gets no overlap.
   * @returns the new token, and when the old secret stops working.
   * @throws NOT_FOUND; BAD_USAGE if the TTL is out of range; CONFLICT if the store is full;
   * DISK_FAILED.
   */
  rotate(
    idOrName: string,
    { ttlMs, overlapMs }: Rotation,
  ): Promise<IssuedToken & { readonly overlapEndMs: number }> {
    return this.#change(async () => {
      const { name } = this.#find(idOrName).info;
      const old = this.#named(name);
      const current = this.#find(
        name,
        old.flatMap(({ info, isRevoked }) => (info.successor || isRevoked ? [] : info)),
      ).info;
      const { may, isSuspended } = current;
      const lifetimeMs = current.expiresMs - current.createdMs;
      const { entry, issued } = this.#generate({ name, may, ttlMs: ttlMs ?? lifetimeMs });
      if (isSuspended || this.#isExpired(current)) this.#checkCapacity(name);
      const { id, createdMs, expiresMs } = entry.info;
      const endMs = isSuspended ? createdMs : Math.min(createdMs + overlapMs, expiresMs);
      const supersede = (info: TokenInfo): TokenInfo => ({
        ...info,
        expiresMs: Math.min(info.expiresMs, endMs),
        successor: id,
      });
      // Without an overlap the old secrets are deleted, so that no clock change can revive them.
      const kept = old
        .filter(({ info, isRevoked }) => endMs > createdMs && !isRevoked && !info.isSuspended)
        .slice(0, MAX_PREVIOUS);
      for (const one of kept) await this.#save({ ...one, info: supersede(one.info) }, false);
      // This synced batch commits the rotation, and also makes the rows above durable.
      await this.#deps.kv.batch(
        [
          { type: 'put', key: id, value: encodeToken(entry.info, entry.hash) },
          { type: 'del', key: current.id },
        ],
        { sync: true },
      );
      entry.undo = old.flatMap((one) => (one.isRevoked ? [] : { entry: one, info: one.info }));
      this.#entries.set(id, entry);
      for (const one of old) one.undo = undefined;
      for (const one of kept) one.info = supersede(one.info);
      this.#expire();
      const obsolete = old.filter((one) => !kept.includes(one));
      // The rotation is committed, so the caller must get the new secret even if this write fails.
      await this.#remove(obsolete).catch((err: unknown) => {
        for (const { info } of obsolete) this.#entries.delete(info.id);
        this.#deps.log.warn({ err }, 'failed to delete the old secrets of a token; retrying');
      });
      return { ...issued, overlapEndMs: Math.min(current.expiresMs, endMs) };
    });
  }

  /**
   * Reverts the rotation that created a token, for a client that failed to save the new secret.
   * @returns the discarded token.
   * @throws NOT_FOUND; CONFLICT if it is too late; DISK_FAILED.
   */
  undoRotation(id: string): Promise<TokenInfo> {
    return this.#change(async () => {
      const created = this.#find(id);
      if (created.undo === undefined || created.info.usedMs !== null) {
        throw new BzzzError('CONFLICT', `cannot undo the rotation of token ${created.info.name}`, {
          why: 'the token has been used or changed since, or the daemon has restarted',
          hint: 'rotate the token again',
        });
      }
      for (const { entry, info } of created.undo) {
        await this.#save({ ...entry, info });
        if (info.successor === undefined) await this.#deps.rotatedKv.del(info.id);
        entry.info = info;
        delete entry.isRevoked;
        this.#entries.set(info.id, entry);
      }
      await this.#remove([created]);
      this.#expire();
      return created.info;
    });
  }

  /** Returns the unexpired tokens, including suspended ones, but no previous secrets. */
  list(): readonly TokenInfo[] {
    return this.listAll().filter((info) => !this.#isExpired(info) && info.successor === undefined);
  }

  /** Returns the tokens by expiry, including recently expired ones and valid previous secrets. */
  listAll(): readonly TokenInfo[] {
    const sinceMs = this.#deps.clock.wallMs() - KEEP_EXPIRED_MS;
    return [...this.#entries.values()]
      .map(({ info }) => info)
      .filter((info) => (info.successor ? !this.#isExpired(info) : info.expiresMs > sinceMs))
      .sort((a, b) => a.expiresMs - b.expiresMs || compareText(a.id, b.id));
  }

  /**
   * Revokes a token with all of its secrets, and aborts the requests that use them. The id of a
   * previous secret revokes only that secret.
   * @throws NOT_FOUND; DISK_FAILED, in which case a restart before the disk works again undoes the
   * revocation. The token stays in the list so that the revocation can be repeated.
   */
  async revoke(idOrName: string): Promise<TokenInfo> {
    const secretsOf = ({ info }: TokenEntry): readonly TokenEntry[] =>
      this.#named(info.name).filter(
        (one) => info.successor === undefined || info.id !== idOrName || one.info.id === info.id,
      );
    // Earlier changes may be waiting for a stalled disk, or may be creating this token.
    const isKnown = [...this.#entries.values()].some(({ info }) =>
      [info.id, info.name].includes(idOrName),
    );
    if (isKnown) this.#disable(secretsOf(this.#find(idOrName)));
    return this.#change(async () => {
      const entry = this.#find(idOrName);
      for (const one of this.#named(entry.info.name)) one.undo = undefined;
      await this.#remove(secretsOf(entry));
      return entry.info;
    });
  }

  /**
   * Revokes all tokens that have one of these lowercase names, in any case and in any state.
   * @throws DISK_FAILED, like {@link revoke}.
   */
  async revokeNamed(names: readonly string[]): Promise<readonly TokenInfo[]> {
    const named = (): readonly TokenEntry[] =>
      [...this.#entries.values()].filter(({ info }) => names.includes(info.name.toLowerCase()));
    if (named().length === 0) return [];
    this.#disable(named());
    return this.#change(async () => {
      const entries = named();
      for (const entry of entries) entry.undo = undefined;
      await this.#remove(entries);
      return entries.flatMap(({ info }) => (info.successor === undefined ? info : []));
    });
  }

  /**
   * Reactivates a suspended token. Idempotent.
   * @throws NOT_FOUND; CONFLICT if the store is full; DISK_FAILED.
   */
  resume(id: string): Promise<void> {
    return this.#changes.run(async () => {
      const entry = this.#find(id, this.list());
      if (!entry.info.isSuspended) return;
      this.#checkCapacity(entry.info.name);
      const info = { ...entry.info, isSuspended: false };
      await this.#save({ ...entry, info });
      entry.info = info;
      await this.#deps.suspendedKv.del(id);
    });
  }

  /**
   * Returns the rows that a restore writes to {@link SUSPENDED_TOKENS}, latest expiry first. They
   * omit the time of last use, so they change only when a token is created, rotated or revoked.
   */
  export(): [id: string, value: Uint8Array][] {
    return [...this.#entries.values()]
      .filter(({ isRevoked, info }) => !isRevoked && info.successor === undefined)
      .sort(({ info: a }, { info: b }) => b.expiresMs - a.expiresMs || compareText(a.id, b.id))
      .map(({ info, hash }) => [info.id, encodeToken({ ...info, usedMs: null }, hash)]);
  }

  /** Calls `listener` after each attempt to create, rotate or revoke a token. */
  onChange(listener: () => void): Cancel {
    return this.#listeners.add(listener);
  }

  /**
   * Returns the rights of a bearer token, or undefined if it is invalid.
   * @throws NO_TOKEN if the secret is correct but the token has expired or is suspended.
   */
  check(bearer: string): StoredGrant | undefined {
    const given = parseBearer(bearer);
    const entry = given && this.#entries.get(given.id);
    const hash = sha256(given?.secret ?? '');
    const matches = timingSafeEqual(hash, entry?.hash ?? DUMMY_HASH);
    if (entry === undefined || !matches || entry.isRevoked) return undefined;
    if (this.#isExpired(entry.info)) throw expired(entry.info);
    if (entry.info.isSuspended) {
      throw new BzzzError('NO_TOKEN', `the API token ${entry.info.name} is suspended`, {
        why: 'the host was restored, and its owner has not reviewed the restored tokens yet',
        hint: 'run `bzzz resume` on the host',
        details: { suspended: true },
      });
    }
    // An aborted signal means that a wrong wall clock made the token look expired. Replace it.
    if (entry.end.signal.aborted) entry.end = new AbortController();
    entry.info = { ...entry.info, usedMs: Math.floor(this.#deps.clock.wallMs()) };
    entry.isDirty = true;
    const { name, may } = entry.info;
    return {
      token: name,
      actor: `token ${name}`,
      may,
      ended: entry.end.signal,
      info: entry.info,
    };
  }

  /** Returns the rights of the first of these token ids that this host knows, expired or not. */
  rightsOf(ids: readonly string[]): Rights | undefined {
    const [info] = ids.flatMap((id) => this.#entries.get(id)?.info ?? []);
    return info && { token: info.name, may: info.may };
  }

  /** Saves the times of last use if possible, and aborts all requests that use a token. */
  async stop(): Promise<void> {
    this.#stopSweep();
    this.#expiry.clear();
    await this.#changes.run(() => this.#saveLastUses());
    for (const { end } of this.#entries.values())
      end.abort(new BzzzError('DRAINING', 'the daemon is shutting down'));
  }

  #change<T>(work: () => Promise<T>): Promise<T> {
    return this.#changes.run(work).finally(() => this.#listeners.emit());
  }

  /** @throws BAD_USAGE if the TTL is out of range. */
  #generate({ name, may, ttlMs }: NewToken): { entry: TokenEntry; issued: IssuedToken } {
    const { random, clock } = this.#deps;
    if (!(ttlMs >= MIN_TTL_MS && ttlMs <= LIMITS.tokenTtlMs)) {
      throw new BzzzError('BAD_USAGE', `invalid token lifetime ${durationText(ttlMs)}`, {
        hint: `specify a --ttl between 1s and ${durationText(LIMITS.tokenTtlMs)}, such as 30d`,
      });
    }
    const id = toHex(random.bytes(ID_BYTES));
    const secret = Buffer.from(random.bytes(SECRET_BYTES)).toString('base64url');
    const createdMs = Math.floor(clock.wallMs());
    const expiresMs = Math.floor(createdMs + ttlMs);
    const info = { id, name, may, createdMs, expiresMs, usedMs: null, isSuspended: false };
    const hash = sha256(secret);
    const entry = { info, hash, end: new AbortController(), isDirty: false };
    return { entry, issued: { id, secret, info } };
  }

  /** Returns all secrets of a name: the current one, and then the previous ones, newest first. */
  #named(name: string): readonly TokenEntry[] {
    const rank = ({ successor }: TokenInfo): number => (successor === undefined ? 0 : 1);
    return [...this.#entries.values()]
      .filter(({ info }) => info.name === name)
      .sort(({ info: a }, { info: b }) => rank(a) - rank(b) || b.createdMs - a.createdMs);
  }

  #disable(entries: readonly TokenEntry[]): void {
    for (const entry of entries) {
      entry.isRevoked = true;
      this.#end(entry);
    }
  }

  /** Disables tokens at once, and then deletes them. */
  async #remove(entries: readonly TokenEntry[]): Promise<void> {
    this.#disable(entries);
    // Start all writes at once, so that the store retries every one if the disk is failing.
    await Promise.all(entries.map(({ info }) => this.#delete(info)));
    for (const { info } of entries) this.#entries.delete(info.id);
  }

  #find(
    idOrName: string,
    among: readonly TokenInfo[] = [...this.#entries.values()].map(({ info }) => info),
  ): TokenEntry {
    const named = among.filter(({ name }) => name === idOrName);
    const found =
      among.find(({ id }) => id === idOrName) ??
      named.find(({ successor }) => successor === undefined) ??
      named[0];
    const entry = found && this.#entries.get(found.id);
    if (entry !== undefined) return entry;
    throw new BzzzError('NOT_FOUND', `token ${idOrName} not found on this host`, {
      hint: 'run `bzzz token ls` on the host that issued the token',
    });
  }

  #checkCapacity(name: string): void {
    const valid = this.list().filter(({ isSuspended }) => !isSuspended);
    if (valid.some((token) => token.name === name)) {
      throw new BzzzError('CONFLICT', `a token named ${name} already exists`, {
        hint: `run \`bzzz token rotate ${name}\` for a new secret, or \`bzzz token revoke ${name}\` first to change its scopes`,
      });
    }
    if (valid.length < LIMITS.tokens) return;
    throw new BzzzError('CONFLICT', `this host has reached the limit of ${valid.length} tokens`, {
      hint: 'revoke unused tokens; `bzzz token ls` shows when each token was last used',
    });
  }

  /**
   * Deletes the expired token with this name, or all expired tokens if the store is full. Other
   * expired tokens stay on disk, because a wrong wall clock can make a valid token look expired.
   */
  #pruneExpired(name: string): Promise<void> {
    const isFull = this.#entries.size >= LIMITS.tokens;
    return this.#prune((info) => this.#isExpired(info) && (isFull || info.name === name));
  }

  async #prune(isObsolete: (token: TokenInfo) => boolean): Promise<void> {
    for (const { info } of [...this.#entries.values()]) {
      if (!isObsolete(info)) continue;
      await this.#delete(info, false);
      this.#entries.delete(info.id);
    }
  }

  /** Deletes every row, because an interrupted resumption or rotation leaves two. */
  async #delete(token: TokenInfo, sync = true): Promise<void> {
    const tables = [this.#deps.suspendedKv, this.#deps.rotatedKv, this.#deps.kv];
    await Promise.all(tables.map((kv) => kv.del(token.id, { sync, retry: true })));
  }

  #isExpired({ expiresMs }: TokenInfo): boolean {
    return this.#deps.clock.wallMs() >= expiresMs;
  }

  #end({ info, end }: TokenEntry): void {
    end.abort(new BzzzError('NO_TOKEN', `the token ${info.name} has expired or was revoked`));
  }

  /** Aborts the requests of expired tokens, and sets a timer for the next expiry. */
  #expire(): void {
    const { clock } = this.#deps;
    const nowMs = clock.wallMs();
    let nextMs = Number.POSITIVE_INFINITY;
    for (const entry of this.#entries.values()) {
      if (nowMs >= entry.info.expiresMs) this.#end(entry);
      else nextMs = Math.min(nextMs, entry.info.expiresMs);
    }
    this.#expiry.clear();
    if (Number.isFinite(nextMs)) this.#expiry.set(nextMs - nowMs, () => this.#expire());
  }

  /**
   * Saves the times of last use. A failed write, as on a full disk, is only logged. Run it in the
   * queue of changes, or a write could land after a revocation and bring the token back.
   */
  async #saveLastUses(): Promise<void> {
    const used = [...this.#entries.values()].filter((one) => one.isDirty && !one.isRevoked);
    for (const entry of used) entry.isDirty = false;
    const writes = await Promise.allSettled(used.map((entry) => this.#save(entry, false)));
    const failed = writes.find((write) => write.status === 'rejected');
    if (failed === undefined) return;
    for (const entry of used) entry.isDirty = true;
    this.#deps.log.warn({ err: failed.reason }, 'failed to save the last-used times of tokens');
  }

  #save({ info, hash }: TokenEntry, sync = true): Promise<void> {
    const { rotatedKv, suspendedKv } = this.#deps;
    const { id, successor, isSuspended } = info;
    const token = encodeToken(info, hash);
    if (successor !== undefined)
      return rotatedKv.put(id, encode({ v: 1, successor, token }), { sync });
    return (isSuspended ? suspendedKv : this.#deps.kv).put(id, token, { sync });
  }
}

function expired({ name, expiresMs, successor }: TokenInfo): BzzzError {
  const expiredAt = isoTime(expiresMs);
  return new BzzzError('NO_TOKEN', `the API token ${name} expired at ${expiredAt}`, {
    ...(successor === undefined
      ? {
          why: 'API tokens have a fixed lifetime',
          hint: `run \`bzzz token rotate ${name}\` on the host to get a new secret`,
        }
      : { why: 'the token was rotated, and this is its old secret', hint: 'use the new secret' }),
    details: { expiredAt },
  });
}
