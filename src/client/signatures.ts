/**
 * The client's `sign` call. With the `hybrid` backend (daemons with an offline fallback), the
 * client caches signatures, and returns a cached one for the same key, message, hash and path while no daemon
 * responds. It never falls back to a mock signature.
 * @module
 */

import { BoundedMap } from '../base/bounded-map.ts';
import { BzzzError } from '../base/errors.ts';
import { OPERATION_HEADER, OPERATION_ID } from '../base/token-text.ts';
import { bytesOf } from './arguments.ts';
import type { Call, HostChoice, RunCall } from './dispatcher.ts';
import { PUBLIC_KEY_HEADER } from './key-selection.ts';
import { queryText, readJson } from './responses.ts';
import type { Signature, SignOptions } from './types.ts';

const CACHE_ENTRIES = 10_000;
/**
 * The client's timeout if the caller gives none. It is this long because approvers can take a day
 * to approve a request. The daemon applies its own default timeout, which is shorter.
 */
export const MAX_TIMEOUT_MS = 24 * 3_600_000;
/** Extra time, so that the daemon reports the timeout before the client does. */
export const GRACE_MS = 2_000;

export class Signatures {
  readonly #run: RunCall;
  readonly #cache = new BoundedMap<string, Signature>(CACHE_ENTRIES);
  readonly #isHybrid: boolean;

  constructor(run: RunCall, isHybrid: boolean) {
    this.#run = run;
    this.#isHybrid = isHybrid;
  }

  async sign(
    key: string,
    message: Uint8Array,
    options: SignOptions & HostChoice,
  ): Promise<Signature> {
    if (!this.#isHybrid || options.fresh === true)
      return this.#run(signCall(key, message, options));
    const id = await cacheKey(`${key} ${options.hash} ${options.path}`, message);
    const signature = await this.#run(signCall(key, message, options), async () => {
      return id === undefined ? undefined : this.#cache.get(id);
    });
    if (id !== undefined) this.#cache.set(id, signature);
    return signature;
  }
}

/**
 * Returns the cache key, or undefined on pages served over plain HTTP, which have no Web Crypto.
 */
async function cacheKey(prefix: string, message: Uint8Array): Promise<string | undefined> {
  const hash = await globalThis.crypto?.subtle?.digest('SHA-256', new Uint8Array(message));
  return hash && `${prefix} ${new Uint8Array(hash).toBase64()}`;
}

const newOperationId = (): string => crypto.getRandomValues(new Uint8Array(16)).toHex();

function signCall(
  key: string,
  message: Uint8Array,
  options: SignOptions & HostChoice,
): Call<Signature> {
  const { fresh = false, share, shown, meta, hash, path, publicKey, signal } = options;
  // The daemon accepts only whole numbers.
  const timeoutMs = options.timeoutMs && Math.ceil(options.timeoutMs);
  const isJson = (share ?? shown) !== undefined;
  const json = {
    key,
    message: isJson ? message.toBase64() : '',
    shown: shown && bytesOf('shown message', shown).toBase64(),
    encoding: 'base64',
    fresh,
    share,
  };
  const query = isJson ? { timeoutMs } : { key, timeoutMs, ...(fresh ? { fresh } : {}) };
  const type = `application/${isJson ? 'json' : 'octet-stream'}`;
  const { operationId = newOperationId() } = options;
  if (!OPERATION_ID.test(operationId)) {
    throw new BzzzError('BAD_REQUEST', 'invalid operationId', {
      hint: 'specify 32 lowercase hex digits',
    });
  }
  return {
    // Retrying a request for a fresh signature would create a second signature.
    kind: fresh ? 'other' : 'sign',
    method: 'POST',
    isLong: true,
    key,
    daemonMs: timeoutMs,
    preferred: options.preferred,
    isEligible: options.isEligible,
    signal,
    path: `/v1/sign${queryText({ ...query, meta, hash, path })}`,
    headers: () => ({
      'content-type': type,
      [OPERATION_HEADER]: operationId,
      ...(publicKey && { [PUBLIC_KEY_HEADER]: publicKey }),
    }),
    body: isJson ? new TextEncoder().encode(JSON.stringify(json)) : message,
    timeoutMs: timeoutMs === undefined ? MAX_TIMEOUT_MS : timeoutMs + GRACE_MS,
    read: async (response) => (await readJson(response)) as Signature,
  };
}
