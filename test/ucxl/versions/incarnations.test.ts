/**
 * Tests how a cursor into a host's feed of versions is resumed across restarts and disk rollbacks.
 * Each start of the daemon is one *incarnation*.
 */
import { describe, expect, it } from 'vitest';
import {
  decodeIncarnations,
  encodeIncarnations,
  type Incarnation,
  resumeOffset,
  withIncarnation,
} from '../../../src/ucxl/versions/store/incarnations.ts';

const [a, b, c] = ['a', 'b', 'c'].map((digit) => digit.repeat(32)) as [string, string, string];
/** Three incarnations of a feed that now has 30 versions. */
const runs: readonly Incarnation[] = [
  { id: a, from: 0 },
  { id: b, from: 10 },
  { id: c, from: 20 },
];

describe('the resume offset for a cursor', () => {
  it.each([
    ['is unchanged in the current incarnation', { life: c, n: 25 }, 25],
    ['is unchanged in an earlier incarnation', { life: a, n: 7 }, 7],
    ['is unchanged at the start of the feed', { life: b, n: 0 }, 0],
    ['moves back in an incarnation that was rolled back', { life: b, n: 28 }, 20],
    [
      'is undefined for an incarnation lost in a rollback',
      { life: 'd'.repeat(32), n: 5 },
      undefined,
    ],
    ['is undefined beyond the end of the feed', { life: c, n: 31 }, undefined],
  ])('%s', (_, cursor, offset) => {
    expect(resumeOffset(runs, 30, cursor)).toBe(offset);
  });
});

it('the last 1,024 incarnations are kept, and survive encoding', () => {
  let known = runs;
  for (let n = 0; n < 1_100; n++) known = withIncarnation(known, { id: b, from: n });
  expect(known).toHaveLength(1_024);
  expect(decodeIncarnations(encodeIncarnations(known))).toEqual(known);
});
