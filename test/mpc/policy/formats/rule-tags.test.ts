/** Which feature tag a holder needs for a key's rules. */
import { expect, it, onTestFinished } from 'vitest';
import { LIMITS_OF, type Limit, tagForRules } from '../../../../src/mpc/policy/formats/limits.ts';

const tagFor = (...names: string[]) =>
  tagForRules([{ form: 'jws', limits: names.map((name) => [name, 'x'] as const) }]);

it('rules need the newest tag among their limits', () => {
  const limits = LIMITS_OF.jws as Map<string, Limit>;
  // There is no later forms tag yet, so another late tag stands in for one.
  limits.set('later', {
    takes: () => true,
    expects: '',
    why: () => undefined,
    tag: 'keys/3' as never,
  });
  onTestFinished(() => void limits.delete('later'));
  expect(tagFor('iss')).toBe('forms/1');
  expect(tagFor('iss', 'sub')).toBe('forms/2');
  expect(tagFor('later', 'sub')).toBe('keys/3');
});
