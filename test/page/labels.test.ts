/** Tests the labels of the web UI. */
import { describe, expect, it } from 'vitest';
import { joinNames } from '../../src/base/counted.ts';
import {
  ago,
  availabilityLabel,
  headline,
  type KeyRow,
  missingHostsText,
  neededText,
  summary,
} from '../../src/page/labels.ts';
import { withoutSelector } from '../../src/page/route.ts';

it('unchecked text in the version selector of a link is dropped', () => {
  expect(withoutSelector('ucxl://a:b@c:d/*\x03id\n/x')).toBe('ucxl://a:b@c:d/x');
});

const key: KeyRow = {
  name: 'release',
  keyId: 'ab',
  threshold: 2,
  spare: 1,
  own: null,
  holders: ['attic', 'cellar', 'shed'].map((peerId) => ({ peerId, state: 'signs' })),
};
const without = (...offline: string[]) => availabilityLabel(key, new Set(offline));

describe('the labels of the web UI', () => {
  it('say whether a key can sign, including during a simulated outage', () => {
    expect(without()).toEqual({ tone: 'good', text: 'Can sign, 1 spare holder' });
    expect(without('attic')).toEqual({ tone: 'warn', text: 'Can sign, no spare holders' });
    expect(without('attic', 'shed')).toEqual({
      tone: 'bad',
      text: 'Cannot sign: needs 1 more holder',
    });
    expect(without('somebody else').tone).toBe('good');
  });

  it('say that an overdue key does not sign, although its holders are online', () => {
    expect(availabilityLabel({ ...key, overdue: true }, new Set())).toEqual({
      tone: 'bad',
      text: 'Cannot sign on this host: refresh overdue',
    });
  });

  it('name the hosts that must come back, if that is enough to sign', () => {
    const nameOf = (id: string) => id;
    const states = (...all: KeyRow['holders'][number]['state'][]): KeyRow => ({
      ...key,
      spare: all.filter((state) => state === 'signs').length - 2,
      holders: key.holders.map(({ peerId }, i) => ({ peerId, state: all[i] ?? 'signs' })),
    });
    const away = states('away', 'signs', 'away');
    expect(missingHostsText(away, nameOf)).toBe(
      'Signing resumes when 1 of attic and shed is back online',
    );
    expect(missingHostsText(states('no share', 'not ready', 'signs'), nameOf)).toBe('');
    expect(missingHostsText(states('signs', 'signs', 'away'), nameOf)).toBe('');
  });

  it('summarise whether all keys can sign', () => {
    const announcement = (total: number, cannot: number) =>
      summary({ keys: { total, cannot, found: total, rows: [] } } as never)?.text;
    expect([
      announcement(0, 0),
      announcement(1, 0),
      announcement(9, 0),
      announcement(9, 1),
    ]).toEqual([...[undefined, '1 key can sign', 'All 9 keys can sign', '1 key cannot sign']]);
  });

  it('keep the headline green only without warnings', () => {
    const of = (cannot: number, length: number) =>
      headline({ keys: { total: 2, cannot, rows: [] }, warnings: { length } } as never);
    expect([of(0, 0), of(0, 6), of(1, 1)]).toEqual([
      { tone: 'good', text: 'All 2 keys can sign' },
      { tone: 'warn', text: 'All 2 keys can sign, 6 warnings' },
      { tone: 'bad', text: '1 key cannot sign, 1 warning' },
    ]);
  });

  it('format lists of names and relative times', () => {
    expect([joinNames(['a']), joinNames(['a', 'b', 'c'])]).toEqual(['a', 'a, b and c']);
    expect(neededText({ count: 4_000, names: ['a', 'b'] })).toBe(
      'required to use a, b and 3998 more',
    );
    expect(ago('2026-01-01T00:00:00Z', '2026-01-01T00:03:04Z')).toBe('3m 4s ago');
    expect(ago('2026-01-01T00:00:01Z', '2026-01-01T00:00:00Z')).toBe('just now');
  });
});
