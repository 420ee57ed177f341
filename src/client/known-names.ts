/**
 * Key pinning with trust on first use, as in SSH's `known_hosts`. A login remembers the key ID that
 * two hosts have confirmed for a name. Another key with that name is refused until the user accepts
 * it with `bzzz key pin`, or creates it.
 * @module
 */
import { BoundedMap } from '../base/bounded-map.ts';
import { canonicalJson } from '../base/canonical-json.ts';
import { BzzzError, toBzzzError } from '../base/errors.ts';
import { escapeText } from '../base/escape.ts';
import type { HostClient, LoginState } from './host-client.ts';
import { hostClock } from './host-clock.ts';
import {
  ANY_ORIGIN,
  checkOrigin,
  checkReportedOrigin,
  isReportedUnverified,
  type KeyFacts,
  type Origin,
  type OriginOptions,
} from './key-origin.ts';
import type { Key, RouteInput } from './types.ts';

/** The fields of a key that never change. */
export interface PinnedKey extends Pick<Key, 'keyId' | 'name' | 'suite' | 'publicKey' | 'purpose'> {
  /** Names the key in requests. It is the ID, unless only one host has ever reported that. */
  readonly reference: string;
  readonly isConfirmed: boolean;
  /** False if the check of an owned key's origin has ended with a warning. */
  readonly isVerified: boolean;
  /** The time of the lookup, on the monotonic clock. */
  readonly at: number;
}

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
  return typeof keyId === 'string' ? keyId.replace(OWNED, '') : undefined;
}

/** Returns the pinned ID if the name is that of an owned key. */
export function ownedKeyId(login: LoginState | undefined, name: string): string | undefined {
  const fact = login?.recall(`name ${name}`);
  return typeof fact === 'string' && fact.endsWith(OWNED) ? fact.replace(OWNED, '') : undefined;
}

/** Follows the remembered fields of a key that has passed the origin check, or that the user accepted. */
const VERIFIED = ' verified';

const fixedFieldsOf = ({ name, keyId, suite, publicKey, purpose, owner }: KeyFacts): string =>
  canonicalJson([name, keyId, suite, publicKey, purpose, owner]);

const rememberKey = async (login: LoginState, key: KeyFacts, isVerified: boolean): Promise<void> =>
  login.remember(`id ${key.keyId}`, fixedFieldsOf(key) + (isVerified ? VERIFIED : ''));

const wasVerified = (login: Pick<LoginState, 'recall'>, key: KeyFacts): boolean =>
  login.recall(`id ${key.keyId}`) === fixedFieldsOf(key) + VERIFIED;

/** Whether two hosts have earlier confirmed this key for this name or ID. */
export const wasConfirmed = (login: LoginState | undefined, name: string, key: KeyFacts): boolean =>
  login !== undefined &&
  wasVerified(login, key) &&
  (name === key.keyId || knownKeyId(login, name) === key.keyId);

/** Whether the login has stored the public key that two hosts confirmed for this name or ID. */
export function hasPublicKey(login: LoginState, name: string): boolean {
  const keyId = isKeyId(name) ? name : knownKeyId(login, name);
  return login.recall(`id ${keyId}`) !== undefined;
}

/** Like {@link ownedKeyId}, if the key needs no origin check. */
export function verifiedKeyId(login: LoginState, name: string): string | undefined {
  const keyId = ownedKeyId(login, name);
  return keyId && String(login.recall(`id ${keyId}`)).endsWith(VERIFIED) ? keyId : undefined;
}

/** Returns the key that two hosts have earlier confirmed for an ID, if its origin is verified. */
export function recalledKey(login: LoginState, keyId: string): PinnedKey | undefined {
  const fact = login.recall(`id ${keyId}`);
  if (typeof fact !== 'string' || !fact.endsWith(VERIFIED)) return undefined;
  const [name, , suite, publicKey, purpose] = JSON.parse(fact.slice(0, -VERIFIED.length));
  return {
    ...{ keyId, name, suite, publicKey, purpose, reference: keyId },
    ...{ isConfirmed: true, isVerified: true, at: hostClock.now() },
  };
}

/** Whether two hosts have earlier confirmed other fields for the ID of this key. */
function isContradicted(login: LoginState, name: string, key: KeyFacts): boolean {
  const fields = login.recall(`id ${key.keyId}`);
  if (typeof fields === 'string') return !fields.startsWith(fixedFieldsOf(key));
  // A list pins only names.
  return ownedKeyId(login, name) === key.keyId && key.owner === undefined;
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

/** Whether an error is that of {@link checkPinnedName}. */
export const isNameChanged = (thrown: unknown): boolean =>
  toBzzzError(thrown).details.pinnedKeyId !== undefined;

/** @throws CONFLICT if the name is pinned to another key. */
export const checkPinnedName = (login: LoginState | undefined, name: string, keyId: string): void =>
  checkSameKey(name, keyId, knownKeyId(login, name));

/** @throws CONFLICT if the name had another key. */
export function checkSameKey(name: string, keyId: string, pinnedKeyId = keyId): void {
  if (pinnedKeyId === keyId) return;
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

/** Whether {@link pinName} refuses an ordinary key for its origin. Two witnesses must agree on it. */
export const isOriginRefused = (
  login: LoginState | undefined,
  name: string,
  key: KeyFacts,
): boolean =>
  isReportedUnverified(login, key) && ![name, knownKeyId(login, name)].includes(key.keyId);

const rememberName = (login: LoginState, name: string, { keyId, owner }: KeyFacts): Promise<void> =>
  login.remember(`name ${name}`, owner === undefined ? keyId : keyId + OWNED);

/** Pins a key that the user trusts, whatever its origin, in place of any other with its name. */
export async function acceptKey(login: LoginState, key: KeyFacts): Promise<void> {
  await rememberKey(login, key, true);
  await rememberName(login, key.name, key);
}

export interface PinOptions extends Partial<Pick<OriginOptions, 'isConfirmed' | 'creation'>> {
  /** Whether the key is only needed to sign or decrypt. */
  readonly isUse?: boolean | undefined;
  /** Whether the user has just created this ordinary key, so that it replaces another one's pin. */
  readonly isNew?: boolean;
}

/**
 * Every single key that a login reads passes through here. Checks its origin, compares it with the key
 * that its name had before, and pins it if it is confirmed.
 * @param name the name or ID by which the key was found. An ID pins no name.
 * @throws CONFLICT if the name had another key; NO_QUORUM if one host contradicts what two have
 * confirmed; the errors of {@link checkOrigin}.
 */
export async function pinName(
  client: HostClient,
  name: string,
  key: KeyFacts,
  { isConfirmed = true, creation, isUse = false, isNew = false }: PinOptions = {},
): Promise<PinnedKey> {
  const { login } = client;
  const { keyId, suite, publicKey, purpose } = key;
  const pinOf = (isVerified: boolean): PinnedKey => ({
    ...{ keyId, name: key.name, suite, publicKey, purpose, isConfirmed, isVerified },
    reference: keyId,
    at: hostClock.now(),
  });
  if (login === undefined) return pinOf(true);
  const isId = name === keyId;
  if (!isId) checkSameKey(name, keyId, (isNew ? ownedKeyId : knownKeyId)(login, name));
  const hasWitnesses = (await client.witnesses()) !== undefined;
  if (hasWitnesses && !isConfirmed && isContradicted(login, name, key)) {
    throw new BzzzError(
      'NO_QUORUM',
      `the only available host returned false data for key ${name}`,
      {
        why: 'two hosts have earlier confirmed other data for the same key ID',
        hint: 'start the other hosts, and tell an administrator, because the host may be compromised',
      },
    );
  }
  const before = isId ? keyId : knownKeyId(login, name);
  if (before !== keyId) checkReportedOrigin(login, key);
  // Signing must survive an outage, and an upgrade of a program that has already pinned its key.
  let tolerated: readonly Origin[] = isUse ? ['unconfirmed'] : [];
  if (isId || (isUse && before === keyId)) tolerated = ANY_ORIGIN;
  const origin = wasVerified(login, key)
    ? 'verified'
    : await checkOrigin(client, key, { isConfirmed, creation, tolerated });
  const isVerified = origin === 'verified';
  const pinned = pinOf(isVerified);
  // A new pin would turn a later refusal into a warning.
  if (!isConfirmed || (!isVerified && before !== keyId && login.link.hardened)) return pinned;
  if (hasWitnesses) await rememberKey(login, key, isVerified);
  if (!isId) await rememberName(login, name, key);
  // A repeated request returns an existing key, which somebody else may have created.
  if (before !== undefined && before !== keyId) client.warn(changedNameText(name, before, keyId));
  cacheOf(login).set(name, pinned);
  return pinned;
}

/**
 * Warns about the owned keys of a list whose origin is not verified, and returns their IDs. Keys with
 * the same first holders share one check, because a list can have thousands.
 */
export async function checkListedOrigins(
  client: HostClient,
  keys: readonly KeyFacts[],
): Promise<ReadonlySet<string>> {
  const doubtful = new Set<string>();
  const owned = keys.filter(({ owner }) => owner !== undefined);
  const facts = owned.length > 0 ? client.login?.indexFacts() : undefined;
  if (facts === undefined) return doubtful;
  const groups = new Map<string, KeyFacts[]>();
  for (const key of owned) {
    const origin = `${key.owner?.threshold} ${key.owner?.holders}`;
    const group = groups.get(origin) ?? [];
    groups.set(origin, group);
    group.push(key);
  }
  const options = { isConfirmed: true, tolerated: ANY_ORIGIN };
  for (const group of groups.values()) {
    const first = group.findIndex((key) => !wasVerified(facts, key));
    const key = group[first];
    if (key === undefined) continue;
    if ((await checkOrigin(client, key, options, group.length - 1)) === 'verified') continue;
    for (const { keyId } of group.slice(first)) doubtful.add(keyId);
  }
  return doubtful;
}

type Listed = { readonly keyId: string; readonly isShadowed: boolean };

/** For each login, the key that each name had when this process last listed it. */
const listedBy = new WeakMap<LoginState, Map<string, Listed>>();

/**
 * Like {@link pinName}, for a list whose names two hosts have confirmed. It never replaces a pin, and
 * warns once per process about a name that has another key.
 * @returns the IDs of the keys whose names are pinned to other keys.
 * @param maxRemembered how many of the first keys to remember if their names are new. The caller
 * has checked their origin.
 */
export async function checkListedNames(
  client: Pick<HostClient, 'login' | 'warn'>,
  keys: readonly KeyFacts[],
  maxRemembered = 0,
): Promise<ReadonlySet<string>> {
  const { login } = client;
  const shadowed = new Set<string>();
  if (login === undefined) return shadowed;
  const listed = listedBy.get(login) ?? new Map<string, Listed>();
  listedBy.set(login, listed);
  let facts: Pick<LoginState, 'recall'> | undefined;
  for (const [i, key] of keys.entries()) {
    const { name, keyId } = key;
    const last = listed.get(name);
    if (name === keyId || (last?.keyId === keyId && !last.isShadowed)) continue;
    facts ??= login.indexFacts();
    const pinned = knownKeyId(facts, name);
    const isShadowed = pinned !== undefined && pinned !== keyId;
    listed.set(name, { keyId, isShadowed });
    if (isShadowed) shadowed.add(keyId);
    const before = pinned ?? last?.keyId;
    if (before === undefined) {
      if (i < maxRemembered) await rememberName(login, name, key);
    } else if (before !== keyId && last?.keyId !== keyId)
      client.warn(changedNameText(name, before, keyId));
  }
  return shadowed;
}
