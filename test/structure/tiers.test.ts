/** Checks the tiers of `test/tiers.ts` against the files that Vitest really selects. */
import { execFile } from 'node:child_process';
import { globSync, readFileSync } from 'node:fs';
import { join, relative, resolve } from 'node:path';
import { promisify } from 'node:util';
import { beforeAll, describe, expect, it } from 'vitest';
import { CI, EXTENDED, excludedFrom, QUICK, SAMPLED, startsDaemons, tierOf } from '../tiers.ts';

const root = resolve(import.meta.dirname, '../..');
const read = (file: string): string => readFileSync(join(root, file), 'utf8');
const pathOf = (name: string): string => `test/${name}.test.ts`;

/** Everything that looks like a test file, even if it is misnamed or in the wrong folder. */
const onDisk = globSync('{bench,bin,bootstrap,packaging,scripts,src,test}/**/*.{test,spec}.*', {
  cwd: root,
}).sort();

/** The files that an npm script runs. A file that belongs to two projects appears twice. */
async function filesOf(script: string): Promise<string[]> {
  const command: string = JSON.parse(read('package.json')).scripts[script];
  expect(command).toMatch(/vitest run$/);
  const list = command.replace(/vitest run$/, '"$0" "$1" list --filesOnly --json');
  const vitest = join(root, 'node_modules/vitest/vitest.mjs');
  const { stdout } = await promisify(execFile)('sh', ['-c', list, process.execPath, vitest], {
    cwd: root,
  });
  return (JSON.parse(stdout) as { file: string }[]).map(({ file }) => relative(root, file));
}

describe('the npm scripts', () => {
  let inCi: string[];
  let extended: string[];

  beforeAll(async () => {
    inCi = [...(await filesOf('test')), ...(await filesOf('test:ci'))];
    extended = await filesOf('test:extended');
  });

  it('run every test file once, and only the sampled files again', () => {
    expect(onDisk.length).toBeGreaterThan(400);
    expect([...inCi, ...extended].sort()).toEqual([...onDisk, ...SAMPLED.map(pathOf)].sort());
  });

  it('leave a file out of CI only if it is listed as extended', () => {
    const omitted = onDisk.filter((file) => !inCi.includes(file));
    expect(omitted).toEqual(Object.keys(EXTENDED).map(pathOf).sort());
  });

  it('run an equivalent test in CI for every file that is left out', () => {
    const missing = Object.entries(EXTENDED).filter(
      ([omitted, instead]) =>
        !inCi.includes(pathOf(instead)) || (startsDaemons(omitted) && !startsDaemons(instead)),
    );
    expect(missing).toEqual([]);
  });

  it('run the compatibility, upgrade and demo tests in CI', () => {
    const required = onDisk.filter((file) => /compat|upgrade|\/old-|\/demo\./.test(file));
    expect(inCi).toEqual(expect.arrayContaining([...required, pathOf('cluster/versions')]));
  });

  it('include the coverage check of the election, whose failure fails .ci/run', () => {
    expect(read('.ci/run')).toContain('\nnpm run coverage:election || status=1\n');
  });

  it('are called by .ci/run', () => {
    expect(read('.ci/run').match(/npm (?:run )?test\S*/g)).toEqual(['npm test', 'npm run test:ci']);
  });
});

describe('the tier lists', () => {
  it('name only files that exist, each once', () => {
    const listed = [...QUICK, ...CI, ...Object.keys(EXTENDED), ...SAMPLED].map(pathOf).sort();
    expect(listed).toEqual(onDisk.filter((file) => listed.includes(file)));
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
