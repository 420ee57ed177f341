import { expect, it } from 'vitest';
import { faultSample } from './sample.ts';

const faults = Array.from({ length: 60 }, (_, i) => [1 + (i % 6), 1 + Math.floor(i / 6)] as const);

function selected(commit: string | undefined): string[] {
  const accepts = faultSample(commit);
  return faults.filter(([cell, step]) => accepts(cell, step)).map(String);
}

it('splits the faults into five equal parts that together contain each fault once', () => {
  const parts = ['abcdef0', 'abcdef1', 'abcdef2', 'abcdef3', 'abcdef4'].map(selected);
  expect(parts.map((part) => part.length)).toEqual([12, 12, 12, 12, 12]);
  expect(parts.flat().sort()).toEqual(faults.map(String).sort());
});

it('selects the same faults for an abbreviated hash', () => {
  expect(selected('abcdef0')).toEqual(selected('abcdef0123456789abcdef0123456789abcdef01'));
});

it('selects every fault without a commit', () => {
  expect(selected(undefined)).toHaveLength(faults.length);
});

it('rejects a value that is not a commit hash', () => {
  expect(() => faultSample('HEAD')).toThrow('must be a commit hash');
});
