/** Keeps the mutants in step with the source. `npm run test:mutants` runs them. */
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { loadMutants, root } from './run.ts';

it('finds the check and the test of every rule', async () => {
  const mutants = await loadMutants();
  const stale = mutants.filter(
    ({ file, snippet, test }) =>
      readFileSync(join(root, file), 'utf8').split(snippet).length !== 2 ||
      !existsSync(join(root, test)),
  );
  expect(mutants.length).toBeGreaterThan(10);
  expect(stale.map(({ topic, rule }) => `${topic}: ${rule}`)).toEqual([]);
});
