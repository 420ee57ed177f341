/**
 * Usage: npm run test:soak -- [--minutes N] [SIMULATOR...]
 *
 * Runs the files named `*.soak.test.ts`: the simulators' mutants, a year of a CA, signing during
 * crashes, and the black-box checker. Then it runs the simulators on fresh random seeds for N
 * minutes (default: 15). With names from `npm run sim -- --help`, it only searches with those
 * simulators.
 *
 * Prints the command that repeats each failing seed. Exits with 1 if a seed or a test fails.
 * @module
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { availableParallelism, tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { progress, runMain } from '../program.ts';
import { root } from '../root.ts';
import { SEARCHES, SeedSearch } from './seed-search.ts';

const MAX_MINUTES = 7 * 24 * 60;

/** Runs the soak tier, and returns a description of its failure, if any. */
async function runTests(signal: AbortSignal): Promise<string | undefined> {
  const scratch = mkdtempSync(join(tmpdir(), 'bzzz-soak-'));
  // A process group of its own lets one signal end Vitest, its workers and their daemons.
  const vitest = spawn(process.execPath, ['node_modules/vitest/vitest.mjs', 'run'], {
    cwd: root,
    env: { ...process.env, TEST_TIER: 'soak', TMPDIR: scratch },
    stdio: ['ignore', 'inherit', 'inherit'],
    detached: true,
  });
  const stop = (): void => void (vitest.pid && process.kill(-vitest.pid, 'SIGKILL'));
  signal.addEventListener('abort', stop);
  try {
    const [code] = await once(vitest, 'exit');
    if (code === 0) return undefined;
    return signal.aborted
      ? 'the soak tests were interrupted'
      : 'the soak tests failed; see their output above';
  } finally {
    signal.removeEventListener('abort', stop);
    rmSync(scratch, { recursive: true, force: true, maxRetries: 5 });
  }
}

await runMain(import.meta, async () => {
  const { values, positionals: names } = parseArgs({
    allowPositionals: true,
    options: { minutes: { type: 'string', default: '15' } },
  });
  const minutes = Number(values.minutes);
  if (!(minutes > 0 && minutes <= MAX_MINUTES)) {
    throw new Error(`invalid --minutes "${values.minutes}": specify a number up to ${MAX_MINUTES}`);
  }
  const known = [...new Set(SEARCHES.map(({ simulator }) => simulator))];
  const unknown = names.find((name) => !known.includes(name));
  if (unknown !== undefined) {
    throw new Error(`unknown simulator "${unknown}": choose from ${known.join(', ')}`);
  }

  const limit = new AbortController();
  for (const name of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(name, () => limit.abort());
  const search = new SeedSearch(
    SEARCHES.filter(({ simulator }) => names.length === 0 || names.includes(simulator)),
    progress,
  );
  const tests = names.length === 0 ? await runTests(limit.signal) : undefined;
  setTimeout(() => limit.abort(), minutes * 60_000).unref();
  await Promise.all(Array.from({ length: availableParallelism() }, () => search.run(limit.signal)));

  const failures = [...search.failures, ...(tests === undefined ? [] : [tests])];
  if (search.passed.size === 0 && failures.length === 0) failures.push('no seed finished in time');
  for (const [name, seeds] of search.passed) console.log(`${name}: ${seeds} seeds passed`);
  for (const failure of failures) console.log(`FAIL ${failure}`);
  process.exitCode = failures.length > 0 ? 1 : 0;
});
