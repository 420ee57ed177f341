/**
 * Keeps a valid login key, and renews it with the user's credential.
 * @module
 */
import { randomBytes } from 'node:crypto';
import { signingKeyOf } from '../../access/ed25519.ts';
import type { Provider } from '../../access/link.ts';
import type { LoginKey, Proof } from '../../access/statements.ts';
import { ACCESS_LIMITS } from '../../access/types.ts';
import type { ClusterId } from '../../base/brands.ts';
import { assert, BzzzError, errorText } from '../../base/errors.ts';
import { isoTime } from '../../base/iso-time.ts';
import { SerialQueue } from '../../base/serial-queue.ts';
import { fieldsOf, matches } from '../known-hosts.ts';
import { type LoginStore, parseJson } from './login-store.ts';

/** An SSH key, and the private key file and ssh-agent socket in which it was found. */
export interface SshKeySource {
  readonly type: 'ssh';
  readonly fingerprint: string;
  readonly file?: string | undefined;
  readonly agent?: string | undefined;
}

type IdTokenSource =
  | ({
      readonly type: 'browser';
      readonly redirectUri?: string;
      readonly clientSecret?: string;
    } & Provider)
  | { readonly type: 'command'; readonly command: string };

/** The way in which a user proves who they are. `key` is the key of a login file, in base64url. */
export type CredentialSource =
  { readonly type: 'key'; readonly seed: string } | SshKeySource | IdTokenSource;

/** Uses the credentials that need another program. */
export interface Prover {
  signDelegation(source: SshKeySource, content: Uint8Array): Promise<Uint8Array>;
  idToken(source: IdTokenSource, binding: string): Promise<string>;
}

/** `seed` is in base64. `proof` is an ID token, or an SSH signature in base64. */
interface StoredKey {
  readonly seed: string;
  readonly proof: string;
  readonly expires: number;
}

interface Deps {
  readonly store: LoginStore;
  readonly prover: Prover | undefined;
  readonly now: () => number;
  readonly warn: (message: string, expiresAt: string) => void;
}

const { clockSkewMs, delegationMs, longestDelegationMs, browserTokenMs, workloadTokenMs } =
  ACCESS_LIMITS;
const HOUR_MS = 3_600_000;
/** A failed renewal is not repeated for this long, so that a failover does not prompt again. */
const RETRY_MS = 5_000;

/**
 * A key with this much time left is good enough for any request. Otherwise each request with a
 * longer timeout than a new key's lifetime would ask for a touch or a sign-in.
 */
const ENOUGH_MS: Readonly<Record<CredentialSource['type'], number>> = {
  key: longestDelegationMs,
  ssh: longestDelegationMs - HOUR_MS,
  browser: HOUR_MS,
  command: workloadTokenMs / 2,
};

export class LoginKeys {
  readonly #clusterId: ClusterId;
  readonly #source: CredentialSource;
  readonly #deps: Deps;
  readonly #renewals = new SerialQueue();
  #current: { readonly expires: number; readonly key: LoginKey } | undefined;
  #failure: { readonly at: number; readonly error: unknown } | undefined;

  constructor(clusterId: ClusterId, source: CredentialSource, deps: Deps) {
    this.#clusterId = clusterId;
    this.#source = source;
    this.#deps = deps;
  }

  /**
   * Returns a key that is valid until that Unix time in ms, or for as long as possible.
   * @throws the errors of the prover, if no key is valid now.
   */
  async get(untilMs = 0): Promise<LoginKey> {
    const { store, now, warn } = this.#deps;
    const enough = now() + ENOUGH_MS[this.#source.type];
    const wanted = Math.min(enough, Math.max(untilMs, now() + clockSkewMs));
    const renew = async () => this.#validAt(wanted) ?? this.#renew(untilMs);
    try {
      return this.#validAt(wanted) ?? (await this.#renewals.run(() => store.exclusively(renew)));
    } catch (thrown) {
      const key = this.#validAt(now());
      if (key === undefined) throw thrown;
      const at = isoTime(this.#current?.expires ?? 0);
      warn(`the login expires at ${at}, and cannot be renewed: ${errorText(thrown)}`, at);
      return key;
    }
  }

  #validAt(wallMs: number): LoginKey | undefined {
    const { store, now } = this.#deps;
    // A later expiry means that the clock was wrong, and hosts would refuse the key.
    const isValid = (expires: number): boolean =>
      expires >= wallMs && expires <= now() + longestDelegationMs + clockSkewMs;
    if (this.#current && isValid(this.#current.expires)) return this.#current.key;
    const { seed, proof, expires } = fieldsOf(store.get('key'));
    if (!matches(seed, /^[A-Za-z0-9+/]{43}=$/) || typeof proof !== 'string') return undefined;
    if (typeof expires !== 'number' || !isValid(expires)) return undefined;
    return this.#use({ seed, proof, expires });
  }

  #use({ seed, proof: text, expires }: StoredKey): LoginKey {
    const key = signingKeyOf(Buffer.from(seed, 'base64'));
    const { type } = this.#source;
    const loginKey = key.publicKey;
    const proof: Proof =
      type === 'key' || type === 'ssh'
        ? { type: 'ssh', loginKey, expires, signature: Buffer.from(text, 'base64') }
        : { type: 'oidc', loginKey, idToken: text };
    this.#current = { expires, key: { clusterId: this.#clusterId, key, proof } };
    return this.#current.key;
  }

  async #renew(untilMs: number): Promise<LoginKey> {
    const { store, now } = this.#deps;
    if (this.#failure && Math.abs(now() - this.#failure.at) < RETRY_MS) throw this.#failure.error;
    const seed = randomBytes(32);
    try {
      const proved = await this.#prove(signingKeyOf(seed).publicKey, untilMs);
      const stored = { seed: seed.toString('base64'), ...proved };
      await store.set('key', stored);
      return this.#use(stored);
    } catch (error) {
      this.#failure = { at: now(), error };
      throw error;
    }
  }

  async #prove(loginKey: Uint8Array, untilMs: number): Promise<Omit<StoredKey, 'seed'>> {
    const { encodeDelegation, tokenBinding } = await import('../../access/statements.ts');
    const { prover, now } = this.#deps;
    const source = this.#source;
    if (source.type === 'browser' || source.type === 'command') {
      assert(prover, 'a saved login has a prover');
      const proof = await prover.idToken(source, tokenBinding(this.#clusterId, loginKey));
      const lifetimeMs = source.type === 'browser' ? browserTokenMs : workloadTokenMs;
      return { proof, expires: issuedAt(proof) + lifetimeMs };
    }
    const lifetimeMs = Math.max(delegationMs, untilMs + HOUR_MS - now());
    const expires = Math.floor(now() + Math.min(longestDelegationMs, lifetimeMs));
    const content = encodeDelegation(this.#clusterId, { loginKey, expires });
    let signature: Uint8Array;
    if (source.type === 'key') {
      const { sshSign } = await import('../../access/ssh-signature.ts');
      const key = signingKeyOf(Buffer.from(source.seed, 'base64url'));
      signature = sshSign('delegation@bzzz', content, key);
    } else {
      assert(prover, 'a saved login has a prover');
      signature = await prover.signDelegation(source, content);
    }
    return { proof: Buffer.from(signature).toString('base64'), expires };
  }
}

/** Only the hosts verify the token. */
function issuedAt(idToken: string): number {
  const [, claims = ''] = idToken.split('.');
  const { iat } = fieldsOf(parseJson(Buffer.from(claims, 'base64url').toString()));
  if (typeof iat === 'number') return iat * 1_000;
  throw new BzzzError('NO_TOKEN', 'invalid ID token', {
    why: 'it is not a JSON Web Token with the claim iat',
    hint: 'check that the provider returns an ID token, and not an access token',
  });
}
