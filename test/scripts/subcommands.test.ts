/** Tests the command lines of `npm run generate`, `npm run sim` and `npm run bench`. */
import { globSync, readFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { projectRoot, run } from '../support/cluster.ts';

const script = (name: string, ...args: string[]) =>
  run(process.execPath, [join(projectRoot, `scripts/${name}.ts`), ...args]);

const files = (...patterns: string[]): string[] => globSync(patterns, { cwd: projectRoot });

const textOf = (...patterns: string[]): string =>
  files(...patterns)
    .map((file) => readFileSync(join(projectRoot, file), 'utf8'))
    .join('\n');

async function namesOf(name: string): Promise<readonly string[]> {
  const { code, stdout } = await script(name, '--help');
  expect(code).toBe(0);
  return stdout.match(/(?<=^ {2})[a-z]\S+/gm) ?? [];
}

describe.each(['generate', 'sim', 'bench'])('npm run %s', { timeout: 60_000 }, (name) => {
  it('lists every name that the docs use', async () => {
    const mention = new RegExp(`(?<=npm run ${name} (?:-- )?)[a-z][a-z-]+`, 'g');
    const used = textOf('CONTRIBUTING.md', '{docs,src,test}/**/*.md').match(mention) ?? [];
    expect(used.length).toBeGreaterThan(0);
    expect(await namesOf(name)).toEqual(expect.arrayContaining(used));
  });

  it('rejects an unknown name', async () => {
    const { code, stderr } = await script(name, 'constructor');
    expect(code).toBe(2);
    expect(stderr).toMatch(/^error: unknown \w+ "constructor"\nhint: choose from [\w-]+, /m);
  });
});

it('offers every program in bench/ that takes options, and none that is missing', async () => {
  const names = await namesOf('bench');
  const all = files('bench/*.ts').map((file) => basename(file, '.ts'));
  const programs = all.filter((name) => textOf(`bench/${name}.ts`).includes('parseArgs('));
  expect(names.filter((name) => !all.includes(name))).toEqual([]);
  expect(programs.filter((name) => !names.includes(name))).toEqual([]);
});

it("prints a benchmark's options without running it", async () => {
  expect(await script('bench', 'soak', '--help')).toMatchObject({
    code: 0,
    stdout: expect.stringMatching(/^ +--minutes M/m),
  });
});

it('passes the options to a simulator, and rejects unknown ones', { timeout: 60_000 }, async () => {
  expect(await script('sim', 'election', '--seeds', '2')).toMatchObject({
    code: 0,
    stdout: expect.stringMatching(/^2 seeds/),
  });
  expect(await script('sim', 'election', '--sedes', '2')).toMatchObject({
    code: 2,
    stderr: expect.stringMatching(/^error: .*--sedes/m),
  });
});

it('rejects an unknown invariant, which would hide every violation', async () => {
  expect(await script('sim', 'election', '--seeds', '1', '--only', 'E1,NOPE')).toMatchObject({
    code: 2,
    stderr: expect.stringContaining('invalid --only "NOPE"'),
  });
});

it('prints the help of the release script without building', async () => {
  expect(await script('release/build', '--help')).toMatchObject({
    code: 0,
    stdout: expect.stringContaining('--out DIR'),
  });
});
