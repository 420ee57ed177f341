/** Mutation tests: the version simulator must detect each planted bug. */
import { describe, expect, it } from 'vitest';
import { runMutant } from './mutate.ts';
import { VERSION_MUTANTS } from './versions/mutants.ts';

describe.each(VERSION_MUTANTS)('$name', ({ name, edits, expects, seed = 1 }) => {
  it(`is detected (${expects.join(' or ')})`, () => {
    const flags = ['--only', expects.join()];
    const script = 'test/sim/versions/run.ts';
    const found = runMutant({ name, edits, from: seed, script, flags });
    expect(expects, found.output.slice(0, 2000)).toContain(found.violation?.split(':')[0]);
  });
});
