/** Tests the labels of the web UI. */
import { describe, expect, it } from 'vitest';
import { joinNames } from '../../src/base/counted.ts';
import {
  type Authority,
  ago,
  authorityLabel,
  availabilityLabel,
  headline,
  type KeyRow,
  keySummary,
  neededText,
  type Overview,
  revocationListText,
  separateChanges,
  signedInText,
  summary,
  tokenLabel,
} from '../../src/page/labels.ts';
import { withoutSelector } from '../../src/page/route.ts';

it('unchecked text in the version selector of a link is dropped', () => {
  expect(withoutSelector('ucxl://a:b@c:d/*\x03id\n/x')).toBe('ucxl://a:b@c:d/x');
});

it('lists no request to sign that a daemon of 0.7 reports beside the key changes', () => {
  const change = { sessionId: 'a', command: 'bzzz session approve a', details: [], needs: 1 };
  const signing = { sessionId: 'b', command: null, message: { hash: 'ab', size: 1 }, needs: 1 };
  const overview = { questions: [change, signing] } as unknown as Overview;
  expect(separateChanges(overview, [])).toEqual([change]);
});

const currentList = { from: '2030-01-09', until: '2030-01-16' };

it.each([
  [{}, 'Up to date'],
  [{ chain: null }, 'No CA certificate'],
  [{ chain: null, ca: { kind: 'ssh' } }, 'Up to date'],
  [{ chain: { until: '2030-03-01' } }, 'CA certificate expires soon'],
  [{ chain: { until: '2030-01-09' } }, 'CA certificate expired'],
  [{ list: { from: '2030-01-07', until: '2030-01-14' } }, 'Revocation list overdue'],
  [{ list: { from: '2030-01-02', until: '2030-01-09' } }, 'Revocation list expired'],
  [{ usage: { fraction: 0.8 } }, 'Inventory almost full'],
  [{ list: { ...currentList, entries: 10_000 } }, 'Up to date'],
  [{ list: { ...currentList, entries: 10_000 }, isAdopted: true }, 'Revocation list filling up'],
  [{ list: { ...currentList, entries: 16_000 } }, 'Revocation list filling up'],
])('labels a CA with %j as %s', (fields, text) => {
  const healthy = {
    ca: { kind: 'x509' },
    chain: { until: '2040-01-01' },
    list: currentList,
    usage: { fraction: 0 },
  };
  expect(authorityLabel({ ...healthy, ...fields } as Authority, '2030-01-10').text).toBe(text);
});

const key: KeyRow = {
  name: 'release',
  keyId: 'ab',
  suite: 'ed25519',
  policy: 'auto',
  threshold: 2,
  spare: 1,
  own: null,
  holders: ['attic', 'cellar', 'shed'].map((peerId) => ({ peerId, state: 'signs' })),
};
const without = (...offline: string[]) => availabilityLabel(key, new Set(offline));

describe('the labels of the web UI', () => {
  it('say whether a key can sign, including in a preview without some hosts', () => {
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

  it('summarise whether all keys can sign', () => {
    const announcement = (total: number, cannot: number) =>
      summary({ keys: { total, decrypting: 0, cannot, found: total, rows: [] } } as never)?.text;
    expect([
      announcement(0, 0),
      announcement(1, 0),
      announcement(9, 0),
      announcement(9, 1),
    ]).toEqual([...[undefined, '1 key can sign', 'All 9 keys can sign', '1 key cannot sign']]);
  });

  it('never say that a decryption key can sign', () => {
    const decrypts = { ...key, decrypts: true } as const;
    expect(availabilityLabel(decrypts, new Set()).text).toBe('Can decrypt, 1 spare holder');
    const of = (total: number, decrypting: number, cannot: number, rows: KeyRow[]) =>
      summary({ keys: { total, decrypting, cannot, rows } } as never)?.text;
    expect([of(1, 1, 0, [decrypts]), of(60, 1, 0, [key]), of(2, 1, 1, [decrypts, key])]).toEqual([
      '1 key can decrypt',
      'All 60 keys can sign or decrypt',
      '1 key cannot decrypt',
    ]);
  });

  it("summarize a key's type and rules", () => {
    expect([
      keySummary({ ...key, suite: 'ed25519', policy: 'auto' }),
      keySummary({ ...key, suite: 'ecdsa-p256', policy: 'approve', formats: ['x509', 'future'] }),
      keySummary({ ...key, suite: 'tdh2', policy: 'auto', decrypts: true }),
    ]).toEqual([
      'ed25519 key that signs any message',
      'ecdsa-p256 key that signs only X.509 certificates and future, but only after its conversion',
      'tdh2 key that decrypts any ciphertext',
    ]);
  });

  it('give the age of a revocation list without its backdating', () => {
    const list = { number: '1', entries: 3, from: '2026-03-01T11:48:00Z', until: '2026-03-08' };
    expect(revocationListText(list, '2026-03-01T12:00:00Z')).toBe('3 revoked, updated 2m ago');
  });

  it('name the caller, and the state of a token', () => {
    expect(['token ci', 'user ada'].map(signedInText)).toEqual([
      'Signed in with token ci',
      'Signed in as Unix user ada',
    ]);
    const statuses = ['active', 'rotated', 'expired'] as const;
    const expiresAt = '2026-03-01T00:01:00Z';
    expect(statuses.map((status) => tokenLabel({ status, expiresAt }, '2026-03-01'))).toMatchObject(
      [
        { tone: 'good', text: expect.stringMatching(/^Expires in 1m/) },
        { tone: 'warn', text: expect.stringMatching(/^Rotated/) },
        { tone: 'bad', text: expect.stringMatching(/^Expired/) },
      ],
    );
  });

  it('keep the headline green only without warnings', () => {
    const of = (cannot: number, length: number, severity = 'warning') =>
      headline({
        keys: { total: 2, decrypting: 0, cannot, rows: [] },
        warnings: Array(length).fill({ severity }),
      } as never);
    expect([of(0, 0), of(0, 6), of(1, 1), of(0, 1, 'error')]).toEqual([
      { tone: 'good', text: 'All 2 keys can sign' },
      { tone: 'warn', text: 'All 2 keys can sign, 6 warnings' },
      { tone: 'bad', text: '1 key cannot sign, 1 warning' },
      { tone: 'bad', text: 'All 2 keys can sign, 1 warning' },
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
