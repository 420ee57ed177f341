/**
 * A compact, bounded store of recent signatures, kept on the holders that received the result.
 * Signatures are published in the DHT as result records, but the DHT evicts its oldest results when
 * it is full. From an entry here, the host can recreate the result record, so an equal request
 * keeps getting the same signature for longer.
 *
 * The key of a row is the request id, and its value is `rowSchema` in DAG-CBOR. Signers are stored
 * as peer ids and not as share indices. Indices can change in a reshare, and the old assignment may
 * no longer be known.
 * @module
 */

import { z } from 'zod';
import type { RequestId, SessionId } from '../../../base/brands.ts';
import { decode, encode, field } from '../../../base/codec.ts';
import { EvictionOrder } from '../../../base/eviction-order.ts';
import { CHECK_DISK } from '../../../base/hints.ts';
import { LIMITS } from '../../../base/limits.ts';
import type { KeyValue, KeyValueOp, Logger } from '../../../base/ports.ts';
import { hasOtherVersion } from '../../../base/row-version.ts';
import { LONGEST_SIGNATURE_BYTES } from '../../../threshold/suite-sizes.ts';
import type { ResultRecord } from './machine/result.ts';

const VERSION = 1;
const ROW_BYTES = 2_048;

const rowSchema = z.strictObject({
  v: z.literal(VERSION),
  signature: field.bytesUpTo(LONGEST_SIGNATURE_BYTES),
  sid: field.hash<SessionId>(),
  signers: z.array(field.peerId).min(2).max(LIMITS.parties).readonly(),
});

/** The fields of a result that cannot be derived from the request and the key. */
export type StoredSignature = Pick<ResultRecord, 'signature' | 'sid' | 'signers'>;

export interface SignatureStoreDeps {
  /** A namespace for this store alone. */
  readonly kv: KeyValue;
  readonly log: Logger;
  /** The maximum number of signatures. @default LIMITS.cachedSignatures */
  readonly limit?: number;
}

export class SignatureStore {
  readonly #deps: SignatureStoreDeps;
  readonly #newest: Promise<EvictionOrder>;

  constructor(deps: SignatureStoreDeps) {
    this.#deps = deps;
    this.#newest = EvictionOrder.open(deps.kv.sub('order'), deps.limit ?? LIMITS.cachedSignatures);
    // `add` awaits this promise and logs its failure.
    this.#newest.catch(() => {});
  }

  /**
   * Stores signatures without fsync, replacing any earlier ones for their requests. A failure is
   * only logged, because other hosts have the signatures too.
   */
  async add(records: readonly ResultRecord[]): Promise<void> {
    if (records.length === 0) return;
    const { kv, log } = this.#deps;
    try {
      const newest = await this.#newest;
      const ids = new Set<string>(records.map(({ requestId }) => requestId));
      const puts = records.map(({ requestId, signature, sid, signers }): KeyValueOp => {
        const value = encode({ v: VERSION, signature, sid, signers });
        return { type: 'put', key: requestId, value };
      });
      const [oldest] = await Promise.all([newest.add([...ids]), kv.batch(puts, { retry: true })]);
      const deletions = oldest
        .filter((key) => !ids.has(key))
        .map((key): KeyValueOp => ({ type: 'del', key }));
      if (deletions.length > 0) await kv.batch(deletions, { retry: true });
    } catch (err) {
      log.warn(
        { err, signatures: records.length, hint: CHECK_DISK },
        'failed to store signature; a repeated request will be signed again',
      );
    }
  }

  /** @throws DISK_FAILED. */
  async get(requestId: RequestId): Promise<StoredSignature | undefined> {
    const { kv, log } = this.#deps;
    const row = await kv.get(requestId);
    if (row === undefined) return undefined;
    try {
      return decode('stored signature', rowSchema, row, ROW_BYTES);
    } catch (err) {
      // Treat the row as missing. The request is then signed again.
      if (!hasOtherVersion(row, VERSION))
        log.error(
          { err, requestId, hint: CHECK_DISK },
          'stored signature is corrupt; a repeated request will be signed again',
        );
      return undefined;
    }
  }
}
