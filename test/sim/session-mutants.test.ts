/** Mutation tests for the session simulator: it must detect each deliberately broken rule. */
import { describe, expect, it } from 'vitest';
import { runMutant } from './mutate.ts';
import { SESSION_MUTANTS } from './sessions/mutants.ts';

describe.each(SESSION_MUTANTS)('$name', ({ name, edits, expects, seed = 1 }) => {
  it(`is detected (${expects.join(' or ')})`, () => {
    const flags = ['--only', expects.join()];
    const script = 'test/sim/sessions/run.ts';
    const found = runMutant({ name, edits, from: seed, script, flags });
    expect(expects, found.output.slice(0, 2000)).toContain(found.violation?.slice(0, 2));
  });
});
