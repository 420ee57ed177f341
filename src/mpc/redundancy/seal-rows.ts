/**
 * Database layout of the namespace `seals`. Every row starts with a checksum,
 * because a host cannot decrypt a seal to check it, and must not sign a damaged one.
 *
 * | row                  | content                                                  |
 * | -------------------- | -------------------------------------------------------- |
 * | `s/<key id>`         | the key's last whole seal set                            |
 * | `r/<key id>/<peer>`  | a holder's latest receipt with a seal                    |
 * | `h/<peer>`           | a host seal that its host's receipts name                |
 * | `o/<peer>`           | this host's newest host seal, and its recent hashes      |
 * | `n/<peer>`           | the record of a host's newest snapshot                   |
 * @module
 */
import { z } from 'zod';
import { equalBytes, sha256 } from '../../base/bytes.ts';
import { decode, encode, field, wireObject } from '../../base/codec.ts';
import { CHECK_DISK } from '../../base/hints.ts';
import type { KeyValue, KeyValueOp, Logger } from '../../base/ports.ts';
import { linkRef, linkRefSchema } from '../keys/links.ts';
import { signedReceiptSchema } from './receipt.ts';
import { type HostSeal, hostSealSchema, sealSetSchema, type VerifiedSet } from './seal-set.ts';
import { snapshotRecordSchema } from './seal-wire.ts';

export const SEALS_TABLE = 'seals';
const CHECKSUM_BYTES = 32;

class Table<T> {
  readonly #prefix: string;
  readonly #schema: z.ZodType<T>;

  constructor(prefix: string, schema: z.ZodType<T>) {
    this.#prefix = prefix;
    this.#schema = schema;
  }

  put(id: string, row: T): KeyValueOp {
    const body = encode(row);
    const value = new Uint8Array(Buffer.concat([sha256(body), body]));
    return { type: 'put', key: this.#prefix + id, value };
  }

  del(id: string): KeyValueOp {
    return { type: 'del', key: this.#prefix + id };
  }

  /** A corrupt row is logged, and reads as missing. */
  async get(kv: KeyValue, id: string, log: Logger): Promise<T | undefined> {
    const bytes = await kv.get(this.#prefix + id);
    return bytes && this.#read(this.#prefix + id, bytes, log);
  }

  async *all(kv: KeyValue, log: Logger): AsyncGenerator<readonly [id: string, row: T]> {
    for await (const [key, bytes] of kv.entries(this.#prefix)) {
      const row = this.#read(key, bytes, log);
      if (row !== undefined) yield [key.slice(this.#prefix.length), row];
    }
  }

  #read(row: string, bytes: Uint8Array, log: Logger): T | undefined {
    const body = bytes.subarray(CHECKSUM_BYTES);
    if (equalBytes(sha256(body), bytes.subarray(0, CHECKSUM_BYTES)))
      return decode('stored seal', this.#schema, body, body.length);
    log.warn({ row, hint: CHECK_DISK }, 'skipped a corrupt seal on disk');
    return undefined;
  }
}

const ownSchema = wireObject({
  /** The hash of the recipient and the plaintext. */
  digest: field.hash<string>(),
  hostSeal: hostSealSchema,
  hashes: z.array(field.hash<string>()),
});
export type OwnHostSeal = z.infer<typeof ownSchema>;

export const SETS = new Table('s/', wireObject({ link: linkRefSchema, set: sealSetSchema }));
export const RECEIPTS = new Table('r/', signedReceiptSchema);
export const HOST_SEALS = new Table('h/', hostSealSchema);
export const OWN_HOST_SEAL = new Table('o/', ownSchema);
export const SNAPSHOTS = new Table('n/', snapshotRecordSchema);

/**
 * Writes the sets of one key from a snapshot, without syncing.
 * @param sets with the current link first.
 */
export function restoreSealSets(kv: KeyValue, sets: readonly VerifiedSet[]): Promise<void> {
  const ops = sets
    .toReversed()
    .flatMap(({ set, entry: { key }, missing }) => [
      ...set.receipts.map((receipt) => RECEIPTS.put(`${key.keyId}/${receipt.holder}`, receipt)),
      ...(missing.length === 0 ? [SETS.put(key.keyId, { link: linkRef(key), set })] : []),
    ]);
  return kv.batch(ops);
}

/** Writes a host seal from a snapshot, without syncing. */
export const restoreHostSeal = (kv: KeyValue, { host, recipient, seal }: HostSeal): Promise<void> =>
  kv.batch([HOST_SEALS.put(host, { host, recipient, seal })]);
