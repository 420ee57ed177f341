/**
 * The common part of the wallet adapters: it resolves a key once for each client, derives the key at
 * a path locally, and signs with the key's ID.
 * @module
 */
import { BoundedMap } from '../../base/bounded-map.ts';
import { BzzzError } from '../../base/errors.ts';
import { badArgument } from '../arguments.ts';
import { fromHex } from '../hex.ts';
import { CALL, checkOptions, type Rule, refusal, TEXT } from '../options.ts';
import { interrupted, onAbort } from '../signals.ts';
import type { Connector, Key, SignOptions } from '../types.ts';
import { type Chain, type DerivedPublicKey, derivePublicKey } from './addresses.ts';

type PublicKey = Pick<Key, 'keyId' | 'suite' | 'publicKey'>;

/** A key's name or ID, or the key as `createKey` and `key` return it, which needs no request. */
export type WalletKey = string | PublicKey;

export type WalletClient = Pick<Connector, 'key' | 'sign'>;

/** `signal`, `timeoutMs` and `meta` apply to every signature. */
export interface SignerOptions extends Pick<SignOptions, 'signal' | 'timeoutMs' | 'meta'> {
  /** A non-hardened path, such as `m/0/7`. `m` is the key itself. */
  readonly path: string;
}

export interface DerivedSigner extends DerivedPublicKey {
  /** The key from which `publicKey` is derived. */
  readonly root: PublicKey;
  sign(
    message: Uint8Array,
    options?: Pick<SignOptions, 'hash' | 'shown' | 'signal'>,
  ): Promise<Uint8Array>;
}

type Extra = Readonly<Record<string, Rule>>;

const ADAPTERS = { ethereum: 'viemAccount', solana: 'solanaSigner', taproot: 'taprootSigner' };
const MAX_KEYS = 10_000;
const lookups = new WeakMap<WalletClient, BoundedMap<string, Promise<PublicKey>>>();

/** Concurrent callers share a lookup, so a caller's signal ends only that caller's wait. */
function lookUp(client: WalletClient, name: string, signal?: AbortSignal): Promise<PublicKey> {
  const cache = lookups.get(client) ?? new BoundedMap<string, Promise<PublicKey>>(MAX_KEYS);
  lookups.set(client, cache);
  const lookup =
    cache.get(name) ??
    client.key(name).then(
      ({ keyId, suite, publicKey }) => ({ keyId, suite, publicKey }),
      (thrown: unknown) => {
        cache.delete(name);
        throw thrown;
      },
    );
  cache.set(name, lookup);
  return new Promise((resolve, reject) => {
    const stopListening = onAbort(() => reject(interrupted()), signal);
    lookup.then(resolve, reject).finally(stopListening);
  });
}

/** @throws BAD_REQUEST. A signer that ignored a wrong option could use another customer's address. */
function checkArguments(chain: Chain, key: WalletKey, options: SignerOptions, extra: Extra): void {
  if (key === '' || (typeof key !== 'string' && typeof key?.keyId !== 'string')) {
    const hint = "pass a key's name or ID, or an object with its keyId, suite and publicKey";
    throw badArgument('invalid key', key instanceof Promise ? 'add `await`' : hint);
  }
  checkOptions(ADAPTERS[chain], { ...CALL, path: TEXT, meta: TEXT, ...extra }, options);
  if (options?.path === undefined) {
    const hint = "pass options such as { path: 'm/0/7' }, or { path: 'm' } for the key itself";
    throw refusal(ADAPTERS[chain], 'the option "path" is required', hint);
  }
}

/**
 * @param extra the rules of the adapter's own options.
 * @throws the errors of `key` and `derivePublicKey`.
 */
export async function derivedSigner(
  chain: Chain,
  client: WalletClient,
  key: WalletKey,
  options: SignerOptions,
  extra: Extra = {},
): Promise<DerivedSigner> {
  checkArguments(chain, key, options, extra);
  const { path, signal, timeoutMs, meta } = options;
  const root = typeof key === 'string' ? await lookUp(client, key, signal) : key;
  const { keyId } = root;
  const derived = derivePublicKey(chain, root, path);
  const expected = derived.publicKey.toHex();
  const common = { timeoutMs, meta, path: path === 'm' ? undefined : path };

  const sign: DerivedSigner['sign'] = async (message, own = {}) => {
    const either = new AbortController();
    const stopListening = onAbort(() => either.abort(), signal, own.signal);
    const signed = await client
      .sign(keyId, message, { ...common, ...own, signal: either.signal })
      .finally(stopListening);
    if (signed.publicKey === expected) return fromHex(signed.signature);
    throw new BzzzError('CONFLICT', `key ${keyId} has another public key at ${path}`, {
      why: `the signer's address belongs to ${expected}, but the cluster signed with ${signed.publicKey}`,
      hint: 'check that the keyId and the publicKey belong to the same key',
    });
  };
  return { ...derived, root, sign };
}
