/**
 * The tokens that this host made. Each opens this host alone: one that opened all of them would let
 * one host approve for the others. Secrets are not stored, only their hashes, and backups have none
 * of it.
 *
 * | key | value |
 * | --- | --- |
 * | `<id>` | hash of the secret, name, what it allows, when it was made, used last and ends |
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
import type { Cancel, Clock, KeyValue, Logger, Random } from '../base/ports.ts';
import { parseBearer, type TokenText } from '../base/token-text.ts';
import type { Permission, TokenGrant } from './scope.ts';

export interface TokenBookDeps {
  /** A namespace that nothing else uses. */
  readonly kv: KeyValue;
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Logger;
}

export interface TokenWish {
  readonly name: string;
  readonly may: readonly Permission[];
  readonly ttlMs: number;
}

/** What is known of a token. The secret is not. */
export interface TokenFacts extends Omit<TokenWish, 'ttlMs'> {
  readonly id: string;
  /** Times are wall clock, in ms. */
  readonly createdMs: number;
  readonly expiresMs: number;
  /** Null before the first use. Kept to the minute. */
  readonly usedMs: number | null;
}

interface Kept {
  facts: TokenFacts;
  readonly hash: Uint8Array;
  /** Ends what runs with it. */
  end: AbortController;
  /** Whether the time of the last use is not on the disk yet. */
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
/** Compared with the secrets of tokens that are not there, so that the answer takes as long. */
const NOBODY = sha256(new Uint8Array());

/** Makes, checks and revokes tokens. */
export class TokenBook {
  readonly #deps: TokenBookDeps;
  readonly #kept: Map<string, Kept>;
  #sweep: Cancel;
  #expiry: Cancel | undefined;

  private constructor(deps: TokenBookDeps, kept: Map<string, Kept>) {
    this.#deps = deps;
    this.#kept = kept;
    this.#sweep = this.#sweepLater();
    this.#expire();
  }

  /** @throws DISK_FAILED; BAD_MESSAGE for a damaged row. */
  static async open(deps: TokenBookDeps): Promise<TokenBook> {
    const kept = new Map<string, Kept>();
    for await (const [id, bytes] of deps.kv.entries()) {
      const { v: _, hash, ...facts } = decode('token', row, bytes, ROW_BYTES);
      kept.set(id, { facts: { id, ...facts }, hash, end: new AbortController(), isUsed: false });
    }
    return new TokenBook(deps, kept);
  }

  /**
   * @returns the secret, which cannot be read again.
   * @throws BAD_USAGE for a time that is too short or long; CONFLICT for a name that is taken, or
   * when there are too many.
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
    // First, so that two requests at a time cannot take one name.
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

  /** Those that are valid, in the order of their end. */
  list(): readonly TokenFacts[] {
    return [...this.#kept.values()]
      .map(({ facts }) => facts)
      .filter((facts) => !this.#isOver(facts))
      .sort((a, b) => a.expiresMs - b.expiresMs || compareText(a.id, b.id));
  }

  /**
   * Ends a token and the requests that run with it.
   * @param what its id or name. @throws NOT_FOUND; DISK_FAILED, then it is valid no more until the
   * next start.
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
   * What the holder of a bearer may do; undefined if it is not valid.
   * @param queuedBy ids of the tokens that queued the request. One that this host knows limits the
   * grant further, even if it has expired. The others are ignored.
   */
  check(bearer: string, queuedBy: readonly string[] = []): TokenGrant | undefined {
    const given = parseBearer(bearer);
    const kept = given && this.#kept.get(given.id);
    const hash = sha256(utf8Bytes(given?.secret ?? ''));
    const isRight = timingSafeEqual(hash, kept?.hash ?? NOBODY);
    if (kept === undefined || !isRight || this.#isOver(kept.facts)) return undefined;
    // It was over for a while, by a clock that was wrong.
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

  /** Writes down what was used, if the disk takes it, and ends what runs with tokens. */
  async stop(): Promise<void> {
    this.#sweep();
    this.#expiry?.();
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
   * Expired tokens stay on the disk until somebody takes their name or place, because the clock may
   * be wrong for a while.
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

  /** Ends the requests of expired tokens, and sets a timer for the next token to expire. */
  #expire(): void {
    const { clock } = this.#deps;
    const nowMs = clock.wallMs();
    let nextMs = Number.POSITIVE_INFINITY;
    for (const kept of this.#kept.values()) {
      if (nowMs >= kept.facts.expiresMs) this.#end(kept);
      else nextMs = Math.min(nextMs, kept.facts.expiresMs);
    }
    this.#expiry?.();
    if (Number.isFinite(nextMs)) this.#expiry = clock.after(nextMs - nowMs, () => this.#expire());
  }

  #sweepLater(): Cancel {
    return this.#deps.clock.after(SWEEP_MS, () => {
      this.#sweep = this.#sweepLater();
      this.#expire();
      void this.#writeUses();
    });
  }

  /** A full disk loses them, and stops nothing else. */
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
