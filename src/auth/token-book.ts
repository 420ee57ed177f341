/**
 * Stores the bearer tokens that this host has issued. A token is valid on this host only: with
 * cluster-wide tokens, one host could approve on behalf of the others. Only the hash of each secret
 * is stored, and backups do not include tokens.
 *
 * | key | value |
 * | --- | --- |
 * | `<id>` | hash of the secret, name, permissions, and times of creation, last use and expiry |
 * @module
 */
import { timingSafeEqual } from 'node:crypto';
import { z } from 'zod';
import type { KeyId } from '../base/brands.ts';
import { compareText, sha256, toHex, utf8Bytes } from '../base/bytes.ts';
import { decode, encode, field } from '../base/codec.ts';
import { durationText } from '../base/duration-text.ts';
import { BzzzError } from '../base/errors.ts';
import { LIMITS } from '../base/limits.ts';
import type { Cancel, Env, KeyValue } from '../base/ports.ts';
import { every, Timer } from '../base/task.ts';
import { parseBearer, type TokenText } from '../base/token-text.ts';
import type { Permission, TokenGrant } from './scope.ts';

export interface TokenBookDeps extends Env {
  /** A namespace for this store alone. */
  readonly kv: KeyValue;
}

export interface TokenWish {
  readonly name: string;
  readonly may: readonly Permission[];
  readonly ttlMs: number;
}

/** A token's metadata, without its secret. */
export interface TokenFacts extends Omit<TokenWish, 'ttlMs'> {
  readonly id: string;
  /** Times are wall-clock times in ms. */
  readonly createdMs: number;
  readonly expiresMs: number;
  /** Null before the first use. It is saved once a minute. */
  readonly usedMs: number | null;
}

interface Kept {
  facts: TokenFacts;
  readonly hash: Uint8Array;
  /** Aborts the requests that use the token. */
  end: AbortController;
  /** Whether the time of last use has not been saved yet. */
  isUsed: boolean;
}

const permission = z.discriminatedUnion('scope', [
  z.strictObject({ scope: z.enum(['read', 'approve', 'operate']) }),
  z.strictObject({
    scope: z.literal('sign'),
    key: field.hash<KeyId>().nullable(),
    name: z.string(),
  }),
  z.strictObject({ scope: z.literal('write'), address: z.string().nullable() }),
]);
const row = z.strictObject({
  v: z.literal(1),
  hash: field.bytes(32),
  name: z.string(),
  may: z.array(permission),
  createdMs: field.uint,
  expiresMs: field.uint,
  usedMs: field.uint.nullable(),
});

const ROW_BYTES = 65_536;
const ID_BYTES = 8;
const SECRET_BYTES = 32;
const MIN_TTL_MS = 1_000;
/** Interval at which last uses are saved, and at which a step of the wall clock is noticed. */
const SWEEP_MS = 60_000;
/** Unknown tokens are compared with this hash, so that they take as long to check as known ones. */
const NOBODY = sha256(new Uint8Array());

export class TokenBook {
  readonly #deps: TokenBookDeps;
  readonly #kept: Map<string, Kept>;
  readonly #stopSweep: Cancel;
  readonly #expiry: Timer;

  private constructor(deps: TokenBookDeps, kept: Map<string, Kept>) {
    this.#deps = deps;
    this.#kept = kept;
    this.#expiry = new Timer(deps.clock);
    this.#stopSweep = every(deps.clock, SWEEP_MS, () => {
      this.#expire();
      void this.#writeUses();
    });
    this.#expire();
  }

  /** @throws DISK_FAILED; BAD_MESSAGE if a stored token is corrupt. */
  static async open(deps: TokenBookDeps): Promise<TokenBook> {
    const kept = new Map<string, Kept>();
    for await (const [id, bytes] of deps.kv.entries()) {
      const { v: _, hash, ...facts } = decode('token', row, bytes, ROW_BYTES);
      kept.set(id, { facts: { id, ...facts }, hash, end: new AbortController(), isUsed: false });
    }
    return new TokenBook(deps, kept);
  }

  /**
   * @returns the id and the secret, which cannot be retrieved later.
   * @throws BAD_USAGE if the TTL is out of range; CONFLICT if the name is taken or the store is
   * full.
   */
  async create({ name, may, ttlMs }: TokenWish): Promise<Pick<TokenText, 'id' | 'secret'>> {
    const { random, clock } = this.#deps;
    if (!(ttlMs >= MIN_TTL_MS && ttlMs <= LIMITS.tokenTtlMs)) {
      throw new BzzzError('BAD_USAGE', `a token cannot live for ${durationText(ttlMs)}`, {
        hint: `give --ttl between 1s and ${durationText(LIMITS.tokenTtlMs)}, such as 30d`,
      });
    }
    this.#requirePlace(name);
    const id = toHex(random.bytes(ID_BYTES));
    const secret = Buffer.from(random.bytes(SECRET_BYTES)).toString('base64url');
    const createdMs = Math.floor(clock.wallMs());
    const expiresMs = Math.floor(createdMs + ttlMs);
    const made: Kept = {
      facts: { id, name, may, createdMs, expiresMs, usedMs: null },
      hash: sha256(utf8Bytes(secret)),
      end: new AbortController(),
      isUsed: false,
    };
    // Reserve the name before any await, so that two concurrent requests cannot both take it.
    this.#kept.set(id, made);
    try {
      await this.#clear(name);
      await this.#save(made);
    } catch (thrown) {
      this.#kept.delete(id);
      throw thrown;
    }
    this.#expire();
    return { id, secret };
  }

  /** Returns the valid tokens, ordered by expiry. */
  list(): readonly TokenFacts[] {
    return [...this.#kept.values()]
      .map(({ facts }) => facts)
      .filter((facts) => !this.#isOver(facts))
      .sort((a, b) => a.expiresMs - b.expiresMs || compareText(a.id, b.id));
  }

  /**
   * Revokes a token and aborts the requests that use it.
   * @throws NOT_FOUND; DISK_FAILED, in which case the token is invalid only until the next restart.
   */
  async revoke(what: string): Promise<TokenFacts> {
    const found = this.list().find(({ id, name }) => id === what || name === what);
    const kept = found && this.#kept.get(found.id);
    if (kept === undefined) {
      throw new BzzzError('NOT_FOUND', `this host has no token ${what}`, {
        hint: '`bzzz token ls` lists them; each host has its own',
      });
    }
    this.#kept.delete(kept.facts.id);
    this.#end(kept);
    await this.#deps.kv.del(kept.facts.id, { sync: true });
    return kept.facts;
  }

  /**
   * Returns the rights of a bearer token, or undefined if it is invalid.
   * @param queuedBy ids of the tokens that queued the request in a shared outbox. The first that
   * this host knows restricts the grant further, even if it has expired. The others are ignored.
   */
  check(bearer: string, queuedBy: readonly string[] = []): TokenGrant | undefined {
    const given = parseBearer(bearer);
    const kept = given && this.#kept.get(given.id);
    const hash = sha256(utf8Bytes(given?.secret ?? ''));
    const isRight = timingSafeEqual(hash, kept?.hash ?? NOBODY);
    if (kept === undefined || !isRight || this.#isOver(kept.facts)) return undefined;
    // The token appeared expired for a while, because the wall clock was wrong.
    if (kept.end.signal.aborted) kept.end = new AbortController();
    kept.facts = { ...kept.facts, usedMs: Math.floor(this.#deps.clock.wallMs()) };
    kept.isUsed = true;
    const { name, may } = kept.facts;
    const [author] = queuedBy.flatMap((id) => this.#kept.get(id)?.facts ?? []);
    return {
      token: name,
      actor: `token ${name}`,
      may,
      queuedBy: author && { token: author.name, may: author.may },
      ended: kept.end.signal,
    };
  }

  /** Saves the times of last use if possible, and aborts all requests that use a token. */
  async stop(): Promise<void> {
    this.#stopSweep();
    this.#expiry.clear();
    await this.#writeUses();
    for (const { end } of this.#kept.values()) end.abort(new BzzzError('DRAINING', 'the end'));
  }

  #requirePlace(name: string): void {
    const valid = this.list();
    if (valid.some((token) => token.name === name)) {
      throw new BzzzError('CONFLICT', `there is a token named ${name}`, {
        hint: `choose another --name, or \`bzzz token revoke ${name}\` first`,
      });
    }
    if (valid.length < LIMITS.tokens) return;
    throw new BzzzError('CONFLICT', `this host has ${valid.length} tokens, and takes no more`, {
      hint: 'revoke those that nobody uses: `bzzz token ls` says when each was used last',
    });
  }

  /**
   * Deletes expired tokens whose name or slot is needed. Others stay on disk, because the wall
   * clock may be temporarily wrong.
   */
  async #clear(name: string): Promise<void> {
    const over = [...this.#kept.values()].filter(({ facts }) => this.#isOver(facts));
    const isFull = this.#kept.size > LIMITS.tokens;
    const gone = over.filter(({ facts }) => isFull || facts.name === name);
    for (const { facts } of gone) {
      await this.#deps.kv.del(facts.id);
      this.#kept.delete(facts.id);
    }
  }

  #isOver({ expiresMs }: TokenFacts): boolean {
    return this.#deps.clock.wallMs() >= expiresMs;
  }

  #end({ facts, end }: Kept): void {
    end.abort(new BzzzError('NO_TOKEN', `the token ${facts.name} has ended`));
  }

  /** Aborts the requests of expired tokens, and sets a timer for the next expiry. */
  #expire(): void {
    const { clock } = this.#deps;
    const nowMs = clock.wallMs();
    let nextMs = Number.POSITIVE_INFINITY;
    for (const kept of this.#kept.values()) {
      if (nowMs >= kept.facts.expiresMs) this.#end(kept);
      else nextMs = Math.min(nextMs, kept.facts.expiresMs);
    }
    this.#expiry.clear();
    if (Number.isFinite(nextMs)) this.#expiry.set(nextMs - nowMs, () => this.#expire());
  }

  /** Saves the times of last use. A failed write, as on a full disk, is only logged. */
  async #writeUses(): Promise<void> {
    const used = [...this.#kept.values()].filter(({ isUsed }) => isUsed);
    for (const kept of used) kept.isUsed = false;
    const writes = await Promise.allSettled(used.map((kept) => this.#save(kept, false)));
    const failed = writes.find((write) => write.status === 'rejected');
    if (failed === undefined) return;
    this.#deps.log.warn({ err: failed.reason }, 'the last use of tokens was not written down');
  }

  #save({ facts: { id, ...facts }, hash }: Kept, sync = true): Promise<void> {
    return this.#deps.kv.put(id, encode({ v: 1, hash, ...facts }), { sync });
  }
}
