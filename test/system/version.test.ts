/** Tests the comparison of release version numbers. */
import { expect, it } from 'vitest';
import { isEarlier } from '../../src/system/version.ts';

it.each([
  ['0.1.0', '0.2.0', true],
  ['0.9.0', '0.10.0', true],
  ['0.2.0', '0.2.0', false],
  ['1.0.0', '0.9.9', false],
])('%s before %s: %s', (a, b, earlier) => {
  expect(isEarlier(a, b)).toBe(earlier);
});
