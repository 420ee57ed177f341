/**
 * Builds a record store with the real record kinds, and cheap fake signing results to put in it.
 */

import type { KeyId, PeerId, SessionId } from '../../src/base/brands.ts';
import { sha256, utf8Bytes } from '../../src/base/bytes.ts';
import type { Clock, Signer } from '../../src/base/ports.ts';
import { Counters } from '../../src/dht/counters.ts';
import { createRules, type Rules } from '../../src/dht/rules.ts';
import {
  type DatastoreOptions,
  ValidatingDatastore,
} from '../../src/dht/storage/validating-datastore.ts';
import { certificateKind } from '../../src/mpc/certificate/certificate.ts';
import {
  resultAddress,
  resultKind,
  signResult,
} from '../../src/mpc/protocols/sign/machine/result.ts';
import { requestIdOf } from '../../src/mpc/request-id.ts';
import type { WireOptions } from '../../src/mpc/types.ts';
import type { Store } from '../../src/storage/store.ts';
import { prepareRecord } from '../../src/ucxl/locations.ts';
import { recordNamespaces } from '../../src/ucxl/namespaces.ts';
import { parseConcrete } from '../../src/ucxl/parse.ts';
import type { RecordRules } from '../../src/ucxl/records.ts';
import { rosterKind } from '../../src/ucxl/roster-kind.ts';
import { clusterId } from '../mpc/service/cluster.ts';
import { quietLogger } from './world.ts';

/** Accepts every roster entry. Certificates and results are validated as usual. */
export const recordRules = (writer: PeerId): RecordRules => ({
  kinds: [
    certificateKind(clusterId, 'lab'),
    resultKind('lab', clusterId),
    rosterKind('lab', () => ({ writer })),
  ],
  isKnown: () => true,
});

/** A record in the form that the store accepts. */
export interface Storable {
  readonly address: string;
  readonly key: Uint8Array;
  readonly value: Uint8Array;
}

/** Returns a record's store key and encoded value. */
export function storable(kinds: RecordRules, address: string, body: Uint8Array): Storable {
  const { location, value } = prepareRecord(kinds, parseConcrete(address), body);
  const key = createRules(recordNamespaces(kinds)).key(location.namespace, location.suffix);
  return { address, key, value };
}

/** Returns a signing result for `text` with an invalid signature. */
export function resultOf(
  kinds: RecordRules,
  author: Signer,
  text: string,
  options: WireOptions = {},
): Storable {
  const parts = {
    ...options,
    clusterId,
    keyId: 'aa'.repeat(32) as KeyId,
    purpose: 'releases',
    messageHash: sha256(utf8Bytes(text)),
  };
  const requestId = requestIdOf(parts);
  const other = '12D3KooWGRUVhyVkWDDVn2SvXWWJLSvMVU6LWpyTWdkF1GdxWxSR' as PeerId;
  const body = signResult(
    {
      v: 1,
      ...parts,
      requestId,
      sid: 'bb'.repeat(32) as SessionId,
      suite: 'ed25519',
      groupKey: new Uint8Array(32),
      signature: new Uint8Array(64),
      signers: [author.peerId, other],
    },
    author,
  );
  return storable(kinds, resultAddress('lab', requestId), body);
}

/** Returns a validating datastore on `store`, with the capacity given in `options`. */
export function validatingStoreOn(
  { db }: Pick<Store, 'db'>,
  kinds: RecordRules,
  clock: Clock,
  options: DatastoreOptions,
): { readonly guard: ValidatingDatastore; readonly rules: Rules; readonly counters: Counters } {
  const rules = createRules(recordNamespaces(kinds));
  const counters = new Counters();
  const guard = new ValidatingDatastore(db, options, { rules, clock, log: quietLogger, counters });
  return { guard, rules, counters };
}
