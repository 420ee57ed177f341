/**
 * Mutation test of the key simulator. It must find every fault that keys/mutants.ts plants in the
 * validation of key histories.
 */
import { describe, expect, it } from 'vitest';
import { KEY_MUTANTS } from './keys/mutants.ts';
import { runMutant, type Search } from './mutate.ts';
import type { Invariant } from './violation.ts';

function expectFound(expected: Invariant, search: Omit<Search, 'flags'>): void {
  const { violation, output } = runMutant({ ...search, flags: ['--only', expected] });
  expect(violation?.split(':')[0], output.slice(0, 2_000)).toBe(expected);
}

describe('the simulator detects a mutant in which', () => {
  it.each(KEY_MUTANTS)('$name', ({ name, expects, seed, script = 'run.ts', ...edit }) => {
    expectFound(expects, { name, edits: [edit], from: seed, script: `test/sim/keys/${script}` });
  });
});
