import { expect, test } from 'vitest';
import { isoTime } from '../../src/base/iso-time.ts';

test('formats times like Date, within and across seconds', () => {
  const starts = [0, -1_500, 1_700_000_000_000, 253_402_300_799_000];
  const times = starts.flatMap((start) =>
    [0, 1, 9, 10, 99.9, 100, 999, 1_000, 1_001, 5, 0].map((ms) => start + ms),
  );
  expect(times.map(isoTime)).toEqual(times.map((ms) => new Date(ms).toISOString()));
});

test('clamps a time that is beyond the range of Date', () => {
  expect(isoTime(Number.MAX_SAFE_INTEGER)).toBe('+275760-09-13T00:00:00.000Z');
  expect(isoTime(Number.MIN_SAFE_INTEGER)).toBe('-271821-04-20T00:00:00.000Z');
});

test('rejects an invalid time', () => {
  expect(() => isoTime(Number.NaN)).toThrow(RangeError);
});
