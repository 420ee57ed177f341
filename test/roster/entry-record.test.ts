/** Tests the verification of roster entries as DHT records. */
import { describe, expect, test } from 'vitest';
import { createChain, extendChain } from '../../src/roster/chain.ts';
import { entryRecord, verifyEntryRecord } from '../../src/roster/entry-record.ts';
import {
  ada,
  admit,
  ben,
  bytesOf,
  chainWith,
  codeOf,
  cyd,
  dov,
  entriesOf,
  entryAfter,
  eve,
  genesisOf,
  promote,
  remove,
} from './support.ts';

const chain = chainWith([admit(ben), admit(cyd), promote(ben), promote(cyd), admit(dov)]);

describe('A3 the record of a roster entry', () => {
  test('can be verified, including that of the genesis', () => {
    expect(verifyEntryRecord(chain, 0, entryRecord(chain, 0)!)).toEqual({ writer: ada.peerId });
    expect(verifyEntryRecord(chain, 2, entryRecord(chain, 2)!)).toEqual({
      writer: ada.peerId,
      time: 2_000,
    });
    expect(entryRecord(chain, 6)).toBeUndefined();
  });

  test('may have valid signatures of another majority', () => {
    const before = chainWith([admit(ben), admit(cyd), promote(ben), promote(cyd)]);
    const other = entryAfter(before, admit(dov), { by: [ben, cyd] });
    expect(other.bytes).not.toEqual(entryRecord(chain, 5));
    expect([ben.peerId, cyd.peerId]).toContain(verifyEntryRecord(chain, 5, other.bytes).writer);
    const few = entryAfter(before, admit(dov), { by: [ben] });
    expect(codeOf(() => verifyEntryRecord(chain, 5, few.bytes))).toBe('BAD_MESSAGE');
    const foreign = entryAfter(before, admit(dov), { by: [ben, eve] });
    expect(codeOf(() => verifyEntryRecord(chain, 5, foreign.bytes))).toBe('BAD_MESSAGE');
  });

  test('is verified with the voters of its own epoch', () => {
    const loaded = extendChain(createChain(genesisOf()), entriesOf(chain)).chain;
    for (let at = 0; at <= 5; at++) {
      const record = entryRecord(chain, at)!;
      expect(verifyEntryRecord(loaded, at, record)).toEqual(verifyEntryRecord(chain, at, record));
    }
    const before = chainWith([admit(ben), admit(cyd), promote(ben), promote(cyd)]);
    const one = entryAfter(before, admit(dov), { by: [ada] }).bytes;
    expect(codeOf(() => verifyEntryRecord(loaded, 5, one))).toBe('BAD_MESSAGE');
  });

  test('takes no more work to verify in a long roster than in a short one', () => {
    const short = chainWith([admit(ben)]);
    const looksAt = (of: typeof chain): number => {
      let looks = 0;
      const links = new Proxy(of.links, {
        get(target, key) {
          if (/^\d+$/.test(String(key))) looks++;
          return Reflect.get(target, key);
        },
      });
      verifyEntryRecord({ ...of, links }, 1, entryRecord(of, 1)!);
      return looks;
    };
    const many = Array.from({ length: 30 }, () => [admit(cyd), remove(cyd)]).flat();
    expect(looksAt(chainWith([admit(ben), ...many]))).toBe(looksAt(short));
  });

  test('is rejected under another epoch', () => {
    expect(codeOf(() => verifyEntryRecord(chain, 3, entryRecord(chain, 2)!))).toBe('BAD_MESSAGE');
    expect(codeOf(() => verifyEntryRecord(chain, 0, entryRecord(chain, 1)!))).toBe('BAD_MESSAGE');
    expect(codeOf(() => verifyEntryRecord(chain, 1, entryRecord(chain, 0)!))).toBe('BAD_MESSAGE');
  });

  test('from another cluster is rejected', () => {
    const other = chainWith([admit(ben)], genesisOf('other'));
    expect(codeOf(() => verifyEntryRecord(chain, 1, entryRecord(other, 1)!))).toBe('BAD_MESSAGE');
    expect(codeOf(() => verifyEntryRecord(chain, 0, entryRecord(other, 0)!))).toBe('BAD_MESSAGE');
  });

  test('can be verified if it is the next entry, but not if it is further ahead', () => {
    const short = extendChain(createChain(genesisOf()), entriesOf(chain).slice(0, 2)).chain;
    expect(verifyEntryRecord(short, 3, bytesOf(chain)[2]!).writer).toBe(ada.peerId);
    expect(codeOf(() => verifyEntryRecord(short, 4, bytesOf(chain)[3]!))).toBe('BAD_MESSAGE');
  });

  test('is a fork if it is certified and conflicts with the roster', () => {
    const base = chainWith([admit(ben)]);
    const rival = entryAfter(base, admit(eve));
    expect(codeOf(() => verifyEntryRecord(chain, 2, rival.bytes))).toBe('ROSTER_FORK');
  });
});
