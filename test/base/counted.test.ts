/** Tests singular and plural forms. */
import { expect, it } from 'vitest';
import { counted } from '../../src/base/counted.ts';

it.each([
  [counted(0, 'holder'), '0 holders'],
  [counted(1, 'holder'), '1 holder'],
  [counted(2, 'holder'), '2 holders'],
  [counted(1, 'delegate party', 'delegate parties'), '1 delegate party'],
  [counted(3, 'delegate party', 'delegate parties'), '3 delegate parties'],
])('%s', (text, expected) => expect(text).toBe(expected));
