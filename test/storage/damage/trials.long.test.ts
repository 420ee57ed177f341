/** Flips one bit or cuts one file of a stopped host, 300 times. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { it, onTestFinished } from 'vitest';
import { createHosts, runTrials } from './stopped-host.ts';

it('loses nothing or reports the damage', { timeout: 900_000 }, async () => {
  const top = mkdtempSync(join(tmpdir(), 'bzzz-damage-'));
  onTestFinished(() => rmSync(top, { recursive: true }));
  await createHosts(top);
  process.stdout.write(await runTrials(join(top, 'attic'), 300));
});
