/**
 * The client's `sign` call. The `hybrid` backend caches signatures, and returns a cached one for
 * the same key and message while no daemon responds. It never falls back to a mock signature.
 * @module
 */
import { BoundedMap } from '../base/bounded-map.ts';
import { queryText, readDocument } from './answers.ts';
import type { Call } from './calls.ts';
import type { Ask } from './records.ts';
import type { Signature, SignOptions } from './types.ts';

const EARLIER = 10_000;
/**
 * The client's default timeout, because operators can take a day to approve a request. The daemon
 * times out sooner unless the request says otherwise.
 */
const LONGEST_MS = 24 * 3_600_000;
/** Extra time, so that the daemon reports the timeout before the client does. */
const GRACE_MS = 2_000;

const base64 = (bytes: Uint8Array): string => {
  let text = '';
  for (const byte of bytes) text += String.fromCharCode(byte);
  return btoa(text);
};

export class Signatures {
  readonly #ask: Ask;
  readonly #earlier = new BoundedMap<string, Signature>(EARLIER);
  readonly #isHybrid: boolean;

  constructor(ask: Ask, isHybrid: boolean) {
    this.#ask = ask;
    this.#isHybrid = isHybrid;
  }

  async sign(key: string, message: Uint8Array, options: SignOptions): Promise<Signature> {
    if (!this.#isHybrid || options.fresh === true) return this.#ask(signing(key, message, options));
    const id = await idOf(key, message);
    const signature = await this.#ask(signing(key, message, options), async () => {
      return id === undefined ? undefined : this.#earlier.get(id);
    });
    if (id !== undefined) this.#earlier.set(id, signature);
    return signature;
  }
}

/**
 * Returns the cache key, or undefined on pages served over plain HTTP, which have no Web Crypto.
 */
async function idOf(key: string, message: Uint8Array): Promise<string | undefined> {
  const hash = await globalThis.crypto?.subtle?.digest('SHA-256', new Uint8Array(message));
  return hash && `${key} ${base64(new Uint8Array(hash))}`;
}

function signing(key: string, message: Uint8Array, options: SignOptions): Call<Signature> {
  const { fresh = false, share, meta, signal, timeoutMs } = options;
  const isLent = share !== undefined;
  const json = { key, message: isLent ? base64(message) : '', encoding: 'base64', fresh, share };
  const query = isLent ? { timeoutMs } : { key, timeoutMs, ...(fresh ? { fresh } : {}) };
  const type = `application/${isLent ? 'json' : 'octet-stream'}`;
  return {
    // Retrying a request for a fresh signature would create a second signature.
    kind: fresh ? 'other' : 'sign',
    method: 'POST',
    isLong: true,
    signal,
    path: `/v1/sign${queryText({ ...query, meta })}`,
    headers: () => ({ 'content-type': type }),
    body: isLent ? new TextEncoder().encode(JSON.stringify(json)) : message,
    timeoutMs: timeoutMs === undefined ? LONGEST_MS : timeoutMs + GRACE_MS,
    read: async (answer) => (await readDocument(answer)) as Signature,
  };
}
