/**
 * Mutation test of the key simulator. It must find the known bugs in release 0.2.0, and every
 * fault that keys/mutants.ts plants in the validation of key histories.
 */
import { describe, expect, it } from 'vitest';
import { commitOf, oldReleaseMissing } from '../support/old-release.ts';
import { KEY_MUTANTS } from './keys/mutants.ts';
import { runMutant, type Search } from './mutate.ts';
import type { Invariant } from './violation.ts';

function expectFound(expected: Invariant, search: Omit<Search, 'flags'>): void {
  const { violation, output } = runMutant({ ...search, flags: ['--only', expected] });
  expect(violation?.split(':')[0], output.slice(0, 2_000)).toBe(expected);
}

const missing = oldReleaseMissing(commitOf('0.2.0'));
if (missing !== undefined) console.warn(`skipping the flaws of release 0.2.0: ${missing}`);

describe.skipIf(missing !== undefined)('in release 0.2.0, the simulator finds that', () => {
  it.each<[string, Invariant, number]>([
    ['the link of a reshare alone drops agreed changes', 'ROLLBACK_IN_RESHARE', 166],
    ['links that fill the record drop agreed changes', 'ROLLBACK_WHEN_FULL', 242],
    ['former holders can rewrite the history', 'ROLLBACK_BY_REWRITE', 360],
    ['refreshes can fill the certificate', 'GROWTH', 302],
    ['competing links leave honest holders with incompatible shares', 'SPLIT', 175],
  ])('%s', (name, expected, from) => {
    expectFound(expected, { name, edits: [], from, script: 'test/sim/keys/run-release.ts' });
  });
});

describe('the simulator detects a mutant in which', () => {
  it.each(KEY_MUTANTS)('$name', ({ name, expects, seed, script = 'run.ts', ...edit }) => {
    expectFound(expects, { name, edits: [edit], from: seed, script: `test/sim/keys/${script}` });
  });
});
