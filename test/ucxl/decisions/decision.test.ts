/** Tests the validation of decision records, and its error messages. */
import { describe, expect, it } from 'vitest';
import { utf8Bytes } from '../../../src/base/bytes.ts';
import { BzzzError } from '../../../src/base/errors.ts';
import { LIMITS } from '../../../src/base/limits.ts';
import {
  checkDecision,
  parseDecision,
  readDecision,
} from '../../../src/ucxl/decisions/decision.ts';

const GOOD = {
  id: 'store',
  kind: 'architecture',
  status: 'accepted',
  reasons: ['one file a host'],
  links: [{ to: 'ucxl://shared:decisions@lab:web/language', type: 'depends-on' }],
  refs: ['https://example.org/comparison'],
};
const bytesOf = (value: unknown): Uint8Array => utf8Bytes(JSON.stringify(value));

describe('a decision', () => {
  it('has six required fields, and keeps additional ones', () => {
    expect(parseDecision(bytesOf(GOOD))).toEqual(GOOD);
    const own = { ...GOOD, title: 'Where data lives', links: [{ ...GOOD.links[0], since: 2026 }] };
    expect(parseDecision(bytesOf(own))).toEqual(own);
  });

  const { links: _, ...without } = GOOD;
  it.each([
    [{ ...GOOD, id: undefined }, 'invalid field "id" in decision record', 'expected text'],
    [{ ...GOOD, status: '' }, 'invalid field "status"', 'at least 1 character'],
    [{ ...GOOD, kind: 'k'.repeat(129) }, 'invalid field "kind"', 'at most 128 characters'],
    [{ ...GOOD, reasons: 'none' }, 'invalid field "reasons"', 'a list'],
    [{ ...without, link: [] }, 'invalid field "links"', 'a list'],
    [{ ...GOOD, refs: [1] }, 'invalid field "refs.0"', 'text'],
    [
      { ...GOOD, links: [GOOD.links[0], { ...GOOD.links[0], type: 'because-of' }] },
      'invalid field "links.1.type"',
      'derived-from, influenced-by, depends-on or supersedes',
    ],
    [{ ...GOOD, links: [{ type: 'depends-on' }] }, 'invalid field "links.0.to"', 'text'],
    [
      { ...GOOD, links: [{ to: 'ucxl://any:a@b:c', type: 'depends-on' }] },
      'invalid field "links.0.to"',
      'a valid address (the agent can be "any" only in a search pattern',
    ],
    [[], 'a decision record must be a JSON object', 'an object'],
    [null, 'a decision record must be a JSON object', 'an object'],
  ])('%j is rejected with an error that names the field', (value, message, why) => {
    const bytes = bytesOf(value);
    const thrown = (() => {
      try {
        return parseDecision(bytes);
      } catch (error) {
        return error;
      }
    })();
    expect(thrown).toBeInstanceOf(BzzzError);
    const error = thrown as BzzzError;
    expect([error.code, error.message, error.why]).toEqual([
      'BAD_REQUEST',
      expect.stringContaining(message),
      expect.stringContaining(why),
    ]);
    expect(readDecision(bytes)).toBeUndefined();
  });

  it('must be UTF-8 JSON of at most 32 KiB', async () => {
    expect(() => parseDecision(utf8Bytes('{'))).toThrow('the decision record is not valid JSON');
    expect(() => parseDecision(Uint8Array.of(0x22, 0xff, 0x22))).toThrow('not valid JSON');
    const large = bytesOf({ ...GOOD, reasons: ['x'.repeat(LIMITS.contentBytes)] });
    expect(() => parseDecision(large)).toThrow('exceeds the limit of 32 KiB');
    const parts = async function* () {
      for (let at = 0; at < large.length; at += 4_096) yield large.subarray(at, at + 4_096);
      throw new Error('read on after it was too large');
    };
    await expect(checkDecision(parts())).rejects.toThrow('exceeds the limit of 32 KiB');
    expect(await checkDecision(bytesOf(GOOD))).toEqual(bytesOf(GOOD));
  });
});
