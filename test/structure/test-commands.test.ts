/** Checks which files Vitest really selects for each command, and that CI calls those commands. */
import { execFile } from 'node:child_process';
import { globSync, readFileSync } from 'node:fs';
import { join, relative, resolve } from 'node:path';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';
import type { TestSpecification, Vitest } from 'vitest/node';
import { parse } from 'yaml';
import { TimedSequencer } from '../support/times/sequencer.ts';
import { pathOf, shardsOf, testFiles, tierOf } from '../tiers.ts';

const root = resolve(import.meta.dirname, '../..');
const read = (file: string): string => readFileSync(join(root, file), 'utf8');
const run = promisify(execFile);

/** A file that belongs to two projects appears twice. */
async function selected(tiers: string): Promise<string[]> {
  const list = ['node_modules/vitest/vitest.mjs', 'list', '--filesOnly', '--json'];
  const env = { ...process.env, TEST_TIER: tiers, TEST_TIMES: undefined };
  const { stdout } = await run(process.execPath, list, { cwd: root, env });
  return (JSON.parse(stdout) as { file: string }[]).map(({ file }) => relative(root, file)).sort();
}

it('selects every file that looks like a test once, even a misnamed or misplaced one', async () => {
  const pattern = '{bench,bin,bootstrap,packaging,scripts,src,test}/**/*.{test,spec}.*';
  expect(await selected('quick,ci,release,soak')).toEqual(globSync(pattern, { cwd: root }).sort());
});

it('selects only the files of the named tier', async () => {
  const quick = testFiles().filter((name) => tierOf(name) === 'quick');
  expect(await selected('quick')).toEqual(quick.map(pathOf).sort());
});

it('gives Vitest the files of the numbered shard', async () => {
  const sequencer = new TimedSequencer({ config: { shard: { index: 2, count: 3 } } } as Vitest);
  const specify = (name: string) => ({ moduleId: join(root, pathOf(name)) }) as TestSpecification;
  expect(await sequencer.shard(testFiles().map(specify))).toEqual(
    shardsOf(3)[1]?.toSorted().map(specify),
  );
});

it('runs the ci tier for every commit, and the release tier too in the release check', () => {
  const [release, commit] = read('.ci/run').split('\nif $release; then\n')[1]!.split('\nelse\n');
  expect(commit).toMatch(/counted_step npm test\n +TEST_TIER=ci counted_step npx vitest run\n/);
  expect(release).toContain('counted_step npm test -- --coverage');
  expect(release).toContain('TEST_TIER=ci,release counted_step npx vitest run --shard "$shard"');
});

it('runs every shard of the release check in the hosted workflow', () => {
  const { strategy, steps } = parse(read('.github/workflows/ci.yml')).jobs.release;
  const { shard } = strategy.matrix;
  expect(shard).toEqual(shard.map((_: string, i: number) => `${i + 1}/${shard.length}`));
  expect(steps.at(-1).run).toContain('npm run release:check -- --shard "$SHARD"');
});

it.each(['0/4', '5/4', '1/0', '1/99', '2', 'a/b', ''])('refuses the shard "%s"', async (shard) => {
  // Without a PATH, the script cannot install or test anything if it accepts the shard.
  const args = ['.ci/run', '--release', '--shard', shard];
  await expect(run('/bin/bash', args, { cwd: root, env: { PATH: '' } })).rejects.toMatchObject({
    code: 2,
    stderr: expect.stringContaining('--shard'),
  });
});
