/** The size and contents of the client's browser bundle. */
import { gzipSync } from 'node:zlib';
import { expect, it } from 'vitest';
import { BzzzError } from '../../src/base/errors.ts';
import { BzzzError as PlainError } from '../../src/client/browser/plain-errors.ts';
import { browserFiles } from './browser-files.ts';

it('the browser bundle is at most 41 KiB compressed and contains no Node code', async () => {
  const chunks = await browserFiles();
  const first = new Set(['browser.js']);
  for (const name of first) for (const next of chunks.get(name)?.imports ?? []) first.add(next);
  const loaded = [...first].map((name) => chunks.get(name)?.code ?? `missing: ${name}`);
  const bytes = loaded.reduce((sum, code) => sum + gzipSync(code, { level: 9 }).length, 0);
  console.log(JSON.stringify({ test: 'connector for browsers', bytes }));
  expect(bytes).toBeGreaterThan(5_000);
  expect(bytes).toBeLessThanOrEqual(41 * 1_024);
  const text = [...chunks.values()].map(({ code }) => code).join('\n');
  expect(text).not.toMatch(/["'`]node:|\bBuffer\b|\bprocess\./);
  expect(text).not.toMatch(/missing: /);
});

it("the browser's error class has the methods of the one that it replaces", () => {
  const methodsOf = ({ prototype }: { readonly prototype: object }): string[] =>
    Object.entries(Object.getOwnPropertyDescriptors(prototype))
      .flatMap(([name, { value }]) => (typeof value === 'function' ? [name] : []))
      .sort();
  expect(methodsOf(PlainError)).toEqual(methodsOf(BzzzError));
  const error = new PlainError('NO_QUORUM', 'too few', { details: { version: 1 } });
  expect(error.withDetails({ request: 'ab' })).toMatchObject({
    code: 'NO_QUORUM',
    details: { version: 1, request: 'ab' },
  });
});
