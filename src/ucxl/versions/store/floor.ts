/**
 * The *floor* of an address says which of its versions hosts may drop. It is a version vector: for
 * each author, the highest number that is dropped. Pure.
 *
 * An author's versions of one address form a chain, because each descends from all that its author
 * had. A floor therefore *covers* only versions that its writer had, and never a concurrent one. A
 * write that a host accepted offline arrives as a conflict, however much was dropped meanwhile.
 *
 * Floors merge by taking the maximum, so hosts that have the same statements drop the same versions.
 * @module
 */
import { z } from 'zod';
import type { PeerId } from '../../../base/brands.ts';
import { compareText } from '../../../base/bytes.ts';
import { field, wireObject } from '../../../base/codec.ts';

/**
 * An author's entry in a vector. The time, from that author's own clock, protects a host whose disk
 * was rolled back, and which then uses a number again.
 */
type Mark = readonly [author: string, seq: number, timeMs: number];
/** Sorted by author. */
export type Vector = readonly Mark[];

export interface Floor {
  readonly marks: Vector;
  /** The number of versions that later writes keep, or `KEEP_ALL`. */
  readonly keep: number;
  /** How often `keep` was set. At 0, the hosts' retention settings apply. */
  readonly revision: number;
}

interface Authored {
  readonly author: PeerId;
  readonly seq: number;
  readonly timeMs: number;
}

export const KEEP_ALL = 0;
export const NO_FLOOR: Floor = { marks: [], keep: KEEP_ALL, revision: 0 };

/** Bounds the size of a version. The authors with the lowest numbers then share the mark `OTHERS`. */
const MAX_MARKS = 48;
const OTHERS = '';
const AUTHOR_CHARS = 8;

export const vectorSchema = z
  .array(z.tuple([z.string().max(AUTHOR_CHARS), field.uint, field.uint]).readonly())
  .max(MAX_MARKS)
  .readonly();
export const floorSchema = wireObject({
  marks: vectorSchema,
  keep: field.uint,
  revision: field.uint,
});

const nameOf = (author: PeerId): string => author.slice(-AUTHOR_CHARS);

export const markOf = ({ author, seq, timeMs }: Authored): Mark => [nameOf(author), seq, timeMs];

const hasMark = (marks: Vector, [name, seq, timeMs]: Mark): boolean =>
  marks.some(
    (mark) => (mark[0] === name || mark[0] === OTHERS) && seq <= mark[1] && timeMs <= mark[2],
  );

export const covers = (floor: Floor | undefined, version: Authored): boolean =>
  floor !== undefined && hasMark(floor.marks, markOf(version));

/** Whether a vector has the number of a version for its author, whatever the time. */
export const reaches = (marks: Vector, { author, seq }: Authored): boolean =>
  hasMark(marks, [nameOf(author), seq, 0]);

/** The lowest number above all covered versions. */
export const firstKept = (floor: Floor | undefined): number =>
  1 + Math.max(0, ...(floor?.marks ?? []).map(([, seq]) => seq));

export function mergeVectors(...vectors: readonly Vector[]): Vector {
  const merged = new Map<string, Mark>();
  for (const [name, seq, timeMs] of vectors.flat()) {
    const [, knownSeq = 0, knownMs = 0] = merged.get(name) ?? [];
    merged.set(name, [name, Math.max(seq, knownSeq), Math.max(timeMs, knownMs)]);
  }
  const marks = [...merged.values()].sort(([a], [b]) => compareText(a, b));
  if (marks.length <= MAX_MARKS) return marks;
  const highest = marks.toSorted((a, b) => b[1] - a[1]);
  const lowest = highest.splice(MAX_MARKS - 1);
  return mergeVectors(
    highest,
    lowest.map(([, seq, timeMs]) => [OTHERS, seq, timeMs]),
  );
}

/** Lowers a vector so that it covers only numbers below `seq`, and none of the `spared` versions. */
export function below(marks: Vector, seq: number, spared: readonly Authored[] = []): Vector {
  return marks.flatMap(([name, highest, timeMs]): Mark[] => {
    const own = spared.filter(({ author }) => name === OTHERS || nameOf(author) === name);
    const limit = Math.min(highest + 1, seq, ...own.map((version) => version.seq));
    return limit > 1 ? [[name, limit - 1, timeMs]] : [];
  });
}

/** The number of versions that a value of `keep` stands for. */
export const keptCount = (keep: number): number =>
  keep === KEEP_ALL ? Number.POSITIVE_INFINITY : keep;

/** Of two concurrent changes of `keep`, the one that keeps more wins. */
const isNewerKeep = (a: Floor, b: Floor): boolean =>
  a.revision === b.revision ? keptCount(a.keep) > keptCount(b.keep) : a.revision > b.revision;

export function mergeFloors(a: Floor | undefined, b: Floor | undefined): Floor | undefined {
  if (a === undefined || b === undefined) return a ?? b;
  const { keep, revision } = isNewerKeep(b, a) ? b : a;
  return { marks: mergeVectors(a.marks, b.marks), keep, revision };
}

/** Whether `b` adds nothing to `a`. */
export const includes = (a: Floor | undefined, b: Floor): boolean =>
  a !== undefined && !isNewerKeep(b, a) && b.marks.every((mark) => hasMark(a.marks, mark));
