/** Tests which keys are due for a refresh, and the maintenance reminders that operators get. */
import { describe, expect, it } from 'vitest';
import type { PeerId } from '../../../src/base/brands.ts';
import { sentenceOf } from '../../../src/base/warning.ts';
import {
  dueKeys,
  type KeyAge,
  olderThan,
  refreshInterval,
  refreshReminders,
  validityOf,
} from '../../../src/mpc/keys/key-age.ts';

const key = (change: Partial<KeyAge> = {}): KeyAge => ({
  keyId: 'ab',
  name: 'release',
  epoch: 0,
  ageMs: 1_000,
  status: 'active',
  stored: true,
  removedHolders: [],
  isRefreshable: true,
  ...change,
});
const removed = ['p1' as PeerId];

describe('key maintenance', () => {
  it('refreshes old keys, unless a holder was removed', () => {
    expect(dueKeys([key({ ageMs: 999 })], 1_000)).toEqual([]);
    expect(dueKeys([key()], 1_000)).toHaveLength(1);
    expect(dueKeys([key({ removedHolders: removed })], 1_000)).toEqual([]);
  });

  it('neither refreshes a key with delegates nor reminds the operator to', () => {
    expect(dueKeys([key({ isRefreshable: false })], 1_000)).toEqual([]);
    expect(refreshReminders([key({ isRefreshable: false })], 1_000)).toEqual([]);
  });

  it.each([
    ['auto', undefined, false, undefined],
    ['auto', undefined, true, 30],
    ['auto', 90, true, 30],
    ['auto', 30, true, 20],
    ['off', undefined, true, undefined],
    [7, undefined, false, 7],
  ] as const)('with %s, a maximum age of %s days and default %s, refreshes after %s', (...row) => {
    const [setting, maxAge, isOnByDefault, expected] = row;
    const ms = <T>(days: T | number) => (typeof days === 'number' ? days * 86_400_000 : days);
    const settings = { keyRefresh: ms(setting), keyMaxAge: ms(maxAge) };
    expect(refreshInterval(settings, isOnByDefault)).toBe(ms(expected));
  });

  it('reports old keys only if refresh is configured', () => {
    expect(refreshReminders([key()], undefined)).toEqual([]);
    expect(refreshReminders([key({ ageMs: 999 })], 1_000)).toEqual([]);
    expect(refreshReminders([key()], 1_000).map(sentenceOf)).toEqual([
      expect.stringMatching(/bzzz key refresh release/),
    ]);
    const old = key({ ageMs: 40 * 24 * 3_600_000 });
    expect(refreshReminders([old], 1_000).map(sentenceOf)[0]).toMatch(/40 days/);
  });

  it('names only a few keys if many are overdue', () => {
    const many = Array.from({ length: 4_000 }, (_, i) => key({ name: `key-${i}` }));
    expect(refreshReminders(many, 1_000).map(sentenceOf)).toEqual([
      ...[0, 1, 2].map((i) => expect.stringContaining(`key-${i} has not been refreshed`)),
      '3997 more keys are overdue for a refresh; run `bzzz key ls`',
    ]);
  });

  it('names the oldest of many overdue keys', () => {
    const many = Array.from({ length: 20 }, (_, i) => key({ name: `key-${i}`, ageMs: 1_000 + i }));
    expect(refreshReminders(many, 1_000)[0]?.text).toContain('key-19');
  });

  it('reads only the oldest key until a key is due', () => {
    let [nowMs, reads] = [0, 0];
    const keys = [5, 9, 7].map((ageMs) => ({
      ...key(),
      get ageMs() {
        reads++;
        return nowMs + ageMs;
      },
    }));
    olderThan(keys, 10);
    reads = 0;
    expect([olderThan(keys, 10), reads]).toEqual([[], 1]);
    nowMs = 1;
    expect(olderThan(keys, 10)).toEqual([keys[1]]);
  });
});

describe('shares', () => {
  const day = 24 * 3_600_000;
  it.each([
    [0, 30, 'active'],
    [22.9, 30, 'active'],
    [23, 30, 'expiring'],
    [30, 30, 'expired'],
    [2.9, 4, 'active'],
    [3, 4, 'expiring'],
    [357, undefined, 'active'],
    [358, undefined, 'expiring'],
    [365, undefined, 'expired'],
  ])('that are %f days old, with a refresh interval of %s, are %s', (age, every, validity) => {
    expect(validityOf(age * day, every && every * day)).toBe(validity);
  });
});
