/**
 * Mutants quote the source, and run only in `npm run test:soak`. This test notices
 * at once if a change to the source leaves a mutant without its snippet.
 */
import { readFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { expect, it } from 'vitest';
import { BLACKBOX_MUTANTS } from '../support/blackbox-mutants.ts';
import { ACCESS_MUTANTS } from './access/mutants.ts';
import { KEY_MUTANTS } from './keys/mutants.ts';
import { LIFECYCLE_MUTANTS } from './lifecycle/mutants.ts';
import { MESSAGE_MUTANTS } from './messages/mutants.ts';
import { PROBE_EDITS } from './messages/probes.ts';
import { type Edit, MUTANTS } from './mutants.ts';
import { ROSTER_MUTANTS } from './roster/mutants.ts';
import { ECDSA_MUTANTS } from './sessions/ecdsa/mutants.ts';
import { ITEM_MUTANTS } from './sessions/groups/mutants.ts';
import { SESSION_MUTANTS } from './sessions/mutants.ts';
import { SPENDING_MUTANTS } from './spending/mutants.ts';
import { VERSION_MUTANTS } from './versions/mutants.ts';

const EDITS: readonly Edit[] = [
  ...KEY_MUTANTS,
  ...ROSTER_MUTANTS,
  ...MESSAGE_MUTANTS,
  ...PROBE_EDITS,
  ...[...ITEM_MUTANTS, ...SPENDING_MUTANTS].flatMap(({ edits }) => edits),
  ...ACCESS_MUTANTS.map(({ edit }) => edit),
  ...[MUTANTS, LIFECYCLE_MUTANTS, SESSION_MUTANTS, ECDSA_MUTANTS, VERSION_MUTANTS, BLACKBOX_MUTANTS]
    .flat()
    .flatMap(({ edits }) => edits),
];

it('finds the snippet of every mutant exactly once in its file', () => {
  const stale = EDITS.filter(({ file, snippet }) => {
    const source = readFileSync(resolve(import.meta.dirname, '../..', file), 'utf8');
    return source.split(snippet).length !== 2;
  });
  expect(stale.map(({ file, snippet }) => `${file}: ${snippet}`)).toEqual([]);
});
