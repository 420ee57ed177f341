/**
 * Fills a store with synthetic signing results, since making this many by signing would take hours.
 * The rows match real ones in format, size and entropy.
 * @module
 */
import { randomFillSync } from 'node:crypto';
import { Libp2pRecord } from '@libp2p/record';
import type { PeerId, RequestId } from '../src/base/brands.ts';
import { encode } from '../src/base/codec.ts';
import type { KeyValueOp } from '../src/base/ports.ts';
import { datastoreKey, type Rules } from '../src/dht/rules.ts';
import { KAD_PREFIX } from '../src/dht/storage/validating-datastore.ts';
import { resultAddress } from '../src/mpc/protocols/sign/machine/result.ts';
import type { Store } from '../src/storage/store.ts';
import { recordLocation } from '../src/ucxl/locations.ts';
import { parseConcrete } from '../src/ucxl/parse.ts';
import { encodeCandidates, type RecordRules, requireKind } from '../src/ucxl/records.ts';

const GROUP = 2_000;
const DAY_MS = 24 * 3_600_000;

export interface SeedOptions {
  readonly kinds: RecordRules;
  readonly rules: Rules;
  /** A signed result to use as the template. */
  readonly sample: Uint8Array;
  readonly authors: readonly PeerId[];
}

const idOf = (i: number): RequestId => i.toString(16).padStart(64, '0') as RequestId;

/** Returns the location and store key of synthetic result `i`. */
export function seededKey({ kinds, rules }: Pick<SeedOptions, 'kinds' | 'rules'>, i: number) {
  const address = parseConcrete(resultAddress('lab', idOf(i)));
  const location = recordLocation(kinds, requireKind(kinds, address), address);
  return { place: location, key: rules.key(location.namespace, location.suffix) };
}

/** Writes the results numbered `from` to `to`, dated one second apart and at least two days ago. */
export async function seedResults(
  { db, root }: Store,
  options: SeedOptions,
  from: number,
  to: number,
): Promise<void> {
  const { sample, authors } = options;
  const longAgo = Date.now() - 2 * DAY_MS - 1_000 * 1_000_000;
  for (let at = from; at < to; at += GROUP) {
    const rows: KeyValueOp[] = [];
    const journal: KeyValueOp[] = [];
    const signatureOps: KeyValueOp[] = [];
    for (let i = at; i < Math.min(to, at + GROUP); i++) {
      const { place: location, key } = seededKey(options, i);
      const body = new Uint8Array(sample);
      // Randomize everything after the author's key, because real hashes and signatures do not
      // compress.
      randomFillSync(body, 100);
      const author = authors[i % authors.length] as PeerId;
      const series = resultAddress('lab', idOf(i));
      const value = encodeCandidates(series, [{ author, body }]);
      const row = new Libp2pRecord(key, value, new Date(longAgo + 1_000 * i)).serialize();
      rows.push({ type: 'put', key: datastoreKey(KAD_PREFIX, key), value: row });
      if (i % authors.length === 0) {
        journal.push({ type: 'put', key: `${location.namespace}/${location.suffix}`, value });
      }
      const response = { v: 1, signature: body.slice(-64), sid: idOf(i), signers: authors };
      signatureOps.push({ type: 'put', key: idOf(i), value: encode(response) });
    }
    await Promise.all([
      db.batch(rows.map((op) => ({ ...op }) as KeyValueOp & { type: 'put' })),
      root.sub('records').batch(journal),
      root.sub('answers').batch(signatureOps),
    ]);
  }
}
