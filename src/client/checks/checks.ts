/**
 * What a login does for each route that is declared as `verified` or `confirmed`. The compiler
 * requires an entry for every such route. The heavier checks are loaded on first use.
 * @module
 */

import { isPaged } from '../../base/key-page.ts';
import { confirmedKey, type Key, type Lookup } from '../confirmed-key.ts';
import type { CheckedRoute } from '../declarations.ts';
import type { HostClient } from '../host-client.ts';
import { checkListedOrigins } from '../known-names.ts';
import { quorumRead } from '../quorum-read.ts';
import type { RouteInput, Routes } from '../types.ts';
import { changeKey } from './key-change.ts';
import { listKeys } from './key-list.ts';

type Check<R extends CheckedRoute> = (
  client: HostClient,
  input: RouteInput<R>,
) => Promise<Routes[R]['result']>;

/** Every witness gets the request, and two must agree on these facts. */
const agreeing =
  <R extends CheckedRoute>(route: R, factOf: (result: Routes[R]['result']) => unknown): Check<R> =>
  (client, input) =>
    quorumRead(client, (host) => host.unchecked(route, input), factOf);

const exportKey = agreeing('GET /v1/keys/{name}/export', ({ format, text }) => [format, text]);
const verify = agreeing('POST /v1/keys/{name}/verify', ({ valid }) => valid);

/** A request to a host that the user has chosen comes without a lookup, and thus an origin check. */
async function checkChosen(client: HostClient, { path }: Lookup): Promise<void> {
  if ((await client.witnesses()) === undefined) await confirmedKey(client, { path });
}

/** The serving host may be the forger, and so may have left the key unmarked. */
function asUnverified({ login }: HostClient, key: Key): Key {
  const isLinked = (peer: string) => login?.linkedHosts.some(({ peerId }) => peerId === peer);
  const unverifiedHolders = key.owner?.holders.filter((peer) => !isLinked(peer)) ?? [];
  // A hardened link refuses the key's name, so the list must not offer it under that name.
  return { ...key, unverifiedHolders, ...(login?.link.hardened && { shadowed: true }) };
}

const CHECKS: { readonly [R in CheckedRoute]: Check<R> } = {
  'GET /v1/keys': async (client, input) => {
    const keys = isPaged(input.query ?? {})
      ? await (await import('./key-page.ts')).confirmedPage(client, input)
      : await listKeys(client, input);
    const doubtful = await checkListedOrigins(client, keys);
    return keys.map((key) => (doubtful.has(key.keyId) ? asUnverified(client, key) : key));
  },
  'GET /v1/keys/{name}': confirmedKey,
  'GET /v1/keys/{name}/export': async (client, input) => {
    await checkChosen(client, input);
    return exportKey(client, input);
  },
  'POST /v1/keys/{name}/verify': async (client, input) => {
    await checkChosen(client, input);
    return verify(client, input);
  },
  'POST /v1/keys/{name}/refresh': (client, input) =>
    changeKey(client, input, 1, () => client.unchecked('POST /v1/keys/{name}/refresh', input)),
  'POST /v1/keys/{name}/repair': (client, input) =>
    changeKey(client, input, 0, () => client.unchecked('POST /v1/keys/{name}/repair', input)),
  'POST /v1/keys/{name}/encrypt': async (client, input) =>
    (await import('./encrypt.ts')).encrypt(client, input),
  'GET /v1/records/resolve': async (client, input) =>
    (await import('./resolve.ts')).resolve(client, input),
  'GET /v1/results': async (client, input) =>
    (await import('./result.ts')).verifiedResult(
      client,
      String(input.query?.address ?? ''),
      (host) => host.unchecked('GET /v1/results', input),
    ),
  'POST /v1/results/verify': async (client, input) =>
    (await import('./result.ts')).verifiedResult(
      client,
      String(input.body?.address ?? ''),
      (host) => host.unchecked('POST /v1/results/verify', input),
      input.body,
    ),
  'POST /v1/keys': async (client, input) => {
    const { createOwnedKey, isOwnedName } = await import('./owned-key.ts');
    if (await isOwnedName(client, input.body.name)) return createOwnedKey(client, input);
    return (await import('./new-key.ts')).createKey(client, input);
  },
  'POST /v1/owned-keys': async (client, input) =>
    (await import('./owned-key.ts')).createOwnedKey(client, input),
  'POST /v1/ca': async (client, input) =>
    (await import('./authorities.ts')).createCa(client, input),
  'GET /v1/ca/{key}': agreeing('GET /v1/ca/{key}', (one) => [
    [one.name, one.keyId, one.suite, one.publicKey, one.ca, one.allow],
    [one.isAdopted, one.isRetired, one.chain?.pem],
  ]),
  'POST /v1/ca/{key}/revoke': async (client, input) =>
    (await import('./authorities.ts')).revoke(client, input),
};

/** Makes the request, and returns its result only if the route's check passes. */
export const runCheck = <R extends CheckedRoute>(
  client: HostClient,
  route: R,
  input: RouteInput<R> | undefined,
): Promise<Routes[R]['result']> =>
  (CHECKS[route] as Check<R>)(client, input ?? ({} as RouteInput<R>));
