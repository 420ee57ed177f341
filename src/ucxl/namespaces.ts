/**
 * The namespaces of the record store, and how each validates and merges values: `i` immutable
 * records that prove themselves, `c` sets with one candidate per author, `m` content, `h` heads,
 * `t` traces of what is over.
 *
 * `c` exists because kad-dht keeps one value per key, and a store cannot verify a signature without
 * its message. In a set, a false candidate cannot hide a true one.
 *
 * `merge` must be commutative, associative and idempotent, so that all stores end up with equal
 * values, in whatever order copies arrive. It gets only values that `validate` accepted.
 * @module
 */
import type { PeerId } from '../base/brands.ts';
import { compareBytes, compareText, equalBytes } from '../base/bytes.ts';
import { contentCid } from '../base/codec.ts';
import { LIMITS } from '../base/limits.ts';
import type { Tag } from '../base/tags.ts';
import type { Namespace } from '../dht/store.ts';
import type { RecordKind } from './kinds.ts';
import { parseSeries } from './parse.ts';
import {
  type Candidate,
  type Copy,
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
} from './records.ts';
import { authorIn, authorsIn, seriesIn } from './unverified-fields.ts';

/** The namespace of each form of record; store keys are `/ucxl/<namespace>/<suffix>`. */
export const NAMESPACES = {
  one: 'i',
  perAuthor: 'c',
  content: 'm',
  newest: 'h',
  trace: 't',
} as const;

/** The namespaces that `node` passes to the record store. */
export function recordNamespaces(rules: RecordRules): readonly Namespace[] {
  // Validation finds out the writers of a value. They are remembered as long as its bytes exist, so
  // that `writers` need not check the signatures again.
  const writersOf = new WeakMap<Uint8Array, readonly PeerId[]>();
  const remember = (value: Uint8Array, copies: readonly Copy[]): void => {
    // An identity that was never a member gets no quota of its own: anybody can make up more.
    const signers = copies.flatMap(({ writer }) => writer ?? []);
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
      // Damaged on disk. It counts as an ordinary record until it is replaced.
      return undefined;
    }
  };
  const isReserved = (value: Uint8Array): boolean => kindOf(value)?.reserved === true;
  const needs = (value: Uint8Array): Tag | undefined =>
    kindOf(value)?.needs?.(decodeOne(value).body);
  return [
    {
      name: NAMESPACES.one,
      maxBytes: STORED_BYTES.one,
      validate: (suffix, value) => remember(value, [openOne(rules, suffix, value)]),
      merge: (_suffix, a, b) => mergeOne(a, b),
      writers,
      isReserved,
      needs,
    },
    {
      name: NAMESPACES.perAuthor,
      maxBytes: STORED_BYTES.perAuthor,
      validate: (suffix, value) => remember(value, openCandidates(rules, suffix, value)),
      merge: (_suffix, a, b) => mergeCandidates(a, b),
      writers: (_suffix, value) => writersOf.get(value) ?? authorsIn(value),
      // Any holder of the key can seal the same signature again, so these are evicted first.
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
      needs,
    },
    {
      name: NAMESPACES.trace,
      maxBytes: STORED_BYTES.trace,
      validate: (suffix, value) => remember(value, [openTrace(rules, suffix, value)]),
      merge: (suffix, a, b) => mergeOrdered(a, b, (value) => orderOfTrace(rules, suffix, value)),
      writers: (_suffix, value) => writersOf.get(value) ?? authorIn(value),
      isEvictable: true,
      // Unlike results they may be large.
      isCharged: true,
      needs: () => 'sessions/1',
    },
  ];
}

/** Two valid records of one series may differ in their bytes; the one with the smaller CID wins. */
function mergeOne(a: Uint8Array, b: Uint8Array): Uint8Array {
  if (equalBytes(a, b)) return a;
  return compareBodies(decodeOne(a).body, decodeOne(b).body) <= 0 ? a : b;
}

/**
 * The union of both sets, with the smaller CID if an author has two candidates. Above the limit,
 * the authors that sort first are kept: that result does not depend on the order of merging.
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

/** The order of heads and traces: higher epoch, higher seq, larger CID (docs/addresses.md). */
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
  compareBytes(contentCid(a).bytes, contentCid(b).bytes);
