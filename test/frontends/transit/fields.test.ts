import { expect, it } from 'vitest';
import { BODIES, parseFields } from '../../../src/frontends/transit/fields.ts';

it('truncates the names of unknown fields, which a batch repeats for every item', () => {
  const fields = { plaintext: '', ['x'.repeat(100_000)]: 1 };
  expect(() => parseFields(BODIES.encrypt, fields)).toThrow(/unknown field x{200}$/);
});
