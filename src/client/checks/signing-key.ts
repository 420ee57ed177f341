/**
 * A cache of the public keys that two witnesses have confirmed, so that checking a signature
 * normally needs no request.
 * @module
 */

import { BoundedMap } from '../../base/bounded-map.ts';
import { BzzzError, toBzzzError } from '../../base/errors.ts';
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
/** One host's claim must not outlast the outage of the others for long. */
const UNCONFIRMED_AGE_MS = 30_000;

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

const factOf = (key: Key): unknown => [identityOf(key), key.purpose];

/** With `mayFallBack`, one host suffices, even if the others lag or the link's hosts were replaced. */
async function readKey(
  client: HostClient,
  name: string,
  mayFallBack: boolean,
): Promise<{ readonly view: Key; readonly isConfirmed: boolean }> {
  const read = (host: HostClient) => host.unchecked('GET /v1/keys/{name}', { path: { name } });
  if (!mayFallBack) {
    let isConfirmed = true;
    const view = await quorumRead(client, read, factOf, false, () => {
      isConfirmed = false;
      return false;
    });
    return { view, isConfirmed };
  }
  const { responses, isConfirmed } = await bestEffortRead(client, read, factOf).catch(
    async (thrown: unknown) => {
      if (!isUnavailable(toBzzzError(thrown))) throw thrown;
      return { responses: [await read(client)] as const, isConfirmed: false };
    },
  );
  if (responses.length > 1) {
    throw new BzzzError('CONFLICT', `the hosts report different keys for ${name}`, {
      why: 'one of them is outdated or compromised, and no other host confirms either',
      hint: 'start the other hosts, or name one that you trust with --endpoint NAME',
    });
  }
  if (!isConfirmed) client.warn(`no second host of your link confirms key ${name}`);
  return { view: responses[0], isConfirmed };
}

async function lookUp(
  client: HostClient,
  cache: Cache,
  name: string,
  { mayFallBack = false, maxAgeMs = MAX_AGE_MS }: Options,
): Promise<SigningKey> {
  const entry = cache.get(name);
  const known = entry?.isConfirmed || mayFallBack ? entry : undefined;
  const ageLimitMs = known?.isConfirmed ? maxAgeMs : Math.min(maxAgeMs, UNCONFIRMED_AGE_MS);
  if (known && hostClock.now() - known.at < ageLimitMs) return known.key;
  try {
    const { view, isConfirmed } = await readKey(client, name, mayFallBack);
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
