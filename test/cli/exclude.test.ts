/** The patterns of `put --exclude`, compared with git's. */
import { execFileSync, spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterAll, describe, expect, it } from 'vitest';
import { checkExcludes, excludeFilter } from '../../src/cli/commands/content/exclude.ts';
import { scanTree } from '../../src/cli/commands/content/local-files.ts';
import { lacks } from '../support/programs.ts';

const home = mkdtempSync(join(tmpdir(), 'bzzz-exclude-'));
afterAll(() => rmSync(home, { recursive: true }));

function treeOf(name: string, files: readonly string[]) {
  const root = join(home, name);
  for (const file of files) {
    mkdirSync(dirname(join(root, file)), { recursive: true });
    writeFileSync(join(root, file), '');
  }
  return async (...patterns: string[]): Promise<string[]> => {
    const found = await scanTree(root, patterns, new AbortController().signal);
    return files.filter((file) => !found.files.some(({ relative }) => relative === file));
  };
}

describe.skipIf(lacks('git'))('--exclude skips the same files as git', () => {
  const FILES = `.env .ENV ... api/.env api/config/.env node_modules/x/a.js web/ui/node_modules/b.js
    certs/site.key certs/old/site.key id.pem a.pyc a.pyd .notes.swp build/out web/build/out a1 a* a-`.split(
    /\s+/,
  );
  const excluded = treeOf('git', FILES);

  it.each([
    ...`.env /.env **/.env api/**/.env api/*/.env **/node_modules node_modules/ **/*.pem certs/** certs/*
      certs/**/*.key *.py[co] *.py[!c] .*.sw? a[0-9] a[[:digit:]] a\\* /build build/ */ web/*/ web/build ** [ [z-a]`
      .split(/\s+/)
      .map((one) => [one]),
    ['*.key', '!certs/site.key'],
    ['!certs/site.key', '*.key'],
    ['certs', '!certs/site.key'],
    ['*', '!*/', '!*.js'],
    ['# secrets\n*.pem \n.env\n'],
  ])('for %j', async (...patterns) => {
    const gitDir = `--git-dir=${join(home, 'repository')}`;
    const options = { cwd: join(home, 'git'), env: { PATH: process.env.PATH, HOME: home } };
    execFileSync('git', [gitDir, 'init', '--quiet'], options);
    writeFileSync(join(home, 'patterns'), `${patterns.join('\n')}\n`);
    const config = `core.excludesFile=${join(home, 'patterns')}`;
    const args = [gitDir, '--work-tree=.', '-c', config, 'check-ignore', '--no-index', ...FILES];
    const { stdout, stderr } = spawnSync('git', args, { ...options, encoding: 'utf8' });
    expect(stderr).toBe('');
    expect(await excluded(...patterns)).toEqual(stdout.split('\n').filter(Boolean));
  });
});

describe('--exclude also skips the name that it spells', () => {
  const FILES = ['[id].key', '#a#', '!b', 'c\\d', 'e ', 'out', 'sub/out', 'u\u0308', 'other'];
  const excluded = treeOf('released', FILES);

  it.each([
    ['[id].*', ['[id].key']],
    ['#*#', ['#a#']],
    ['!b', ['!b']],
    ['c\\d', ['c\\d']],
    ['e ', ['e ']],
    ['./out', ['out']],
    ['out/', ['out', 'sub/out']],
    ['\u00fc', ['u\u0308']],
    ['', []],
  ])('for %j', async (pattern, files) => {
    expect(await excluded(pattern)).toEqual(files);
  });
});

it.each([
  ['app/.env', '.env', '--exclude /.env'],
  ['*.{key,pem}', 'tls/site.pem', "--exclude '*.key' --exclude '*.pem'"],
  ['.env,*.pem', '.env', "--exclude .env --exclude '*.pem'"],
  ['*.key *.pem', 'tls/site.pem', "--exclude '*.key' --exclude '*.pem'"],
  ['tls\\site.pem', 'tls/site.pem', '--exclude tls/site.pem'],
  ['.\\app\\.env', '.env', '--exclude /.env'],
  [join(process.cwd(), 'app/.env'), '.env', '--exclude /.env'],
])('refuses %j, which lets %s through', (pattern, missed, options) => {
  expect(() => checkExcludes('./app/', [pattern], ['.env', 'tls/site.pem'])).toThrow(
    expect.objectContaining({
      code: 'BAD_USAGE',
      message: expect.stringContaining(`does not exclude ${missed}`),
      hint: `write ${options}`,
    }),
  );
});

it('accepts patterns that let nothing through', () => {
  const patterns = ['app/absent', '*.{a,b}', '*.tmp', 'my tls', '[a,b]tls', '# keys, tls\n*.key'];
  expect(() => checkExcludes('app', patterns, ['.env', 'tls/site.pem'])).not.toThrow();
});

it.each([
  ['*/', 'a', 'd/'],
  ['**/', 'a', 'd/e/'],
  ['x/**/', 'x/a', 'x/d/'],
  ['*.d/', 'x/a.d', 'x/b.d/'],
])('%s keeps the file %s, and skips the directory %s', (pattern, ...paths) => {
  expect(paths.map(excludeFilter([pattern]))).toEqual([false, true]);
});
