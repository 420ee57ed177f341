/** Mutation tests for the session simulator: it must detect each deliberately broken rule. */

import { describe, expect, it } from 'vitest';
import { runMutant } from './mutate.ts';
import { ECDSA_MUTANTS } from './sessions/ecdsa/mutants.ts';
import { ITEM_MUTANTS } from './sessions/groups/mutants.ts';
import { SESSION_MUTANTS } from './sessions/mutants.ts';

const WITHOUT_BURSTS = [...SESSION_MUTANTS, ...ECDSA_MUTANTS].map((mutant) => ({
  ...mutant,
  flags: ['--no-bursts', ...(mutant.flags ?? [])],
}));

describe.each([...WITHOUT_BURSTS, ...ITEM_MUTANTS])(
  '$name',
  ({ name, edits, expects, seed = 1, flags: own = [] }) => {
    it(`is detected (${expects.join(' or ')})`, () => {
      const flags = ['--only', expects.join(), ...own];
      const script = 'test/sim/sessions/run.ts';
      const found = runMutant({ name, edits, from: seed, script, flags });
      expect(expects, found.output.slice(0, 2000)).toContain(found.violation?.split(':')[0]);
    });
  },
);
