/** Checks the tiers of `test/tiers.ts` against the files that Vitest really selects. */
import { execFile } from 'node:child_process';
import { globSync, readFileSync } from 'node:fs';
import { join, relative, resolve } from 'node:path';
import { promisify } from 'node:util';
import { describe, expect, it } from 'vitest';
import { CI, EXTENDED, excludedFrom, extendedParts, QUICK, SAMPLED, tierOf } from '../tiers.ts';

const root = resolve(import.meta.dirname, '../..');
const read = (file: string): string => readFileSync(join(root, file), 'utf8');
const pathOf = (name: string): string => `test/${name}.test.ts`;

/** Everything that looks like a test file, even if it is misnamed or in the wrong folder. */
const onDisk = globSync('{bench,bin,bootstrap,packaging,scripts,src,test}/**/*.{test,spec}.*', {
  cwd: root,
}).sort();

/** The part of the extended tier that these tests select. */
const PART = 3;

/** The files that an npm script runs. A file that belongs to two projects appears twice. */
async function filesOf(script: string): Promise<string[]> {
  const command: string = JSON.parse(read('package.json')).scripts[script];
  expect(command).toContain('vitest run');
  const list = `${command.replace('vitest run', '"$0" "$1" list')} --filesOnly --json`;
  const vitest = join(root, 'node_modules/vitest/vitest.mjs');
  const { stdout } = await promisify(execFile)('sh', ['-c', list, process.execPath, vitest], {
    cwd: root,
    env: { ...process.env, TEST_TIER: undefined, TEST_SAMPLE: `000000${PART}` },
  });
  return (JSON.parse(stdout) as { file: string }[]).map(({ file }) => relative(root, file));
}

describe('the npm scripts', () => {
  it('run every file in CI once, except for the other parts of the extended tier', async () => {
    const inCi = [...(await filesOf('test')), ...(await filesOf('test:ci'))];
    const omitted = extendedParts().toSpliced(PART, 1).flat().map(pathOf);
    expect(onDisk.length).toBeGreaterThan(400);
    expect([...inCi, ...omitted].sort()).toEqual(onDisk);
  });

  it('run the sampled files again in the extended tier', async () => {
    const files = await filesOf('test:extended');
    expect(files.sort()).toEqual([...EXTENDED, ...SAMPLED].map(pathOf).sort());
  });

  it('run every file once before a release', async () => {
    const files = [...(await filesOf('test:covered')), ...(await filesOf('test:rest'))];
    expect(files.sort()).toEqual(onDisk);
  });

  it('are called by .ci/run', () => {
    expect(read('.ci/run').match(/(?<=^ *(?:counted_)?step npm (?:run )?)\S+$/gm)).toEqual([
      ...['test:covered', 'test:rest', 'test', 'test:ci', 'coverage:election'],
    ]);
  });
});

describe('the tier lists', () => {
  it('name only files that exist, each once', () => {
    const listed = [...QUICK, ...CI, ...EXTENDED, ...SAMPLED].map(pathOf).sort();
    expect(listed).toEqual(onDisk.filter((file) => listed.includes(file)));
  });

  it('put every extended file into one part, and leave no part empty', () => {
    expect(extendedParts().flat().sort()).toEqual(EXTENDED.toSorted());
    expect(extendedParts()).not.toContainEqual([]);
  });

  it.each([
    'cluster/compat',
    'cluster/demo',
    'cluster/failover',
    'cluster/nonce-reuse',
    'cluster/upgrade',
    'lan/partition',
  ])('run %s for every commit', (name) => {
    expect(onDisk).toContain(pathOf(name));
    expect(tierOf(name)).toBe('ci');
  });

  it.each([
    ['new-folder/new', 'quick'],
    ['sim/new', 'quick'],
    ['dht/new.long', 'ci'],
    ['daemons/new', 'ci'],
    ['cluster/new', 'ci'],
    ['lan/new', 'ci'],
  ])('put the unlisted file %s into the %s tier', (name, tier) => {
    expect(tierOf(name)).toBe(tier);
  });

  it('reject an unknown tier', () => {
    expect(() => excludedFrom('fast')).toThrow('must be one of: quick, ci, extended');
  });
});
