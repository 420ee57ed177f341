/** Runs the seed search of `npm run test:soak` on the real simulators. */
import { spawnSync } from 'node:child_process';
import { join, resolve } from 'node:path';
import { afterEach, expect, it, vi } from 'vitest';
import { SEARCHES, type Search, SeedSearch } from '../../scripts/test/seed-search.ts';
import { ROSTER_MUTANTS } from '../sim/roster/mutants.ts';

const root = resolve(import.meta.dirname, '../..');
const script = (path: string, ...args: readonly string[]) =>
  spawnSync(process.execPath, [join(root, path), ...args], { encoding: 'utf8' });

afterEach(() => vi.unstubAllEnvs());

/** Runs whole batches, and interrupts the next one. */
async function search(what: Search, batches: number, hangMs?: number) {
  const limit = new AbortController();
  const commands: string[] = [];
  const print = (line: string): void => {
    if (line.startsWith('npm') && commands.push(line) > batches) setImmediate(() => limit.abort());
  };
  const seeds = new SeedSearch([what], print, hangMs);
  await seeds.run(limit.signal);
  return { commands, passed: [...seeds.passed], failures: seeds.failures };
}

it('tries fresh seeds in each batch, and counts only the batches that finished', async () => {
  const { commands, passed, failures } = await search({ simulator: 'roster', batch: 2 }, 2);
  expect(new Set(commands).size).toBe(3);
  expect({ passed, failures }).toEqual({ passed: [['roster', 4]], failures: [] });
});

it('reports a failing seed with the command that repeats it', async () => {
  const { seed, expects, ...edit } = ROSTER_MUTANTS[0]!;
  vi.stubEnv('NODE_OPTIONS', `--import=${JSON.stringify(join(root, 'test/sim/broken.ts'))}`);
  vi.stubEnv('SIM_EDITS', JSON.stringify([edit]));
  const { failures } = await search({ simulator: 'roster', batch: 1, range: [seed, seed + 1] }, 1);
  expect(failures).toEqual([expect.stringContaining(`seed ${seed}: ${expects}`)]);
  expect(failures[0]).toContain(`npm run sim -- roster --seeds 1 --from ${seed}`);
});

it('reports a simulator that crashes', async () => {
  const { failures } = await search({ simulator: 'roster', batch: 1, flags: ['--wrong'] }, 1);
  expect(failures).toEqual([expect.stringContaining('npm run sim -- roster --wrong --seeds 1')]);
});

it('reports a batch that does not end', async () => {
  const { failures } = await search({ simulator: 'roster', batch: 1_000_000 }, 1, 200);
  expect(failures[0]).toContain('roster did not finish');
});

it('searches with every simulator', () => {
  const names = script('scripts/sim.ts', '--help')
    .stdout.split('Names:')[1]
    ?.match(/(?<=^ {2})\S+/gm);
  expect([...new Set(SEARCHES.map(({ simulator }) => simulator))]).toEqual(names);
});

it.each([
  [['--minutes', 'soon'], 'invalid --minutes'],
  [['--minutes', '0'], 'invalid --minutes'],
  [['elections'], 'unknown simulator'],
])('refuses %j', (args, message) => {
  expect(script('scripts/test/soak.ts', ...args)).toMatchObject({
    status: 1,
    stderr: expect.stringContaining(message),
  });
});

it('fails if the time limit ends the run before any seed has finished', () => {
  expect(script('scripts/test/soak.ts', '--minutes', '0.001', 'lifecycle')).toMatchObject({
    status: 1,
    stdout: 'FAIL no seed finished in time\n',
  });
});
