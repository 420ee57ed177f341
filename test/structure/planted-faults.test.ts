/** Checks that each mutant of the simulators patches text that occurs exactly once in its file. */
import { readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { expect, it } from 'vitest';
import { KEY_MUTANTS } from '../sim/keys/mutants.ts';
import { LIFECYCLE_MUTANTS } from '../sim/lifecycle/mutants.ts';
import { MUTANTS } from '../sim/mutants.ts';
import { ROSTER_MUTANTS } from '../sim/roster/mutants.ts';
import { SESSION_MUTANTS } from '../sim/sessions/mutants.ts';
import { VERSION_MUTANTS } from '../sim/versions/mutants.ts';

const root = resolve(import.meta.dirname, '../..');

const singleEdits = [...KEY_MUTANTS, ...ROSTER_MUTANTS].map(({ name, ...edit }) => ({
  name,
  edits: [edit],
}));

it.each([...MUTANTS, ...SESSION_MUTANTS, ...VERSION_MUTANTS, ...LIFECYCLE_MUTANTS, ...singleEdits])(
  'the mutant applies: $name',
  ({ edits }) => {
    for (const { file, snippet } of edits) {
      const parts = readFileSync(join(root, file), 'utf8').split(snippet);
      expect(parts.length - 1, `${file} has ${JSON.stringify(snippet)}`).toBe(1);
    }
  },
);
