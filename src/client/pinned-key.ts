/**
 * Turns a key's name into the ID that two witnesses have confirmed, and that the login has pinned
 * (known-names.ts). The result is cached, so that a signature normally needs no other request.
 * @module
 */

import { BzzzError, toBzzzError } from '../base/errors.ts';
import { ENDPOINT_OPTION } from '../base/hints.ts';
import { SingleFlight } from '../base/single-flight.ts';
import { identityOf, type Key } from './confirmed-key.ts';
import type { HostClient, LoginState } from './host-client.ts';
import { hostClock } from './host-clock.ts';
import {
  cacheOf,
  hasPublicKey,
  isKeyId,
  isOriginRefused,
  knownKeyId,
  type PinnedKey,
  type PinOptions,
  pinName,
  readKey,
  wasConfirmed,
} from './known-names.ts';
import { bestEffortRead, mayTrustOne, quorumRead, tooFewWitnesses } from './quorum-read.ts';
import { isUnavailable } from './retry-policy.ts';

/** One host's claim must not outlast the outage of the others for long. */
const UNCONFIRMED_AGE_MS = 30_000;

export interface LookupOptions extends Pick<PinOptions, 'isUse'> {
  /**
   * Lets one host suffice, with a warning, even if the others lag or were replaced. The first
   * signature or decryption with a key still needs two.
   */
  readonly mayFallBack?: boolean | undefined;
  /** How long to wait for the witnesses. @default the client's timeout */
  readonly timeoutMs?: number | undefined;
  /** The timeout of the request that needs the key. A lookup that must be repeated gets it. */
  readonly requestMs?: number | undefined;
}

const lookups = new WeakMap<LoginState, SingleFlight<string, PinnedKey>>();

/** Returns the result of the last lookup, unless `bzzz key pin` has since given the name to another key. */
function lastLookup(login: LoginState, name: string): PinnedKey | undefined {
  const key = cacheOf(login).get(name);
  if (key === undefined || name === key.keyId) return key;
  return (knownKeyId(login, name) ?? key.keyId) === key.keyId ? key : undefined;
}

/** Returns a key that needs no new lookup. A confirmed key never expires. */
export function cachedKey(
  login: LoginState,
  name: string,
  { mayFallBack }: LookupOptions = {},
): PinnedKey | undefined {
  const key = lastLookup(login, name);
  if (key === undefined || key.isConfirmed) return key;
  return mayFallBack && hostClock.now() - key.at < UNCONFIRMED_AGE_MS ? key : undefined;
}

/**
 * Asks the witnesses for a key, and pins it. Concurrent calls share one lookup, and its failure. An
 * earlier result is used while too few hosts respond.
 * @param name a key's name or ID.
 * @throws the errors of `quorumRead` and `pinName`.
 */
export async function lookUpKey(
  client: HostClient,
  login: LoginState,
  name: string,
  options: LookupOptions = {},
): Promise<PinnedKey> {
  const running = lookups.get(login) ?? new SingleFlight<string, PinnedKey>();
  lookups.set(login, running);
  for (let isOwn = false; ;) {
    try {
      const mode = [options.mayFallBack, options.isUse].map(Boolean);
      // Only requests whose timeouts are within a factor of two share a lookup.
      const patience = Math.ceil(Math.log2(options.requestMs ?? 1));
      return await running.run(`${mode} ${patience} ${name}`, () => {
        isOwn = true;
        return lookUp(client, login, name, options);
      });
    } catch (thrown) {
      // The signal of another caller has ended the shared lookup.
      if (isOwn || toBzzzError(thrown).code !== 'INTERRUPTED') throw thrown;
    }
  }
}

async function lookUp(
  client: HostClient,
  login: LoginState,
  name: string,
  options: LookupOptions,
): Promise<PinnedKey> {
  const cached = lastLookup(login, name);
  const { mayFallBack, isUse } = options;
  const isUsable =
    (cached?.isConfirmed || mayFallBack) && (cached?.isVerified || isUse || isKeyId(name));
  const known = isUsable ? cached : undefined;
  const keep = (key: PinnedKey): PinnedKey => {
    cacheOf(login).set(name, { ...key, at: hostClock.now() });
    return key;
  };
  try {
    const { view, isConfirmed } = await readView(client, name, options);
    if (isConfirmed) return await pinName(client, name, view, { isUse });
    // One host cannot overrule what two have confirmed.
    if (known?.isConfirmed) return keep(known);
    const keyId = knownKeyId(login, name);
    if (keyId !== undefined && keyId !== view.keyId) throw tooFewWitnesses(login);
    const key = await pinName(client, name, view, { isConfirmed, isUse });
    // One host could report the ID of any other key, whereas the holders check a name.
    return keep({ ...key, reference: keyId ?? name });
  } catch (thrown) {
    const error = toBzzzError(thrown);
    if (known && (isUnavailable(error) || error.code === 'NO_QUORUM')) return known;
    throw thrown;
  }
}

async function readView(
  client: HostClient,
  name: string,
  { mayFallBack, isUse, timeoutMs, requestMs }: LookupOptions,
): Promise<{ readonly view: Key; readonly isConfirmed: boolean }> {
  const read = (host: HostClient) => readKey(host, { path: { name }, timeoutMs });
  const { login } = client;
  const factOf = (key: Key) => [identityOf(key), key.purpose, isOriginRefused(login, name, key)];
  if (!mayFallBack) {
    let isConfirmed = true;
    const view = await quorumRead(client, read, factOf, (only) => {
      // Signing survives an outage of the witnesses that have confirmed the same key before.
      isConfirmed = isUse === true && wasConfirmed(login, name, only);
      return isConfirmed;
    });
    return { view, isConfirmed };
  }
  const { responses, isConfirmed } = await bestEffortRead(client, read, factOf).catch(
    async (thrown: unknown) => {
      const error = toBzzzError(thrown);
      // The witnesses may have had less time than the request.
      if (!isUnavailable(error) && error.code !== 'TIMEOUT') throw thrown;
      const view = await readKey(client, { path: { name }, timeoutMs: requestMs });
      return { responses: [view] as const, isConfirmed: false };
    },
  );
  // A single host could report a key of its own, and then sign with it.
  if (!isConfirmed && isUse && login && !mayTrustOne(login) && !hasPublicKey(login, name))
    return readView(client, name, { isUse, timeoutMs: requestMs });
  if (responses.length > 1) {
    throw new BzzzError('CONFLICT', `the hosts report different keys for ${name}`, {
      why: 'one of them is outdated or compromised, and no other host confirms either',
      hint: `start the other hosts, or name one that you trust with ${ENDPOINT_OPTION}`,
    });
  }
  if (!isConfirmed) client.warn(`no second host of your link confirms key ${name}`);
  return { view: responses[0], isConfirmed };
}
