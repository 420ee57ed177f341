/** Checks that docs/reference/errors.md matches the catalogue of error codes. */
import { expect, it } from 'vitest';
import { messagesPage, PAGE } from '../../scripts/generate/messages.ts';
import { readPage } from '../support/pages.ts';

it('docs/reference/errors.md is up to date; if not: npm run generate messages', () => {
  expect(readPage(PAGE)).toBe(messagesPage());
});
