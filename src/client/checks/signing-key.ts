/**
 * A cache of the public keys that two witnesses have confirmed, so that checking a signature
 * normally needs no request.
 * @module
 */
import { BoundedMap } from '../../base/bounded-map.ts';
import { toBzzzError } from '../../base/errors.ts';
import { identityOf, type Key } from '../confirmed-key.ts';
import type { HostClient, LoginState } from '../host-client.ts';
import { hostClock } from '../host-clock.ts';
import { quorumRead } from '../quorum-read.ts';
import { isUnavailable } from '../retry-policy.ts';

export type SigningKey = Pick<Key, 'keyId' | 'name' | 'suite' | 'publicKey' | 'purpose'>;

interface Entry {
  readonly key: SigningKey;
  readonly isConfirmed: boolean;
  readonly at: number;
}

const MAX_KEYS = 10_000;
/** The name of a retired key can be reused. */
const MAX_AGE_MS = 600_000;

const caches = new WeakMap<LoginState, BoundedMap<string, Entry>>();

/**
 * An expired entry is still used while no host responds.
 * @param name a key's name or ID.
 * @throws the errors of `quorumRead`.
 */
export async function signingKey(
  client: HostClient,
  login: LoginState,
  name: string,
  { mayFallBack = false, maxAgeMs = MAX_AGE_MS } = {},
): Promise<SigningKey> {
  const cache = caches.get(login) ?? new BoundedMap<string, Entry>(MAX_KEYS);
  caches.set(login, cache);
  const entry = cache.get(name);
  const known = entry?.isConfirmed || mayFallBack ? entry : undefined;
  if (known && hostClock.now() - known.at < maxAgeMs) return known.key;
  let isConfirmed = true;
  try {
    const view = await quorumRead(
      client,
      (host) => host.unchecked('GET /v1/keys/{name}', { path: { name } }),
      (one) => [identityOf(one), one.purpose],
      mayFallBack,
      () => {
        isConfirmed = false;
        return false;
      },
    );
    const { keyId, suite, publicKey, purpose } = view;
    // One host cannot overrule what two have confirmed.
    const next =
      known?.isConfirmed && !isConfirmed
        ? known
        : { key: { keyId, name: view.name, suite, publicKey, purpose }, isConfirmed };
    cache.set(name, { ...next, at: hostClock.now() });
    return next.key;
  } catch (thrown) {
    const error = toBzzzError(thrown);
    if (known && (isUnavailable(error) || error.code === 'NO_QUORUM')) return known.key;
    throw thrown;
  }
}
