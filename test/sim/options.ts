/** Validates the command-line options that all simulators share. */
import { INVARIANTS } from './violation.ts';

function refuse(option: string, value: string, hint: string): never {
  console.error(`error: invalid --${option} "${value}"\nhint: ${hint}`);
  process.exit(2);
}

/** Exits with code 2 if an option is invalid. */
export function seedOptions(values: { from: string; seeds: string; only?: string | undefined }) {
  const from = Number(values.from);
  const seeds = Number(values.seeds);
  if (!Number.isSafeInteger(from)) refuse('from', values.from, 'specify an integer');
  if (!Number.isSafeInteger(seeds) || seeds < 1) {
    refuse('seeds', values.seeds, 'specify a positive integer');
  }
  // A mistyped id would hide every violation.
  const only = values.only?.split(',');
  const unknown = only?.find((id) => !INVARIANTS.some((known) => known === id));
  if (unknown !== undefined) refuse('only', unknown, `choose from ${INVARIANTS.join(', ')}`);
  return { from, seeds, only };
}
