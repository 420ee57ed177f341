/** Tests which feature tag a holder needs in order to enforce a key's rules. */
import { expect, it, onTestFinished } from 'vitest';
import {
  FORMAT_LIMITS,
  type Limit,
  tagForRules,
} from '../../../../src/mpc/policy/formats/limits.ts';

const tagFor = (...names: string[]) =>
  tagForRules([{ form: 'jws', limits: names.map((name) => [name, 'x'] as const) }]);

it('rules require the newest tag of any of their limits', () => {
  const limits = FORMAT_LIMITS.jws as Map<string, Limit>;
  // There is no later `forms/` tag yet, so another recent tag stands in for one.
  limits.set('later', {
    isValid: () => true,
    expects: '',
    violation: () => undefined,
    tag: 'keys/3' as never,
  });
  onTestFinished(() => void limits.delete('later'));
  expect(tagFor('iss')).toBe('forms/1');
  expect(tagFor('iss', 'sub')).toBe('forms/2');
  expect(tagFor('later', 'sub')).toBe('keys/3');
});
