/**
 * Checks for provider records, in which members announce who has a content: which content they can
 * name, and how many this node stores. kad-dht has no limit of its own.
 * @module
 */
import { CID } from 'multiformats/cid';
import { BzzzError } from '../../base/errors.ts';
import { NOTHING_LOST } from '../../base/hints.ts';

const COPY_PIN = 'copy the pin that `bzzz put` printed';
const SHA2_256 = 0x12;
const DIGEST_BYTES = 32;
/** Longest text of a CID. A CIDv1 has 59 characters in base32, and more in some other bases. */
const MAX_TEXT = 128;

/**
 * Parses a CID that a provider record can name.
 * @throws BAD_MESSAGE if it is no CID, or its hash is not SHA-256. Peers silently ignore provider
 * records with other hashes (kad-dht 16, rpc/handlers/add-provider.ts).
 */
export function providableCid(text: string): CID {
  const cid = text.length <= MAX_TEXT ? parse(text) : undefined;
  if (cid === undefined) {
    throw new BzzzError('BAD_MESSAGE', `${text.slice(0, MAX_TEXT)} is no pin (CID)`, {
      why: 'a pin is one word that begins with bafkrei',
      hint: COPY_PIN,
    });
  }
  const { code, digest } = cid.multihash;
  if (code === SHA2_256 && digest.length === DIGEST_BYTES) return cid;
  throw new BzzzError('BAD_MESSAGE', `${text} is no pin of bzzz`, {
    why: 'its hash is not SHA-256',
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

/** A provider record's value is a time as a varint. Its key contains a multihash and a peer id. */
const VALUE_BYTES = 16;
const KEY_BYTES = 256;

/** The key of a provider record ends with the provider, whom kad-dht has authenticated. */
const providerIn = (at: string): string => at.slice(at.lastIndexOf('/') + 1);

/**
 * Limits the number and size of provider records in the datastore. As in quota.ts, a provider may
 * have as many records as there are free slots, so one member fills half of them at most.
 */
export class ProviderLimit {
  readonly #limit: number;
  readonly #keys = new Set<string>();
  readonly #counts = new Map<string, number>();

  constructor(limit: number) {
    this.#limit = limit;
  }

  /**
   * @param at the key in the datastore.
   * @throws BAD_MESSAGE if there are too many, or it is too large.
   */
  admit(at: string, value: Uint8Array): void {
    const fits = value.length <= VALUE_BYTES && at.length <= KEY_BYTES;
    const own = this.#counts.get(providerIn(at)) ?? 0;
    const room = this.#keys.has(at) || own < this.#limit - this.#keys.size;
    if (!fits || !room) {
      throw new BzzzError(
        'BAD_MESSAGE',
        'a note on who has a content was refused (provider record)',
        {
          why: fits
            ? `this host keeps ${this.#limit} of them, at most half for one member`
            : 'it is too large',
          hint: NOTHING_LOST,
        },
      );
    }
    this.found(at);
  }

  /** Counts a record without checking the limit, such as one of an earlier run. */
  found(at: string): void {
    if (this.#keys.has(at)) return;
    this.#keys.add(at);
    this.#count(providerIn(at), 1);
  }

  removed(at: string): void {
    if (this.#keys.delete(at)) this.#count(providerIn(at), -1);
  }

  #count(provider: string, change: number): void {
    const count = (this.#counts.get(provider) ?? 0) + change;
    if (count === 0) this.#counts.delete(provider);
    else this.#counts.set(provider, count);
  }
}
