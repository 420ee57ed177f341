/** Tests the error catalogue and the serialization of errors. */
import { describe, expect, it } from 'vitest';
import { BzzzError, ERRORS, toBzzzError } from '../../src/base/errors.ts';

describe('the error catalogue', () => {
  it('gives every code a documented exit code, an HTTP error status and a hint', () => {
    for (const [code, kind] of Object.entries(ERRORS)) {
      expect([1, 2, 3, 4, 5, 6, 7, 8, 130], code).toContain(kind.exit);
      expect(kind.http, code).toBeGreaterThanOrEqual(400);
      if (kind.exit !== 130) expect(kind.hint.length, code).toBeGreaterThan(10);
    }
  });

  it('round-trips an error through JSON with its code, message, reason, hint and details', () => {
    const error = new BzzzError('CONFLICT', 'name in use', { why: 'w', details: { epoch: 1 } });
    const back = BzzzError.fromShape(JSON.parse(JSON.stringify(error.toShape())));
    expect(back.toShape()).toEqual(error.toShape());
    expect(back.exit).toBe(8);
  });

  it('turns an unknown code into INTERNAL, and keeps the cause of a wrapped error', () => {
    expect(BzzzError.fromShape({ code: 'toString', message: 'x' }).code).toBe('INTERNAL');
    const cause = new TypeError('boom');
    expect(toBzzzError(cause).cause).toBe(cause);
    expect(toBzzzError('text').message).toBe('text');
  });
});
