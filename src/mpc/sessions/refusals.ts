/**
 * Persistent store of this node's refusals. A distributed key generation (DKG) session completes
 * only when all participants have signed its result. A refusal is a participant's signed promise
 * never to sign that result. Refusals must outlive the session record, because another participant
 * may ask for the refusal much later (invariant K4 in src/INVARIANTS.md).
 *
 * Refusals do not expire. Two rules bound their number: only a limited number is stored for each
 * proposer (the host that started the session), and the refusal of a refresh or reshare is deleted
 * once the key has a later epoch (generation of shares).
 *
 * | key          | value                                                              |
 * | ------------ | ------------------------------------------------------------------ |
 * | `r/<sid>`    | the signed refusal                                                 |
 * | `r/<sid>/of` | proposer, key and epoch                                            |
 *
 * A refusal without the second row still holds, but counts against no quota and is never deleted.
 * @module
 */

import { z } from 'zod';
import type { KeyId, PeerId, SessionId } from '../../base/brands.ts';
import { decode, encode, field } from '../../base/codec.ts';
import { BzzzError, errorText } from '../../base/errors.ts';
import { CHECK_DISK } from '../../base/hints.ts';
import { LIMITS } from '../../base/limits.ts';
import type { KeyValue, Logger } from '../../base/ports.ts';
import type { DkgProposal, SignedProposal } from '../types.ts';

const infoSchema = z.strictObject({
  v: z.literal(1),
  proposer: field.peerId,
  /** The key and epoch whose shares the session would have replaced, or null for a new key. */
  change: z.strictObject({ keyId: field.hash<KeyId>(), epoch: field.uint }).nullable(),
});
type RefusalInfo = Readonly<z.infer<typeof infoSchema>>;

/** Key suffix of the row that holds a refusal's {@link RefusalInfo}. */
const INFO_SUFFIX = '/of';

export class RefusalStore {
  readonly #kv: KeyValue;
  readonly #known = new Map<SessionId, RefusalInfo | undefined>();
  readonly #counts = new Map<PeerId, number>();

  private constructor(kv: KeyValue) {
    this.#kv = kv;
  }

  /**
   * Loads the index of refusals. A corrupt info row is logged and skipped, but its refusal is kept.
   */
  static async open(kv: KeyValue, log: Logger): Promise<RefusalStore> {
    const refusals = new RefusalStore(kv);
    for await (const [key, bytes] of kv.entries('r/')) {
      const row = key.slice(2);
      if (!row.endsWith(INFO_SUFFIX)) {
        refusals.#known.set(row as SessionId, undefined);
        continue;
      }
      try {
        const info = decode('refusal', infoSchema, bytes, 1_024);
        refusals.#add(row.slice(0, -INFO_SUFFIX.length) as SessionId, info);
      } catch (error) {
        log.warn(
          { key, error: errorText(error), hint: CHECK_DISK },
          'skipped a corrupt session refusal record on disk',
        );
      }
    }
    return refusals;
  }

  has(sid: SessionId): boolean {
    return this.#known.has(sid);
  }

  get(sid: SessionId): Promise<Uint8Array | undefined> {
    return this.#kv.get(`r/${sid}`);
  }

  /** True if the proposer's quota allows one more refusal. */
  hasQuota(proposer: PeerId): boolean {
    return (this.#counts.get(proposer) ?? 0) < LIMITS.refusalsPerProposer;
  }

  /**
   * Stores a refusal durably.
   * @param ignoresQuota for a refusal that the proposer alone cannot cause.
   * @throws BUSY if the proposer's quota is exhausted.
   */
  async put(
    { sid, proposal }: SignedProposal<DkgProposal>,
    refusal: Uint8Array,
    ignoresQuota = false,
  ): Promise<void> {
    const { proposer } = proposal;
    const known = this.#known.has(sid);
    if (!known && !ignoresQuota && !this.hasQuota(proposer)) {
      throw new BzzzError(
        'BUSY',
        `${proposer} has too many failed key generations and key changes`,
        {
          why: `this host must keep a record of each failure, and stores at most ${LIMITS.refusalsPerProposer} per proposer`,
          hint: 'run the command on another host',
        },
      );
    }
    const change =
      proposal.kind === 'reshare' ? { keyId: proposal.keyId, epoch: proposal.keyEpoch } : null;
    const info: RefusalInfo = { v: 1, proposer, change };
    // Count the refusal before the first await, so that concurrent calls cannot exceed the quota.
    if (!known) this.#add(sid, info);
    try {
      await this.#kv.batch(
        [
          { type: 'put', key: `r/${sid}`, value: refusal },
          { type: 'put', key: `r/${sid}${INFO_SUFFIX}`, value: encode(info) },
        ],
        { sync: true },
      );
    } catch (error) {
      if (!known) this.#remove(sid);
      throw error;
    }
  }

  /**
   * Deletes the refusals whose key has moved on to a later epoch.
   * @param epochOf returns a key's latest epoch, or undefined for an unknown key.
   */
  async pruneSuperseded(epochOf: (keyId: KeyId) => number | undefined): Promise<void> {
    const superseded = [...this.#known].flatMap(([sid, info]) => {
      const change = info?.change ?? undefined;
      return change !== undefined && (epochOf(change.keyId) ?? 0) > change.epoch ? [sid] : [];
    });
    if (superseded.length === 0) return;
    await this.#kv.batch(
      superseded.flatMap((sid) => [
        { type: 'del', key: `r/${sid}` },
        { type: 'del', key: `r/${sid}${INFO_SUFFIX}` },
      ]),
    );
    for (const sid of superseded) this.#remove(sid);
  }

  #add(sid: SessionId, info: RefusalInfo): void {
    this.#known.set(sid, info);
    this.#counts.set(info.proposer, (this.#counts.get(info.proposer) ?? 0) + 1);
  }

  #remove(sid: SessionId): void {
    const proposer = this.#known.get(sid)?.proposer;
    this.#known.delete(sid);
    if (proposer === undefined) return;
    const left = (this.#counts.get(proposer) ?? 1) - 1;
    if (left === 0) this.#counts.delete(proposer);
    else this.#counts.set(proposer, left);
  }
}
