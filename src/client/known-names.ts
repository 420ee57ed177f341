/**
 * Key pinning with trust on first use, as in SSH's `known_hosts`. A login remembers the key ID that
 * two hosts have confirmed for a name. A change only causes a warning, because the name of a retired
 * key can be reused. For an owned key it is an error, because a program reads no warnings.
 * @module
 */
import { BoundedMap } from '../base/bounded-map.ts';
import { BzzzError, toBzzzError } from '../base/errors.ts';
import { escapeText } from '../base/escape.ts';
import type { HostClient, LoginState } from './host-client.ts';
import { hostClock } from './host-clock.ts';
import { checkOrigin } from './key-origin.ts';
import type { Key, RouteInput } from './types.ts';

/** The fields of a key that never change. */
export interface PinnedKey extends Pick<Key, 'keyId' | 'name' | 'suite' | 'publicKey' | 'purpose'> {
  /** Names the key in requests. It is the ID, unless only one host has ever reported that. */
  readonly reference: string;
  readonly isOwned: boolean;
  readonly isConfirmed: boolean;
  /** The time of the lookup, on the monotonic clock. */
  readonly at: number;
}

export const pinOf = ({ keyId, name, suite, publicKey, purpose, owner }: Key): PinnedKey => ({
  ...{ keyId, name, suite, publicKey, purpose },
  reference: keyId,
  isOwned: owner !== undefined,
  isConfirmed: true,
  at: hostClock.now(),
});

const MAX_CACHED_KEYS = 10_000;
const caches = new WeakMap<LoginState, BoundedMap<string, PinnedKey>>();

/** The keys that this process has looked up, by the name or ID that it used. */
export function cacheOf(login: LoginState): BoundedMap<string, PinnedKey> {
  const cache = caches.get(login) ?? new BoundedMap(MAX_CACHED_KEYS);
  caches.set(login, cache);
  return cache;
}

/** A name has at most 63 characters. */
export const isKeyId = (text: string): boolean => /^[\da-f]{64}$/.test(text);

/** Follows the remembered ID of an owned key. */
const OWNED = ' owned';

export function knownKeyId(
  login: Pick<LoginState, 'recall'> | undefined,
  name: string,
): string | undefined {
  const keyId = login?.recall(`name ${name}`);
  if (typeof keyId === 'string') return keyId.replace(OWNED, '');
  // Release 0.5 stored only the key's state (confirmed-key.ts), which starts with its name and ID.
  return /^\[\["[^"]*","([\da-f]{64})"/.exec(String(login?.recall(`key ${name}`)))?.[1];
}

/** Returns the pinned ID if the name is that of an owned key. */
export function ownedKeyId(login: LoginState | undefined, name: string): string | undefined {
  const fact = login?.recall(`name ${name}`);
  return typeof fact === 'string' && fact.endsWith(OWNED) ? fact.replace(OWNED, '') : undefined;
}

/**
 * Returns one host's view of a key. If the host has several keys with the name, it is the pinned one.
 * @throws BAD_MESSAGE if the key does not have the requested ID; the host's errors.
 */
export async function viewOfKey(
  host: HostClient,
  input: RouteInput<'GET /v1/keys/{name}'>,
): Promise<Key> {
  const { name } = input.path;
  try {
    const key = await host.unchecked('GET /v1/keys/{name}', input);
    if (!isKeyId(name) || key.keyId === name) return key;
  } catch (thrown) {
    const { keyIds } = toBzzzError(thrown).details;
    const keyId = Array.isArray(keyIds) && !isKeyId(name) && knownKeyId(host.login, name);
    if (!keyId || !keyIds.includes(keyId)) throw thrown;
    return viewOfKey(host, { ...input, path: { name: keyId } });
  }
  throw new BzzzError('BAD_MESSAGE', `${host.name} returned another key for the ID ${name}`, {
    hint: 'tell an administrator, because the host may be compromised',
  });
}

/**
 * Like {@link viewOfKey}, for a key that is about to be pinned.
 * @throws NOT_FOUND for a pending owned key. A faulty holder can still abort it, and nobody could then
 * sign for its public key.
 */
export async function readKey(
  host: HostClient,
  input: RouteInput<'GET /v1/keys/{name}'>,
): Promise<Key> {
  const key = await viewOfKey(host, input);
  if (key.owner === undefined || key.status !== 'pending') return key;
  throw new BzzzError('NOT_FOUND', `key ${key.name} is still being created`, {
    hint: 'repeat the request that creates it',
  });
}

const changedNameText = (name: string, before: string, keyId: string): string =>
  escapeText(
    `the name ${name} now refers to key ${keyId}, but two hosts earlier confirmed key ${before}; unless an administrator has replaced the key, a host may be compromised, so use the earlier ID instead of the name`,
  );

/** Whether an error is that of {@link checkOwnedName}. */
export const isNameChanged = (thrown: unknown): boolean =>
  toBzzzError(thrown).details.pinnedKeyId !== undefined;

/**
 * @returns whether the name is pinned to an owned key.
 * @throws CONFLICT if that key has another ID.
 */
export function checkOwnedName(
  login: LoginState | undefined,
  name: string,
  keyId: string,
): boolean {
  const pinnedKeyId = ownedKeyId(login, name);
  if (pinnedKeyId === undefined || pinnedKeyId === keyId) return pinnedKeyId !== undefined;
  throw new BzzzError('CONFLICT', `the name ${name} now refers to another key`, {
    why: escapeText(
      `two hosts earlier confirmed key ${pinnedKeyId}, and the response has ${keyId}`,
    ),
    hint: escapeText(
      `if an administrator has replaced the key, accept the new one by running \`bzzz key pin ${keyId}\` with this login on this machine; otherwise a host may be compromised, so use the earlier ID instead of the name`,
    ),
    details: { keyId, pinnedKeyId },
  });
}

/** Pins a confirmed key to its name, in place of any other. */
export async function acceptKey(
  login: LoginState | undefined,
  { name, keyId, owner }: Pick<Key, 'name' | 'keyId'> & { readonly owner?: unknown },
): Promise<void> {
  await login?.remember(`name ${name}`, owner === undefined ? keyId : keyId + OWNED);
}

/**
 * Compares a key with the one that its name had before, and pins it. Warns if they differ.
 * @param name the name or ID by which the key was found. An ID pins no name.
 * @param options.isConfirmed whether two hosts agree on the key. Only then is it pinned.
 * @param options.isCreated whether the caller has created the key, and checked its origin.
 * @throws CONFLICT if the earlier key was an owned key; the errors of {@link checkOrigin}.
 */
export async function pinName(
  client: HostClient,
  name: string,
  key: Key,
  { isConfirmed = true, isCreated = false } = {},
): Promise<PinnedKey> {
  const { login } = client;
  if (name !== key.keyId && !checkOwnedName(login, name, key.keyId)) {
    if (isConfirmed && !isCreated) await checkOrigin(client, key);
    const before = knownKeyId(login, name) ?? key.keyId;
    if (before !== key.keyId) client.warn(changedNameText(name, before, key.keyId));
    if (isConfirmed) await acceptKey(login, { ...key, name });
  }
  const pinned = pinOf(key);
  if (login && isConfirmed) cacheOf(login).set(name, pinned);
  return pinned;
}

/** For each login, the key ID that each name had when this process last listed it. */
const listedBy = new WeakMap<LoginState, Map<string, string>>();

/**
 * Like {@link pinName}, for a list whose names two hosts have confirmed. It warns once per process,
 * and never replaces a remembered key: the warning of a background program may go unread, so the next
 * command that uses the name must warn too.
 * @param maxRemembered how many of the first keys to remember if their names are new.
 */
export async function checkListedNames(
  client: Pick<HostClient, 'login' | 'warn'>,
  keys: readonly { readonly name: string; readonly keyId: string }[],
  maxRemembered = 0,
): Promise<void> {
  const { login } = client;
  if (login === undefined) return;
  const listed = listedBy.get(login) ?? new Map<string, string>();
  listedBy.set(login, listed);
  let facts: Pick<LoginState, 'recall'> | undefined;
  for (const [i, { name, keyId }] of keys.entries()) {
    if (name === keyId || listed.get(name) === keyId) continue;
    facts ??= login.indexFacts();
    const before = knownKeyId(facts, name) ?? listed.get(name);
    listed.set(name, keyId);
    if (before === undefined) {
      if (i < maxRemembered) await login.remember(`name ${name}`, keyId);
    } else if (before !== keyId) client.warn(changedNameText(name, before, keyId));
  }
}
