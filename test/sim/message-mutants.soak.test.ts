/** Mutation tests: the message simulator must detect each planted bug. */
import { expect, it } from 'vitest';
import { MESSAGE_MUTANTS } from './messages/mutants.ts';
import { runMutant } from './mutate.ts';

it.each(MESSAGE_MUTANTS)('detects that $name', ({ name, expects, flags, ...edit }) => {
  const script = 'test/sim/messages/run.ts';
  const found = runMutant({ name, edits: [edit], from: 1, script, flags });
  expect(found.violation, found.output.slice(0, 2_000)).toContain(expects);
});
