/**
 * Mutation tests for the election simulator. It must detect each broken rule, and where possible
 * also with its white-box checks turned off.
 */
import { describe, expect, it } from 'vitest';
import { MUTANTS } from './mutants.ts';
import { runMutant } from './mutate.ts';

describe.each(MUTANTS)('$name', ({ name, edits, expects, outcomes, seeds = [1, 1], hardened }) => {
  const ways = [
    ['', expects, hardened ? ['--hardened'] : [], seeds[0]],
    [' without white-box checks', outcomes, ['--outcomes'], seeds[1]],
  ] as const;
  it.each(ways.filter(([, expected]) => expected.length > 0))(
    'is detected%s',
    (_how, expected, more, from) => {
      const flags = ['--only', expected.join(), ...more];
      const found = runMutant({ name, edits, from, script: 'test/sim/run.ts', flags });
      expect(expected, found.output.slice(0, 2000)).toContain(found.violation?.split(':')[0]);
    },
  );
});
