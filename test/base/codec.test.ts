/** Tests the DAG-CBOR codec, the byte helpers and forward-compatible message schemas. */
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { z } from 'zod';
import { equalBytes, fromHex, taggedHash, toHex, utf8Bytes } from '../../src/base/bytes.ts';
import { contentCid, contentPin, decode, encode, field, wireObject } from '../../src/base/codec.ts';

const schema = z.strictObject({ v: z.literal(1), n: field.uint, b: field.bytes(4) });
const good = { v: 1 as const, n: 7, b: Uint8Array.of(1, 2, 3, 4) };
const badMessage = expect.objectContaining({ code: 'BAD_MESSAGE' });

describe('the DAG-CBOR codec', () => {
  it('round-trips a value, and ignores key order when encoding', () => {
    expect(decode('x', schema, encode(good), 100)).toEqual(good);
    expect(encode({ b: good.b, n: 7, v: 1 })).toEqual(encode(good));
  });

  it('keeps a byte order mark at the start of a text', () => {
    expect(decode('x', z.string(), encode('\ufeffa'), 100)).toBe('\ufeffa');
  });

  it('rejects oversized input, unknown fields, wrong lengths and wrong types, naming the field', () => {
    expect(() => decode('thing', schema, encode(good), 5)).toThrow(
      /thing: size of \d+ bytes exceeds the limit of 5$/,
    );
    expect(() => decode('x', schema, encode({ ...good, extra: 1 }), 100)).toThrow(badMessage);
    expect(() => decode('x', schema, encode({ ...good, b: new Uint8Array(5) }), 100)).toThrow(
      /x: b: expected 4 bytes/,
    );
    expect(() => decode('x', schema, encode({ ...good, n: -1 }), 100)).toThrow(/x: n: /);
  });

  it('rejects non-canonical CBOR, so that a value has only one encoding', () => {
    // {"v":1} with the integer in two bytes (0x18 0x01).
    const loose = Uint8Array.of(0xa1, 0x61, 0x76, 0x18, 0x01);
    expect(() => decode('x', z.strictObject({ v: z.literal(1) }), loose, 100)).toThrow(badMessage);
  });

  it('throws BAD_MESSAGE, and no other error, for arbitrary bytes', async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 200 }), (bytes) => {
        expect(() => decode('x', schema, bytes, 1_000)).toThrow(badMessage);
      }),
    );
  });

  it('throws BAD_MESSAGE for bytes in place of a read-only list, also once it is compiled', () => {
    const lists = wireObject({ list: z.array(field.uint).readonly() });
    const bytes = encode({ list: Uint8Array.of(1) });
    for (let i = 0; i < 40; i++) expect(() => decode('x', lists, bytes, 100)).toThrow(badMessage);
  });

  it('does not let a key named __proto__ reach the prototype', () => {
    const bytes = encode(JSON.parse('{"__proto__":{"polluted":1},"v":1}'));
    expect(() => decode('x', schema, bytes, 100)).toThrow(badMessage);
    expect('polluted' in {}).toBe(false);
  });

  it('copies byte fields out of the buffer that was decoded', () => {
    const frame = encode(good);
    const value = decode('x', schema, frame, 100);
    frame.fill(0);
    expect(value.b).toEqual(good.b);
  });

  it('also copies them out of a Buffer that needs the slow path', () => {
    const frame = Buffer.from(encode({ b: new Uint8Array(100).fill(1), text: 'é' }));
    const { b } = decode('x', wireObject({ b: field.bytes(100) }), frame, 200);
    frame.fill(0);
    expect(b).toStrictEqual(new Uint8Array(100).fill(1));
  });

  it('computes the same CID for content as IPFS', () => {
    // Published CID of the bytes "hello world" as a raw block.
    expect(contentCid(utf8Bytes('hello world')).toString()).toBe(
      'bafkreifzjut3te2nhyekklss27nh3k72ysco7y32koao5eei66wof36n5e',
    );
    expect(contentPin(utf8Bytes('hello world'))).toBe(String(contentCid(utf8Bytes('hello world'))));
  });
});

describe('byte helpers', () => {
  it('hash different lists of parts differently, even if their concatenations are equal', () => {
    const hash = (...parts: string[]) => toHex(taggedHash('t', ...parts.map(utf8Bytes)));
    expect(hash('ab', 'c')).not.toBe(hash('a', 'bc'));
    expect(hash('a', '')).not.toBe(hash('a'));
  });

  it('round-trip hex, and reject invalid hex', async () => {
    await fc.assert(
      fc.property(fc.uint8Array(), (bytes) =>
        equalBytes(fromHex(toHex(bytes)) ?? Uint8Array.of(1), bytes),
      ),
    );
    for (const bad of ['a', 'zz', '0x00', ' 00']) expect(fromHex(bad)).toBeUndefined();
  });
});

describe('a message from a newer version', () => {
  const message = wireObject({ v: z.literal(1), n: field.uint });
  const read = (value: object) => decode('beat', message, encode(value), 1_000);

  it('is decoded without its unknown fields', () => {
    expect(read({ v: 1, n: 7, mood: 'good' })).toEqual({ v: 1, n: 7 });
    expect(read({ v: 1, n: 7, must: ['n'] })).toEqual({ v: 1, n: 7 });
  });

  it('is rejected if an unknown field is listed in `must`', () => {
    const refusal = expect.objectContaining({
      code: 'BAD_MESSAGE',
      message: 'beat: must: field "mood" is not supported by this version of bzzz',
      hint: 'upgrade bzzz on the host that rejected the message',
    });
    expect(() => read({ v: 1, n: 7, mood: 'good', must: ['n', 'mood'] })).toThrow(refusal);
    expect(() => read({ v: 1, n: 7, must: ['toString'] })).toThrow(
      /field "toString" is not supported/,
    );
    expect(() => read({ v: 1, n: 7, must: 'mood' })).toThrow(/beat: must: /);
  });

  it('is still rejected after its schema has been compiled', () => {
    for (let use = 0; use < 100; use++) {
      expect(read({ v: 1, n: 7, must: ['n'] })).toEqual({ v: 1, n: 7 });
      expect(() => read({ v: 1, n: 7, must: ['mood'] })).toThrow(/must: field "mood"/);
    }
  });

  it('can be part of a discriminated union', () => {
    const either = z.discriminatedUnion('t', [
      wireObject({ t: z.literal('a'), x: field.uint }),
      wireObject({ t: z.literal('b') }),
    ]);
    const bytes = encode({ t: 'b', later: 1 });
    expect(decode('either', either, bytes, 100)).toEqual({ t: 'b' });
    expect(() => decode('either', either, encode({ t: 'c' }), 100)).toThrow(/either: t: /);
  });
});
