/** Tests that a secret cannot be printed, serialized or used after it is wiped. */
import { inspect } from 'node:util';
import { expect, it } from 'vitest';
import { encode } from '../../src/base/codec.ts';
import { redact } from '../../src/system/log/redact.ts';
import { reveal, Secret } from '../../src/threshold/secret.ts';

const bytesOf = (fill: number): Uint8Array => new Uint8Array(32).fill(fill);

it('prints as redacted', () => {
  const value = new Secret(bytesOf(171));
  expect(`${value}`).toBe('[redacted]');
  expect(JSON.stringify({ value })).toBe('{"value":"[redacted]"}');
  expect(inspect({ value })).toBe('{ value: [redacted] }');
  expect(inspect(value, { customInspect: false, showHidden: true })).not.toContain('171');
  expect(redact({ value })).toEqual({ value: { contents: 'Symbol(redacted)' } });
});

it('cannot be encoded or cloned', () => {
  const value = new Secret(bytesOf(1));
  for (const holder of [value, { value }, [{ value }], { ...value }]) {
    expect(() => encode(holder)).toThrow('unsupported type');
    expect(() => structuredClone(holder)).toThrow('could not be cloned');
  }
});

it('zeroes its bytes when wiped, and then refuses every use', () => {
  const bytes = bytesOf(1);
  const secret = new Secret(bytes);
  secret.wipe();
  secret.wipe();
  expect(bytes).toEqual(bytesOf(0));
  for (const use of [() => reveal(secret), () => secret.copy(), () => secret.equals(secret)]) {
    expect(use).toThrow('after it is wiped');
  }
});

it('is wiped when an exception leaves its `using` scope', () => {
  const bytes = bytesOf(1);
  expect(() => {
    using _owned = new Secret(bytes);
    throw new Error('failed');
  }).toThrow('failed');
  expect(bytes).toEqual(bytesOf(0));
});

it('makes independent copies, even of a Buffer', () => {
  const secret = new Secret(Buffer.from(bytesOf(1)));
  const copy = secret.copy();
  secret.wipe();
  expect(reveal(copy)).toEqual(bytesOf(1));
});

it('equals only a secret with the same bytes', () => {
  const secret = new Secret(bytesOf(1));
  expect(secret.equals(secret.copy())).toBe(true);
  expect(secret.equals(new Secret(bytesOf(1).with(31, 2)))).toBe(false);
  expect(secret.equals(new Secret(Uint8Array.of(1)))).toBe(false);
  expect(secret).not.toEqual(new Secret(bytesOf(2)));
});
