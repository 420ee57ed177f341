/**
 * Validation and quotas for provider records, with which members announce the content that they
 * have. kad-dht does not limit these records itself.
 * @module
 */
import { CID } from 'multiformats/cid';
import { BzzzError } from '../../base/errors.ts';

const COPY_PIN = 'use the content hash that `bzzz put` printed';
const SHA2_256 = 0x12;
const DIGEST_BYTES = 32;
/**
 * Maximum length of a CID string. A CIDv1 has 59 characters in base32, and more in some other
 * bases.
 */
const MAX_TEXT = 128;

/**
 * Parses a CID for use in a provider record.
 * @throws BAD_MESSAGE if it is not a CID or its hash is not SHA-256.
 */
export function providableCid(text: string): CID {
  const cid = text.length <= MAX_TEXT ? parse(text) : undefined;
  if (cid === undefined) {
    throw new BzzzError('BAD_MESSAGE', `invalid content hash "${text.slice(0, MAX_TEXT)}"`, {
      why: 'a content hash is a CID that starts with bafkrei',
      hint: COPY_PIN,
    });
  }
  const { code, digest } = cid.multihash;
  if (code === SHA2_256 && digest.length === DIGEST_BYTES) return cid;
  throw new BzzzError('BAD_MESSAGE', `unsupported content hash ${text}`, {
    why: 'the CID must use SHA-256',
    hint: COPY_PIN,
  });
}

function parse(text: string): CID | undefined {
  try {
    return CID.parse(text);
  } catch {
    return undefined;
  }
}

/** A provider record's value is a varint timestamp. Its key contains a multihash and a peer id. */
const VALUE_BYTES = 16;
const KEY_BYTES = 256;

/** The key of a provider record ends with the provider, whom kad-dht has authenticated. */
const providerIn = (path: string): string => path.slice(path.lastIndexOf('/') + 1);

/**
 * Limits the number and size of provider records in the datastore. A provider may add a record only
 * while it has fewer records than there are free slots, so one member can fill at most half of the
 * slots. quota.ts explains this rule.
 */
export class ProviderLimit {
  readonly #limit: number;
  readonly #keys = new Set<string>();
  readonly #counts = new Map<string, number>();

  constructor(limit: number) {
    this.#limit = limit;
  }

  /**
   * Counts a new record.
   * @param path its datastore key.
   * @throws BAD_MESSAGE if the record is too large or the quota is full.
   */
  admit(path: string, value: Uint8Array): void {
    const fits = value.length <= VALUE_BYTES && path.length <= KEY_BYTES;
    const own = this.#counts.get(providerIn(path)) ?? 0;
    const hasCapacity = this.#keys.has(path) || own < this.#limit - this.#keys.size;
    if (!fits || !hasCapacity) {
      throw new BzzzError('BAD_MESSAGE', 'provider record rejected', {
        why: fits
          ? `this host stores at most ${this.#limit} provider records, and a single host can use at most half of that limit`
          : 'the record is too large',
        hint: 'announce the content on another host; it stays readable without a provider record',
      });
    }
    this.found(path);
  }

  /** Counts a record without checking the limit, for example during the startup scan. */
  found(path: string): void {
    if (this.#keys.has(path)) return;
    this.#keys.add(path);
    this.#count(providerIn(path), 1);
  }

  removed(path: string): void {
    if (this.#keys.delete(path)) this.#count(providerIn(path), -1);
  }

  #count(provider: string, change: number): void {
    const count = (this.#counts.get(provider) ?? 0) + change;
    if (count === 0) this.#counts.delete(provider);
    else this.#counts.set(provider, count);
  }
}
