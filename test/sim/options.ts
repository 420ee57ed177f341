/** Validates the command-line options that all simulators share. */
import { INVARIANTS } from './violation.ts';

function refuse(option: string, value: string, hint: string): never {
  console.error(`error: invalid --${option} "${value}"\nhint: ${hint}`);
  process.exit(2);
}

/** Exits with code 2 unless the value is a positive integer. */
export function positiveOption(option: string, value: string): number {
  const n = Number(value);
  return Number.isSafeInteger(n) && n >= 1
    ? n
    : refuse(option, value, 'specify a positive integer');
}

/** Exits with code 2 if an option is invalid. */
export function seedOptions(values: { from: string; seeds: string; only?: string | undefined }) {
  const from = Number(values.from);
  const seeds = positiveOption('seeds', values.seeds);
  if (!Number.isSafeInteger(from)) refuse('from', values.from, 'specify an integer');
  // A mistyped id would hide every violation.
  const only = values.only?.split(',');
  const unknown = only?.find((id) => !INVARIANTS.some((known) => known === id));
  if (unknown !== undefined) refuse('only', unknown, `choose from ${INVARIANTS.join(', ')}`);
  return { from, seeds, only };
}
