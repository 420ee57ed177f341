/** Tests the retry policy for a signing request whose session ended without a signature. */
import { describe, expect, it } from 'vitest';
import { BzzzError, type ErrorCode } from '../../../src/base/errors.ts';
import { sessionMs } from '../../../src/mpc/protocols/sign/plan-signature.ts';
import { nextStep, retryDelayMs, withRetryTime } from '../../../src/mpc/protocols/sign/retry.ts';
import type { Party } from '../../../src/mpc/types.ts';

const MINUTE = 60_000;
const key = { threshold: 2, parties: Array.from({ length: 3 }, () => ({}) as Party) };

it.each([
  [MINUTE, MINUTE],
  [10 * MINUTE, 10 * MINUTE],
  [11 * MINUTE, 5.5 * MINUTE],
  [24 * 60 * MINUTE, 10 * MINUTE],
  [0, 1],
])('with %i ms left, the next session gets %i ms', (leftMs, expected) => {
  expect(sessionMs(leftMs)).toBe(expected);
});

it.each([
  ['now', MINUTE, 0],
  ['later', MINUTE, 10_000],
  ['end', MINUTE, undefined],
  ['now', 9_000, 0],
  ['later', 9_000, undefined],
  ['now', 10, undefined],
] as const)('a retry %s with %i ms left has the delay %s', (next, leftMs, expected) => {
  expect(retryDelayMs(next, leftMs)).toBe(expected);
});

describe('after a session that ended with', () => {
  const no = { code: 'REFUSED_BY_POLICY', rule: 'approval' };
  const busy = { code: 'BUSY' };
  const rate = { code: 'REFUSED_BY_POLICY', rule: 'rate' };
  type Step = ReturnType<typeof nextStep>;
  it.each<[ErrorCode, Readonly<Record<string, unknown>>, Step, Step]>([
    ['SESSION_EXPIRED', {}, 'now', 'now'],
    ['INTERRUPTED', {}, 'now', 'now'],
    ['CANCELLED', {}, 'end', 'end'],
    ['BUSY', {}, 'end', 'later'],
    ['REFUSED_BY_POLICY', { rule: 'rate' }, 'end', 'end'],
    ['REFUSED_BY_POLICY', { refused: [no, rate] }, 'queue', 'queue'],
    ['REFUSED_BY_POLICY', { refused: [no, no, rate] }, 'end', 'end'],
    ['REFUSED_BY_POLICY', { refused: [no, no] }, 'end', 'end'],
    ['REFUSED_BY_POLICY', { refused: [no, busy] }, 'end', 'later'],
    ['REFUSED_BY_POLICY', { refused: [no, no, { code: 'DRAINING' }] }, 'end', 'end'],
  ])('%s %j: %s after the first session, %s after a later one', (code, details, first, later) => {
    const error = new BzzzError(code, 'no signature', { details });
    expect(nextStep(error, key, false)).toBe(first);
    expect(nextStep(error, key, true)).toBe(later);
    const isTemporary = 'refused' in details && later !== 'end';
    expect('waitMs' in withRetryTime(error, key).details).toBe(isTemporary);
  });
});
