/**
 * A cache of one issuer's signing keys. It is refreshed in the background, so that a withdrawn key
 * stops working, and is stored, so that logins survive a restart while the provider is down.
 * @module
 */
import { JWKSMultipleMatchingKeys } from 'jose/errors';
import { createLocalJWKSet } from 'jose/jwks/local';
import { compactVerify } from 'jose/jws/compact/verify';
import { z } from 'zod';
import { BoundedMap } from '../../base/bounded-map.ts';
import { sha256, toHex } from '../../base/bytes.ts';
import { decode, encode } from '../../base/codec.ts';
import { type BzzzError, errorText, toBzzzError } from '../../base/errors.ts';
import type { Env, KeyValue } from '../../base/ports.ts';
import { Timer } from '../../base/task.ts';

export interface IssuerDeps extends Pick<Env, 'clock' | 'log'> {
  readonly kv: KeyValue;
  /** Returns a JSON Web Key Set as JSON. */
  readonly fetchKeySet: (issuer: string, signal: AbortSignal) => Promise<string>;
}

const REFRESH_MS = 15 * 60_000;
const RETRY_MS = 60_000;
/** Anyone can send a token with an unknown key, so those cause at most one fetch in this time. */
const COOLDOWN_MS = 10_000;
const KEEP_MS = 24 * 3_600_000;
const CACHED_TOKENS = 1_024;
const ROW_BYTES = 1_048_576;

/** Only asymmetric algorithms, because a provider's keys are public. */
const OPTIONS = {
  algorithms: 'RS256 RS384 RS512 PS256 PS384 PS512 ES256 ES384 ES512 EdDSA Ed25519'.split(' '),
};

const rowSchema = z.object({ json: z.string(), fetchedMs: z.number() });

/** One version of the keys. Its cached verdicts end with it. */
class KeySet {
  readonly #keys: ReturnType<typeof createLocalJWKSet>;
  readonly #valid = new BoundedMap<string, true>(CACHED_TOKENS);

  constructor(json: string) {
    this.#keys = createLocalJWKSet(JSON.parse(json));
  }

  async hasSigned(token: string): Promise<boolean> {
    const id = toHex(sha256(token));
    if (this.#valid.get(id)) return true;
    const isValid = await this.#verify(token);
    if (isValid) this.#valid.set(id, true);
    return isValid;
  }

  async #verify(token: string): Promise<boolean> {
    try {
      await compactVerify(token, this.#keys, OPTIONS);
      return true;
    } catch (thrown) {
      if (!(thrown instanceof JWKSMultipleMatchingKeys)) return false;
      // The token has no key ID.
      for await (const key of thrown) {
        if (await compactVerify(token, key, OPTIONS).catch(() => false)) return true;
      }
      return false;
    }
  }
}

export class IssuerKeys {
  readonly #issuer: string;
  readonly #deps: IssuerDeps;
  readonly #row: string;
  readonly #timer: Timer;
  readonly #stopped = new AbortController();
  readonly #loaded: Promise<void>;
  #current: { readonly keys: KeySet; readonly fetchedMs: number } | undefined;
  #fetching: Promise<void> | undefined;
  #cooldownUntil = 0;
  /** Set if the latest fetch failed. */
  #failure: BzzzError | undefined;

  /** Starts fetching at once, so that the provider may be down at the first login. */
  constructor(issuer: string, deps: IssuerDeps) {
    this.#issuer = issuer;
    this.#deps = deps;
    this.#row = toHex(sha256(issuer));
    this.#timer = new Timer(deps.clock);
    this.#loaded = this.#load().catch((thrown) => this.#storeFailed(thrown));
    void this.#refresh();
  }

  /** @throws PEER_UNREACHABLE if no cached key has signed the token, and the provider is down. */
  async hasSigned(token: string): Promise<boolean> {
    await this.#loaded;
    const keys = this.#usableKeys();
    if (await keys?.hasSigned(token)) return true;
    if (this.#deps.clock.now() >= this.#cooldownUntil) await this.#refresh();
    if (this.#failure !== undefined) throw this.#failure;
    const newer = this.#usableKeys();
    return newer !== undefined && newer !== keys && newer.hasSigned(token);
  }

  stop(): void {
    this.#stopped.abort();
    this.#timer.clear();
  }

  /** Stops, and deletes the stored keys. */
  remove(): void {
    this.stop();
    this.#deps.kv.del(this.#row).catch((thrown) => this.#storeFailed(thrown));
  }

  #usableKeys(): KeySet | undefined {
    const { keys, fetchedMs = 0 } = this.#current ?? {};
    // The age is negative if the clock was set back.
    return Math.abs(this.#deps.clock.wallMs() - fetchedMs) < KEEP_MS ? keys : undefined;
  }

  async #load(): Promise<void> {
    const bytes = await this.#deps.kv.get(this.#row);
    if (bytes === undefined) return;
    const { json, fetchedMs } = decode("issuer's keys", rowSchema, bytes, ROW_BYTES);
    this.#current ??= { keys: new KeySet(json), fetchedMs };
  }

  /** Concurrent callers share one fetch. Never rejects. */
  #refresh(): Promise<void> {
    this.#fetching ??= this.#fetch().then(() => {
      this.#fetching = undefined;
      this.#cooldownUntil = this.#deps.clock.now() + COOLDOWN_MS;
      if (this.#stopped.signal.aborted) return;
      this.#timer.set(this.#failure ? RETRY_MS : REFRESH_MS, () => void this.#refresh());
    });
    return this.#fetching;
  }

  async #fetch(): Promise<void> {
    const { clock, log, kv, fetchKeySet } = this.#deps;
    const [issuer, { signal }] = [this.#issuer, this.#stopped];
    try {
      const json = await fetchKeySet(issuer, signal);
      signal.throwIfAborted();
      const fetchedMs = clock.wallMs();
      this.#current = { keys: new KeySet(json), fetchedMs };
      if (this.#failure) log.info({ issuer }, 'the identity provider is reachable again');
      this.#failure = undefined;
      await kv
        .put(this.#row, encode({ json, fetchedMs }))
        .catch((thrown) => this.#storeFailed(thrown));
    } catch (thrown) {
      const error = toBzzzError(thrown, 'PEER_UNREACHABLE');
      if (!this.#failure && !signal.aborted)
        log.warn({ issuer, hint: error.hint }, errorText(error));
      this.#failure = error;
    }
  }

  #storeFailed(thrown: unknown): void {
    this.#deps.log.warn(
      { issuer: this.#issuer, error: errorText(thrown) },
      'failed to read or write the stored keys of an identity provider',
    );
  }
}
