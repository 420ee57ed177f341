/**
 * Signatures that this node remembers after their results have left the record store, which drops
 * the oldest ones when it is full. A holder of the key can seal such a result again, so a request
 * keeps its answer for longer than any store keeps the result.
 *
 * | key        | value                               |
 * | ---------- | ----------------------------------- |
 * | request id | DAG-CBOR {v, signature, sid, signers} |
 *
 * Signers are stored as peer ids, not as places among the holders: the key's certificate may have
 * dropped the epoch of the signature since.
 * @module
 */

import { z } from 'zod';
import type { RequestId, SessionId } from '../../../base/brands.ts';
import { decode, encode, field } from '../../../base/codec.ts';
import { EvictionOrder } from '../../../base/eviction-order.ts';
import { CHECK_DISK } from '../../../base/hints.ts';
import { LIMITS } from '../../../base/limits.ts';
import type { KeyValue, Logger } from '../../../base/ports.ts';
import { hasOtherVersion } from '../../../base/row-version.ts';
import { LONGEST_SIGNATURE_BYTES } from '../../suite-sizes.ts';
import type { ResultRecord } from './machine/result.ts';

const VERSION = 1;
const ROW_BYTES = 2_048;

const rowSchema = z.strictObject({
  v: z.literal(VERSION),
  signature: field.bytesUpTo(LONGEST_SIGNATURE_BYTES),
  sid: field.hash<SessionId>(),
  signers: z.array(field.peerId).min(2).max(LIMITS.parties).readonly(),
});

/** The part of a result that is in neither the request nor the key. */
export type StoredSignature = Pick<ResultRecord, 'signature' | 'sid' | 'signers'>;

export interface SignatureStoreDeps {
  /** A namespace of its own. */
  readonly kv: KeyValue;
  readonly logger: Logger;
  /** Signatures that are remembered. @default LIMITS.cachedSignatures */
  readonly limit?: number;
}

/** The newest signatures of the keys that this node holds shares of. */
export class SignatureStore {
  readonly #deps: SignatureStoreDeps;
  readonly #newest: Promise<EvictionOrder>;

  constructor(deps: SignatureStoreDeps) {
    this.#deps = deps;
    this.#newest = EvictionOrder.open(deps.kv.sub('order'), deps.limit ?? LIMITS.cachedSignatures);
    // The caller of `add` reports its failure.
    this.#newest.catch(() => {});
  }

  /**
   * Stores an answer without a sync; it replaces an older one of the same request. A failure is
   * only logged, because other holders have the answer too.
   */
  async add({ requestId, signature, sid, signers }: ResultRecord): Promise<void> {
    const { kv, logger } = this.#deps;
    try {
      const newest = await this.#newest;
      const row = encode({ v: VERSION, signature, sid, signers });
      const [oldest] = await Promise.all([newest.add(requestId), kv.put(requestId, row)]);
      if (oldest !== undefined && oldest !== requestId) await kv.del(oldest);
    } catch (err) {
      logger.warn(
        { err, requestId, hint: CHECK_DISK },
        'a signature could not be stored; the same request makes it again',
      );
    }
  }

  /** @throws DISK_FAILED. */
  async get(requestId: RequestId): Promise<StoredSignature | undefined> {
    const { kv, logger } = this.#deps;
    const row = await kv.get(requestId);
    if (row === undefined) return undefined;
    try {
      return decode('answer', rowSchema, row, ROW_BYTES);
    } catch (err) {
      // Without the answer the request is signed again.
      if (!hasOtherVersion(row, VERSION))
        logger.error(
          { err, requestId, hint: CHECK_DISK },
          'a stored signature was damaged on the disk; the same request makes it again',
        );
      return undefined;
    }
  }
}
