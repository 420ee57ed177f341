/**
 * Asks for signatures. While no daemon answers, one that this program got before is given again;
 * none is ever made up.
 * @module
 */
import { BoundedMap } from '../base/bounded-map.ts';
import { queryText, readDocument } from './answers.ts';
import type { Call } from './calls.ts';
import type { Ask } from './records.ts';
import type { Signature, SignOptions } from './types.ts';

const EARLIER = 10_000;
/** Operators may take a day to answer. Unless it is told so, the daemon ends a request sooner. */
const LONGEST_MS = 24 * 3_600_000;
/** The daemon reports by itself that the time is over. */
const GRACE_MS = 2_000;

const base64 = (bytes: Uint8Array): string => {
  let text = '';
  for (const byte of bytes) text += String.fromCharCode(byte);
  return btoa(text);
};

/** The signatures of one connector. */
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

/** Undefined where the browser has no hash: on pages that came over plain HTTP. */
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
    // Two requests for a fresh signature are two signatures.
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
