/**
 * Fuzzes the message parsers with mutated messages. No message may match two parsers or cause an
 * exception, and a bogus length field must not cost time or memory.
 */
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { encodeSshSig } from '../../src/base/ssh-signature.ts';
import { SshWriter } from '../../src/base/ssh-wire.ts';
import { encodeJws } from '../../src/formats/jws.ts';
import { parseMessage, STRICT_PARSERS } from '../../src/formats/parse-message.ts';
import type { MessageInput } from '../../src/formats/types.ts';
import { SIGNED, signed } from './vectors/vectors.ts';

const accepting = (input: MessageInput): number =>
  STRICT_PARSERS.filter((read) => read(input) !== undefined).length;

/** Byte values that are common in lengths, tags and type fields. */
const LIKELY = [0, 1, 2, 4, 22, 0x30, 50, 0x80, 0xff];
const seed = 20_261_224;

/** A seeded generator (mulberry32) of integers below a limit. */
function numbers(): (limit: number) => number {
  let state = seed;
  return (limit) => {
    state = (state + 0x6d2b79f5) | 0;
    let t = Math.imul(state ^ (state >>> 15), 1 | state);
    t = (t + Math.imul(t ^ (t >>> 7), 61 | t)) ^ t;
    return ((t ^ (t >>> 14)) >>> 0) % limit;
  };
}

describe('a mutated message', () => {
  it.each(SIGNED)('matches at most one parser, and has a one-line summary: $name', (vector) => {
    const below = numbers();
    const faults: string[] = [];
    for (let i = 0; i < 1_000; i++) {
      const message = Uint8Array.from(vector.message);
      const preimage = vector.preimage === undefined ? undefined : Uint8Array.from(vector.preimage);
      const altered = preimage !== undefined && below(2) === 0 ? preimage : message;
      for (let changes = below(4); changes >= 0; changes--) {
        const to = below(2) === 0 ? below(256) : LIKELY[below(LIKELY.length)];
        altered[below(altered.length)] = to ?? 0;
      }
      const input = { ...vector, message, preimage };
      const { text } = parseMessage(input);
      const isLine = text.length <= 300 && !/\p{C}/u.test(text);
      if (accepting(input) > 1 || !isLine) faults.push(`${i}: ${text}`);
    }
    expect(faults).toEqual([]);
  });

  it('matches no strict parser if it is truncated or has an extra byte', () => {
    const strict = SIGNED.filter((vector) => accepting(vector) === 1);
    expect(strict).toHaveLength(18);
    for (const vector of strict) {
      const { message } = vector;
      for (const end of [0, 1, 0x30, 0x41]) {
        expect(accepting({ ...vector, message: Uint8Array.of(...message, end) })).toBe(0);
      }
      // Skip tokens, whose payload may be anything and so is still valid when truncated.
      for (let size = 0; size < message.length && vector.name !== 'token'; size++) {
        expect(accepting({ ...vector, message: message.subarray(0, size) })).toBe(0);
      }
    }
  });

  it('is accepted only if it equals the encoding of its fields', async () => {
    const bytes = fc.oneof(fc.uint8Array({ minLength: 32, maxLength: 32 }), fc.uint8Array());
    const check = fc.property(fc.string(), bytes, (namespace, digest) => {
      const message = encodeSshSig({ namespace, hash: 'sha256', digest });
      const isGood = namespace !== '' && digest.length === 32;
      expect(accepting({ message, groupKey: digest })).toBe(isGood ? 1 : 0);
    });
    await fc.assert(check, { seed });
    const claims = fc.property(fc.json(), (payload) => {
      const message = encodeJws('{"alg":"Ed25519"}', payload);
      expect(accepting({ message, groupKey: message })).toBe(1);
    });
    await fc.assert(claims, { seed });
  });
});

describe('a message with a huge length field', () => {
  const { groupKey } = signed('ssh login');
  const huge = [0xff, 0xff, 0xff, 0xff];
  it.each([
    [
      'an SSH string',
      new SshWriter().string('ssh-rsa-cert-v01@openssh.com').raw(Uint8Array.from(huge)),
    ],
    ['a session id', new SshWriter().raw(Uint8Array.from(huge))],
    ['a sequence', new SshWriter().raw(Uint8Array.of(0x30, 0x84, ...huge))],
    ['an endless sequence', new SshWriter().raw(Uint8Array.of(0x30, 0x80, 0x30, 0x80))],
  ])('allocates no memory for it: %s', (_, writer) => {
    const before = process.memoryUsage().arrayBuffers;
    for (let i = 0; i < 100; i++) parseMessage({ message: writer.bytes(), groupKey });
    expect(process.memoryUsage().arrayBuffers - before).toBeLessThan(64 * 1024 * 1024);
  });

  it.each([
    ['brackets', '['],
    ['empty sequences', '0\0'],
    ['zeros', '\0'],
    ['dots', '.'],
  ])('is parsed in one pass if it is full of %s', (_, part) => {
    const message = Buffer.from(part.repeat(1024 * 1024)).subarray(0, 1024 * 1024);
    expect(parseMessage({ message, groupKey, preimage: message }).form).toBe('raw');
    const token = encodeJws('{"alg":"Ed25519"}', `{"a":${part.repeat(30_000)}`);
    expect(parseMessage({ message: token, groupKey }).form).toBe('raw');
  });
});
