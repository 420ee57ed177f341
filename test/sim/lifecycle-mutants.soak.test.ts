/** Mutation tests for the lifecycle simulator: a random seed must find each planted flaw. */
import { expect, it } from 'vitest';
import { simulate } from './campaigns.ts';
import { LIFECYCLE_MUTANTS } from './lifecycle/mutants.ts';
import { profilesOf } from './lifecycle/plan.ts';
import { runMutant } from './mutate.ts';

it.each(LIFECYCLE_MUTANTS)(
  '$expects fails if $name',
  async ({ name, edits, expects, seed: from }) => {
    const flags = ['--only', expects, '--stride', `${profilesOf(from).length}`, '--no-shrink'];
    const { violation, seed, output } = runMutant({
      name,
      edits,
      from,
      flags,
      script: 'test/sim/lifecycle/run.ts',
    });
    expect(violation?.split(':')[0], output.slice(0, 2_000)).toBe(expects);
    // The planted flaw must be the cause.
    const control = await simulate('lifecycle', ['--seeds', '1', '--from', `${seed}`]);
    expect(control.code, control.output).toBe(0);
  },
);
