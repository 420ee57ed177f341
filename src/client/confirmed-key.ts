/**
 * Has two hosts confirm a key and its configuration.
 * @module
 */
import type { HostClient } from './host-client.ts';
import { canonicalJson, quorumRead } from './quorum-read.ts';
import type { RouteInput, Routes } from './types.ts';

export type Key = Routes['GET /v1/keys/{name}']['result'];
export type Lookup = RouteInput<'GET /v1/keys/{name}'>;

/** The fields that are equal on all hosts. The others describe the responding host. */
const CONFIRMED = [
  ...['name', 'keyId', 'suite', 'publicKey', 'taproot', 'transitVersion', 'imported'],
  ...['threshold', 'parties', 'requesters', 'purpose', 'policy', 'limits', 'allow', 'ca', 'guard'],
] as const;

type Confirmed = { readonly [Field in (typeof CONFIRMED)[number]]?: unknown };

/** Returns the first field of the identity or the configuration in which two views differ. */
export const differenceOf = (a: Confirmed, b: Confirmed): string | undefined =>
  CONFIRMED.find((field) => canonicalJson(a[field]) !== canonicalJson(b[field]));

export const configOf = (key: Confirmed): unknown => CONFIRMED.map((field) => key[field]);

/** `retired` with `waitingFor` is only one operator's vote. */
export const isRetired = ({ status, waitingFor }: Key): boolean =>
  status === 'retired' && waitingFor === undefined;

/** Two hosts also agree on whether the key is retired or pending. */
export const confirmedKey = (
  client: HostClient,
  input: Lookup,
  mayFallBack = false,
): Promise<Key> =>
  quorumRead(
    client,
    (host) => host.request('GET /v1/keys/{name}', input),
    (key) => [configOf(key), isRetired(key), key.status === 'pending'],
    mayFallBack,
  );
