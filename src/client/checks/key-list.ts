/**
 * Has two hosts confirm the names and public keys in a list of keys.
 * @module
 */

import { counted } from '../../base/counted.ts';
import { toBzzzError } from '../../base/errors.ts';
import { identityOf, type Key, namedKeys } from '../confirmed-key.ts';
import type { HostClient } from '../host-client.ts';
import { checkListedNames } from '../known-names.ts';
import { mayTrustOne, tooFewWitnesses } from '../quorum-read.ts';
import { interrupted } from '../signals.ts';
import type { RouteInput } from '../types.ts';

/**
 * Returns the serving host's list, without the keys that fewer than two witnesses know. A key is
 * `shadowed` unless its name refers to it on two of them.
 */
export async function listKeys(
  client: HostClient,
  input: RouteInput<'GET /v1/keys'>,
): Promise<Key[]> {
  const listed = await client.unchecked('GET /v1/keys', input);
  const hosts = await client.witnesses();
  if (hosts === undefined || listed.length === 0) return listed;
  const lists: ReadonlySet<string>[] = [];
  const isConfirmed = (key: Key): boolean =>
    lists.filter((one) => one.has(identityOf(key))).length >= 2;
  const named: ReadonlySet<string>[] = [];
  const hasName = ({ keyId }: Key): boolean => named.filter((ids) => ids.has(keyId)).length >= 2;
  const withNames = async (keys: readonly Key[]): Promise<Key[]> => {
    // A cluster can have thousands of keys, so a list adds none to the names that are remembered.
    const replaced = await checkListedNames(client, keys.filter(hasName));
    return keys.map(({ shadowed: _, ...key }) =>
      hasName(key) && !replaced.has(key.keyId) ? key : { ...key, shadowed: true },
    );
  };
  // Further witnesses are awaited only while the first ones disagree about a name.
  const isDecided = (key: Key): boolean =>
    isConfirmed(key) && (hasName(key) || !named.some((ids) => ids.has(key.keyId)));
  const decided = new AbortController();
  const ask = async (host: HostClient): Promise<void> => {
    // A filter such as `signable` depends on the host.
    const all = await host.until(decided.signal).unchecked('GET /v1/keys', { ...input, query: {} });
    lists.push(new Set(all.map(identityOf)));
    named.push(namedKeys(all));
    if (listed.every(isDecided)) decided.abort();
  };
  const results = await Promise.allSettled(hosts.map(ask));
  if (decided.signal.aborted) return withNames(listed);
  const errors = results.flatMap((one) =>
    one.status === 'rejected' ? toBzzzError(one.reason) : [],
  );
  if (errors.some(({ code }) => code === 'INTERRUPTED')) throw interrupted();
  const [only, other] = lists;
  if (other === undefined) {
    if (only === undefined || !mayTrustOne(client.login)) throw tooFewWitnesses(client.login);
    client.warn('no other host of your link is available to confirm the list of keys');
  }
  const kept = listed.filter((key) => (other ? isConfirmed(key) : only?.has(identityOf(key))));
  if (kept.length < listed.length)
    client.warn(
      `omitted ${counted(listed.length - kept.length, 'key')} that no second host confirms`,
    );
  return other ? withNames(kept) : kept;
}
