/**
 * The namespaces of the DHT record store, each with a validator and a merge function:
 *
 * - `i`: immutable, self-verifying records
 * - `c`: sets of signature records, with one record (a *candidate*) per author
 * - `m`: content, keyed by its CID
 * - `h`: heads, which are mutable records where the highest order wins
 * - `t`: traces, which are evictable records of finished sessions
 *
 * A store cannot verify a threshold signature, because it does not have the signed message. kad-dht
 * keeps one value per key, so a bogus signature could displace the valid one. `c` prevents that by
 * keeping every author's candidate.
 *
 * As in a CRDT, `merge` must be commutative, associative and idempotent, so that replicas converge
 * in any arrival order. It receives only values that `validate` accepted.
 * @module
 */
import type { PeerId } from '../base/brands.ts';
import { compareBytes, compareText, equalBytes } from '../base/bytes.ts';
import { contentCidBytes } from '../base/codec.ts';
import { LIMITS } from '../base/limits.ts';
import type { Namespace } from '../dht/store.ts';
import type { RecordKind } from './kinds.ts';
import { parseSeries } from './parse.ts';
import {
  type Candidate,
  decodeCandidates,
  decodeOne,
  encodeCandidates,
  findKind,
  openCandidates,
  openContent,
  openHead,
  openOne,
  openTrace,
  orderOfHead,
  orderOfTrace,
  type RecordRules,
  STORED_BYTES,
  type VerifiedRecord,
} from './records.ts';
import { authorIn, authorsIn, seriesIn } from './unverified-fields.ts';

/** The namespace for each form of record. Store keys are `/ucxl/<namespace>/<suffix>`. */
export const NAMESPACES = {
  one: 'i',
  perAuthor: 'c',
  content: 'm',
  newest: 'h',
  trace: 't',
} as const;

/** Builds the namespace definitions for the record store. */
export function recordNamespaces(rules: RecordRules): readonly Namespace[] {
  // Cache the writers that validation finds, so that `writers` need not verify signatures again.
  const writersOf = new WeakMap<Uint8Array, readonly PeerId[]>();
  const remember = (value: Uint8Array, records: readonly VerifiedRecord[]): void => {
    // Each writer has a storage quota. Identities that were never members get none of their own,
    // because anyone could multiply their quota by creating more identities.
    const signers = records.flatMap(({ writer }) => writer ?? []);
    writersOf.set(
      value,
      signers.filter((writer) => rules.isKnown(writer)),
    );
  };
  const writers = (_suffix: string, value: Uint8Array) => writersOf.get(value) ?? [];
  const kindOf = (value: Uint8Array): RecordKind | undefined => {
    const series = seriesIn(value);
    try {
      return series === undefined ? undefined : findKind(rules.kinds, parseSeries(series));
    } catch {
      // The value is corrupt. Treat it as an ordinary record until it is replaced.
      return undefined;
    }
  };
  const isReserved = (value: Uint8Array): boolean => kindOf(value)?.reserved === true;
  return [
    {
      name: NAMESPACES.one,
      maxBytes: STORED_BYTES.one,
      validate: (suffix, value) => remember(value, [openOne(rules, suffix, value)]),
      merge: (_suffix, a, b) => mergeOne(a, b),
      writers,
      isReserved,
    },
    {
      name: NAMESPACES.perAuthor,
      maxBytes: STORED_BYTES.perAuthor,
      validate: (suffix, value) => remember(value, openCandidates(rules, suffix, value)),
      merge: (_suffix, a, b) => mergeCandidates(a, b),
      writers: (_suffix, value) => writersOf.get(value) ?? authorsIn(value),
      // These sets hold signatures. They may be evicted, because any host with a share of the
      // signing key can publish the same signature again.
      isEvictable: true,
    },
    {
      name: NAMESPACES.content,
      maxBytes: LIMITS.contentBytes,
      validate: (suffix, value) => void openContent(suffix, value),
      // Valid contents with the same CID are equal.
      merge: (_suffix, a) => a,
    },
    {
      name: NAMESPACES.newest,
      maxBytes: STORED_BYTES.newest,
      validate: (suffix, value) => remember(value, [openHead(rules, suffix, value)]),
      merge: (suffix, a, b) => mergeOrdered(a, b, (value) => orderOfHead(rules, suffix, value)),
      writers,
      isReserved,
    },
    {
      name: NAMESPACES.trace,
      maxBytes: STORED_BYTES.trace,
      validate: (suffix, value) => remember(value, [openTrace(rules, suffix, value)]),
      merge: (suffix, a, b) => mergeOrdered(a, b, (value) => orderOfTrace(rules, suffix, value)),
      writers: (_suffix, value) => writersOf.get(value) ?? authorIn(value),
      isEvictable: true,
      // Traces count against their author's quota, because unlike signatures they can be large.
      isCharged: true,
    },
  ];
}

/** Two valid records at one address may have different bytes. The one with the smaller CID wins. */
function mergeOne(a: Uint8Array, b: Uint8Array): Uint8Array {
  if (equalBytes(a, b)) return a;
  return compareBodies(decodeOne(a).body, decodeOne(b).body) <= 0 ? a : b;
}

/**
 * Returns the union of both sets. If an author has two candidates, the smaller CID wins. Above the
 * size limit, the authors that sort first are kept, so the merge order does not matter.
 */
function mergeCandidates(a: Uint8Array, b: Uint8Array): Uint8Array {
  if (equalBytes(a, b)) return a;
  const left = decodeCandidates(a);
  const byAuthor = new Map<string, Candidate>();
  for (const candidate of [...left.candidates, ...decodeCandidates(b).candidates]) {
    const known = byAuthor.get(candidate.author);
    if (known === undefined || compareBodies(candidate.body, known.body) < 0) {
      byAuthor.set(candidate.author, candidate);
    }
  }
  const sorted = [...byAuthor.values()].sort((x, y) => compareText(x.author, y.author));
  return encodeCandidates(left.series, sorted.slice(0, LIMITS.candidates));
}

/** Merges heads or traces: the higher epoch wins, then the higher seq, then the larger CID. */
function mergeOrdered(
  a: Uint8Array,
  b: Uint8Array,
  read: (value: Uint8Array) => ReturnType<typeof orderOfHead>,
): Uint8Array {
  if (equalBytes(a, b)) return a;
  const [left, right] = [read(a), read(b)];
  const [epoch, seq] = [left.order[0] - right.order[0], left.order[1] - right.order[1]];
  return (epoch || seq || compareBodies(left.body, right.body)) >= 0 ? a : b;
}

const compareBodies = (a: Uint8Array, b: Uint8Array): number =>
  compareBytes(contentCidBytes(a), contentCidBytes(b));
