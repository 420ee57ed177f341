import { describe, expect, it } from 'vitest';
import {
  ago,
  type KeyRow,
  listed,
  missing,
  neededText,
  outlook,
  summary,
} from '../../src/page/words.ts';

const key: KeyRow = {
  name: 'release',
  keyId: 'ab',
  threshold: 2,
  spare: 1,
  own: null,
  holders: ['attic', 'cellar', 'shed'].map((peerId) => ({ peerId, state: 'signs' })),
};
const without = (...off: string[]) => outlook(key, new Set(off));

describe('the words of the page', () => {
  it('say whether a key can sign, also if hosts were off', () => {
    expect(without()).toEqual({ tone: 'good', text: 'can sign, 1 host to spare' });
    expect(without('attic')).toEqual({ tone: 'warn', text: 'can sign, no host to spare' });
    expect(without('attic', 'shed')).toEqual({
      tone: 'bad',
      text: 'cannot sign: 1 host missing',
    });
    expect(without('somebody else').tone).toBe('good');
  });

  it('say that an overdue key does not sign, although its holders are online', () => {
    expect(outlook({ ...key, overdue: true }, new Set())).toEqual({
      tone: 'bad',
      text: 'overdue: does not sign here',
    });
  });

  it('say who has to come back, if that is enough', () => {
    const called = (id: string) => id;
    const states = (...all: KeyRow['holders'][number]['state'][]): KeyRow => ({
      ...key,
      spare: all.filter((state) => state === 'signs').length - 2,
      holders: key.holders.map(({ peerId }, i) => ({ peerId, state: all[i] ?? 'signs' })),
    });
    const away = states('away', 'signs', 'away');
    expect(missing(away, called)).toBe('can sign again when 1 of attic and shed are back');
    expect(missing(states('no share', 'not ready', 'signs'), called)).toBe('');
    expect(missing(states('signs', 'signs', 'away'), called)).toBe('');
  });

  it('begin with whether all keys can sign', () => {
    const said = (total: number, cannot: number) =>
      summary({ keys: { total, cannot, found: total, rows: [] } } as never)?.text;
    expect([said(0, 0), said(1, 0), said(9, 0), said(9, 1)]).toEqual([
      ...[undefined, 'its key can sign', 'all 9 keys can sign', '1 key cannot sign'],
    ]);
  });

  it('list names and times as people do', () => {
    expect([listed(['a']), listed(['a', 'b', 'c'])]).toEqual(['a', 'a, b and c']);
    expect(neededText({ count: 4_000, names: ['a', 'b'] })).toBe('needed for a, b and 3998 more');
    expect(ago('2026-01-01T00:00:00Z', '2026-01-01T00:03:04Z')).toBe('3m 4s ago');
    expect(ago('2026-01-01T00:00:01Z', '2026-01-01T00:00:00Z')).toBe('now');
  });
});
