/**
 * A cache of the public keys that two witnesses have confirmed, so that checking a signature
 * normally needs no request.
 * @module
 */

import { BoundedMap } from '../../base/bounded-map.ts';
import { toBzzzError } from '../../base/errors.ts';
import { KeyQueue } from '../../base/key-queue.ts';
import { identityOf, type Key } from '../confirmed-key.ts';
import type { HostClient, LoginState } from '../host-client.ts';
import { hostClock } from '../host-clock.ts';
import { bestEffortRead, quorumRead } from '../quorum-read.ts';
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

type Cache = BoundedMap<string, Entry>;

interface Options {
  readonly mayFallBack?: boolean;
  readonly maxAgeMs?: number;
}

/** The queue lets concurrent calls for one key share a lookup. */
const caches = new WeakMap<LoginState, { readonly cache: Cache; readonly queue: KeyQueue }>();

/**
 * An expired entry is still used while no host responds.
 * @param name a key's name or ID.
 * @throws the errors of `quorumRead`.
 */
export function signingKey(
  client: HostClient,
  login: LoginState,
  name: string,
  options: Options = {},
): Promise<SigningKey> {
  const own = caches.get(login) ?? {
    cache: new BoundedMap<string, Entry>(MAX_KEYS),
    queue: new KeyQueue(),
  };
  caches.set(login, own);
  return own.queue.run(name, () => lookUp(client, own.cache, name, options));
}

async function lookUp(
  client: HostClient,
  cache: Cache,
  name: string,
  { mayFallBack = false, maxAgeMs = MAX_AGE_MS }: Options,
): Promise<SigningKey> {
  const entry = cache.get(name);
  const known = entry?.isConfirmed || mayFallBack ? entry : undefined;
  if (known && hostClock.now() - known.at < maxAgeMs) return known.key;
  const read = (host: HostClient) => host.unchecked('GET /v1/keys/{name}', { path: { name } });
  const factOf = (one: Key) => [identityOf(one), one.purpose];
  let isConfirmed = true;
  try {
    const view = await quorumRead(client, read, factOf, mayFallBack, () => {
      isConfirmed = false;
      return false;
    }).catch(async (thrown: unknown) => {
      if (!mayFallBack || toBzzzError(thrown).code !== 'NO_QUORUM') throw thrown;
      // Signing must keep working with a link whose hosts have been replaced.
      const [only, other] = (await bestEffortRead(client, read, factOf)).responses;
      if (other !== undefined) throw thrown;
      isConfirmed = false;
      client.warn(`fewer than two hosts of your link are available to confirm key ${name}`);
      return only;
    });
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
