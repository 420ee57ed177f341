/**
 * The server side of record sync: handlers for the requests in wire.ts.
 * @module
 */
import type { PeerId } from '../../base/brands.ts';
import { equalBytes } from '../../base/bytes.ts';
import type { Direct } from '../../base/ports.ts';
import { digestsToWire } from '../../base/reconciliation.ts';
import { MAX_AGE_MS, type OutgoingRecord } from '../kad/peer-requests.ts';
import { refusalOf } from '../rules.ts';
import { ID_BYTES } from '../storage/record-index.ts';
import type { ValidatingDatastore } from '../storage/validating-datastore.ts';
import type { SharedDigests } from './shared-digests.ts';
import { digestsRpc, PUSH_BYTES, type PushOutcome, pushRpc, recordOfferRpc } from './wire.ts';

export interface SyncServerDeps {
  readonly direct: Pick<Direct, 'handle'>;
  readonly datastore: Pick<ValidatingDatastore, 'index' | 'store' | 'sentBy'>;
  readonly digests: SharedDigests;
  /** Called with the error of each record that this host rejects. */
  readonly refused: (peer: PeerId, thrown: unknown) => void;
}

/** Registers the handlers. */
export function serveRecords(deps: SyncServerDeps): void {
  const { direct, datastore, digests } = deps;
  digestsRpc.handle(direct, async (from, { root }) => {
    const own = await digests.with(from);
    return { v: 1, digests: equalBytes(root, own.root) ? null : digestsToWire(own.digests) };
  });
  recordOfferRpc.handle(direct, async (_from, { ids }) => {
    const index = await datastore.index();
    const bytes = Buffer.from(ids);
    const wanted = Uint8Array.from({ length: ids.length / ID_BYTES }, (_, i) =>
      index.has(bytes.toString('latin1', i * ID_BYTES, (i + 1) * ID_BYTES)) ? 0 : 1,
    );
    return { v: 1, wanted };
  });
  pushRpc.handle(direct, async (from, { records }) => {
    const outcomes: PushOutcome[] = [];
    let room = PUSH_BYTES;
    // One at a time, so that slow validations, such as of key certificates, do not block the loop.
    for (const record of records) {
      const outcome = await store(deps, from, record, room);
      if (typeof outcome !== 'string') room -= outcome.length;
      outcomes.push(outcome);
    }
    return { v: 1, outcomes };
  });
}

/**
 * Stores a record under the same rules and quotas as a `PUT_VALUE`.
 * @param room the size of the largest value that the response can still take.
 * @throws DISK_FAILED.
 */
async function store(
  { datastore, refused }: SyncServerDeps,
  from: PeerId,
  { key, value, ageMs }: OutgoingRecord,
  room: number,
): Promise<PushOutcome> {
  try {
    const write = () => datastore.store(key, value);
    const merged = await datastore.sentBy(from, write, Math.min(ageMs, MAX_AGE_MS));
    return equalBytes(merged, value) || merged.length > room ? 'stored' : merged;
  } catch (thrown) {
    const refusal = refusalOf(thrown);
    if (refusal === undefined) throw thrown;
    refused(from, thrown);
    return refusal === 'invalid' ? 'invalid' : 'declined';
  }
}
