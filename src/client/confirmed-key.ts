/**
 * Has two hosts confirm a key and its configuration.
 * @module
 */

import { canonicalJson } from '../base/canonical-json.ts';
import { BzzzError } from '../base/errors.ts';
import type { HostClient } from './host-client.ts';
import { checkPinnedName, isOriginRefused, pinName, readKey, viewOfKey } from './known-names.ts';
import { quorumRead } from './quorum-read.ts';
import type { RouteInput, Routes } from './types.ts';

export type Key = Routes['GET /v1/keys/{name}']['result'];
export type Lookup = RouteInput<'GET /v1/keys/{name}'>;

/**
 * Whether two hosts must agree on a field. The others describe the responding host, or may lag behind.
 * A new field must be absent unless it is used, so that hosts agree during a rolling upgrade.
 */
const IS_CONFIRMED = {
  name: true,
  keyId: true,
  suite: true,
  publicKey: true,
  taproot: true,
  transitVersion: true,
  imported: true,
  threshold: true,
  parties: true,
  requesters: true,
  purpose: true,
  policy: true,
  limits: true,
  allow: true,
  ca: true,
  guard: true,
  owner: true,
  epoch: false,
  address: false,
  sessionId: false,
  createdAt: false,
  status: false,
  validity: false,
  waitingFor: false,
  redundancy: false,
  changes: false,
  configHash: false,
  configNumber: false,
  lastChange: false,
  undecidedReshare: false,
  historyPercent: false,
  duplicate: false,
  creator: false,
  conflicts: false,
  unconfirmedBy: false,
  restored: false,
  shadowed: false,
  commitmentRound: false,
  unverifiedHolders: false,
  guardWarnings: false,
  totals: false,
  ruleWarnings: false,
  existedInFull: false,
} satisfies Record<keyof Key, boolean>;

const CONFIRMED = (Object.keys(IS_CONFIRMED) as (keyof Key)[]).filter(
  (field) => IS_CONFIRMED[field],
);

type Confirmed = { readonly [Field in keyof Key]?: unknown };

/** Returns the first field of the identity or the configuration in which two views differ. */
export const differenceOf = (a: Confirmed, b: Confirmed): string | undefined =>
  CONFIRMED.find((field) => canonicalJson(a[field]) !== canonicalJson(b[field]));

/** Logins store this in {@link stateOf}, so its form must not change. */
export const configOf = (key: Confirmed): unknown =>
  CONFIRMED.filter((field) => field !== 'owner' || key.owner).map((field) => key[field]);

/** The fields that never change. `owner` decides whether the key's origin is checked. */
export const identityOf = ({ keyId, name, suite, publicKey, owner }: Confirmed): string =>
  canonicalJson([keyId, name, suite, publicKey, owner]);

/** Returns the IDs of the keys in one host's list that their names refer to without ambiguity. */
export function namedKeys(keys: readonly Key[]): ReadonlySet<string> {
  const ids = new Map<string, string | undefined>();
  for (const { name, keyId, shadowed } of keys)
    if (!shadowed) ids.set(name, ids.has(name) ? undefined : keyId);
  return new Set([...ids.values()].filter((keyId) => keyId !== undefined));
}

/** `retired` with `waitingFor` is only one operator's vote. */
export const isRetired = ({ status, waitingFor }: Confirmed): boolean =>
  status === 'retired' && waitingFor === undefined;

/** @throws REFUSED_BY_POLICY if the key may never decrypt, so that the data would be lost. */
export function checkEncryptable(key: Confirmed & Pick<Key, 'name' | 'status'>): void {
  const { name, status } = key;
  if (!isRetired(key) && status !== 'pending') return;
  throw new BzzzError('REFUSED_BY_POLICY', `cannot encrypt to key ${name}, which is ${status}`, {
    why: 'the data might never be decryptable',
    hint: `use another key, or check this one with \`bzzz key show ${name}\``,
    details: { rule: status },
  });
}

export const stateOf = (key: Key): string =>
  canonicalJson([configOf(key), isRetired(key), key.status === 'pending']);

/**
 * Two hosts also agree on whether the key is retired or pending. During an outage, one host suffices if
 * it reports what two have confirmed before. Vault, for example, exits if it cannot encrypt at startup.
 */
export async function confirmedKey(client: HostClient, input: Lookup): Promise<Key> {
  const { name } = input.path;
  if ((await client.witnesses()) === undefined) {
    const key = await viewOfKey(client, input);
    if (key.owner === undefined) checkPinnedName(client.login, name, key.keyId);
    else await pinName(client, name, key, { isConfirmed: false });
    return key;
  }
  const read = (host: HostClient) => readKey(host, input);
  const subject = `key ${name}`;
  let isConfirmed = true;
  const factOf = (one: Key) => [stateOf(one), isOriginRefused(client.login, name, one)];
  const key = await quorumRead(client, read, factOf, (only) => {
    isConfirmed = false;
    return stateOf(only) === client.login?.recall(subject);
  });
  await pinName(client, name, key, { isConfirmed });
  if (isConfirmed) await client.login?.remember(subject, stateOf(key));
  return key;
}
