/** Tests glob matching of UCXL addresses. */
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import type { PatternAddress } from '../../src/ucxl/address.ts';
import { parse, parseConcrete } from '../../src/ucxl/parse.ts';
import { matchesPattern } from '../../src/ucxl/pattern.ts';

function pattern(text: string): PatternAddress {
  const parsed = parse(text);
  if (parsed.form !== 'pattern') throw new Error(`${text} is no pattern`);
  return parsed;
}

const matches = (glob: string, text: string): boolean =>
  matchesPattern(pattern(glob), parseConcrete(text));

describe('a pattern', () => {
  test.each([
    ['any matches every name', 'ucxl://any:any@any:any/x', 'ucxl://a:b@c:d/x', true],
    ['a literal name matches only itself', 'ucxl://any:b@c:d/x', 'ucxl://a:bb@c:d/x', false],
    [
      'without a path matches an address without a path',
      'ucxl://any:b@c:d',
      'ucxl://a:b@c:d',
      true,
    ],
    [
      'without a path does not match an address with a path',
      'ucxl://any:b@c:d',
      'ucxl://a:b@c:d/x',
      false,
    ],
    ['* matches one segment', 'ucxl://a:b@c:d/*/y', 'ucxl://a:b@c:d/x/y', true],
    ['* does not match two segments', 'ucxl://a:b@c:d/*', 'ucxl://a:b@c:d/x/y', false],
    ['* does not match zero segments', 'ucxl://a:b@c:d/*', 'ucxl://a:b@c:d', false],
    ['** matches zero segments', 'ucxl://a:b@c:d/**', 'ucxl://a:b@c:d', true],
    ['** matches many segments', 'ucxl://a:b@c:d/**', 'ucxl://a:b@c:d/x/y/z', true],
    ['** in the middle', 'ucxl://a:b@c:d/x/**/z', 'ucxl://a:b@c:d/x/z', true],
    ['** backtracks', 'ucxl://a:b@c:d/**/x/y', 'ucxl://a:b@c:d/x/x/x/y', true],
    [
      'the segments after ** must match at the end',
      'ucxl://a:b@c:d/**/x/y',
      'ucxl://a:b@c:d/x/y/x',
      false,
    ],
    ['paths are case-sensitive', 'ucxl://any:b@c:d/X', 'ucxl://a:b@c:d/x', false],
    ['the version selector is ignored', 'ucxl://a:b@c:d/*~3/*', 'ucxl://a:b@c:d/x', true],
  ])('%s', (_what, glob, text, expected) => {
    expect(matches(glob, text)).toBe(expected);
  });

  test('matches like a simple recursive implementation', async () => {
    const define = (glob: readonly string[], path: readonly string[]): boolean => {
      const [first, ...rest] = glob;
      if (first === undefined) return path.length === 0;
      if (first === '**') {
        return define(rest, path) || (path.length > 0 && define(glob, path.slice(1)));
      }
      return path.length > 0 && (first === '*' || first === path[0]) && define(rest, path.slice(1));
    };
    const glob = fc.array(fc.constantFrom('a', 'b', '*', '**'), { maxLength: 6 });
    const path = fc.array(fc.constantFrom('a', 'b'), { maxLength: 7 });
    await fc.assert(
      fc.property(glob, path, (g, p) => {
        const found = matches(
          ['ucxl://any:b@c:d', ...g].join('/'),
          ['ucxl://a:b@c:d', ...p].join('/'),
        );
        expect(found).toBe(define(g, p));
      }),
      { numRuns: 2_000 },
    );
  });

  test('with many ** is matched against a long path in less than a second', () => {
    const start = performance.now();
    const glob = `ucxl://a:b@c:d/${'**/a/'.repeat(150)}b`;
    expect(matches(glob, `ucxl://a:b@c:d/${'a/'.repeat(500)}`)).toBe(false);
    expect(performance.now() - start).toBeLessThan(1_000);
  });
});
