/** The connector's types are those of the API. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { clientTypes } from '../../scripts/generate/client-types.ts';
import { root } from '../../scripts/root.ts';

it('src/client/routes is up to date; if not: npm run generate client-types', () => {
  const files = [...clientTypes()];
  const outdated = files.filter(([file, text]) => readFileSync(join(root, file), 'utf8') !== text);
  expect(outdated.map(([file]) => file)).toEqual([]);
  expect(files.flatMap(([, text]) => text.match(/^ {2}'[A-Z]+ \//gm) ?? []).length).toBeGreaterThan(
    60,
  );
});
