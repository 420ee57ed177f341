/** The patterns of `put --exclude`, compared with git's. */
import { execFileSync, spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterAll, describe, expect, it } from 'vitest';
import {
  directoryWildcards,
  excludeFilter,
  excludeMistakes,
} from '../../src/cli/commands/content/exclude.ts';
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
      certs/**/*.key *.py[co] *.py[!c] .*.sw? a[0-9] a[[:digit:]] a\\* /build build/ web/build ** [ [z-a]`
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

describe('--exclude still skips what release 0.4 did', () => {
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

it('warns about a pattern that would exclude a file in tar or a shell', () => {
  const patterns = ['app/.env', '*.{key,pem}', 'app/absent', '*.{a,b}', '*.tmp'];
  expect(excludeMistakes('./app/', patterns, ['.env', 'tls/site.pem'])).toEqual([
    '--exclude app/.env does not exclude .env; write --exclude /.env',
    "--exclude '*.{key,pem}' does not exclude tls/site.pem; write --exclude '*.key' --exclude '*.pem'",
  ]);
});

it.each([
  ['.env,*.pem', ".env; write --exclude .env --exclude '*.pem'"],
  ['*.key *.pem', "tls/site.pem; write --exclude '*.key' --exclude '*.pem'"],
  ['tls\\site.pem', 'tls/site.pem; write --exclude tls/site.pem'],
  ['.\\app\\.env', '.env; write --exclude /.env'],
  [join(process.cwd(), 'app/.env'), '.env; write --exclude /.env'],
  ['my tls', undefined],
  ['[a,b]tls', undefined],
  ['# keys, tls\n*.key', undefined],
])('checks what %j was meant to exclude', (pattern, advice) => {
  const warnings = excludeMistakes('app', [pattern], ['.env', 'tls/site.pem']);
  expect(warnings.map((one) => one.split(' does not exclude ')[1])).toEqual(advice ? [advice] : []);
});

it.each([
  ['*/', 'a', 'd/a'],
  ['**/', 'a', 'd/e/a'],
  ['x/**/', 'x/a', 'x/d/a'],
  ['*.d/', 'x/a.d', 'x/b.d/a'],
])('warns that %s skips the file %s, and offers a pattern that keeps it', (pattern, ...paths) => {
  const warnings = directoryWildcards([pattern, 'build/', '**/build/', '!*/', '*.key']);
  const offered = warnings.map((text) => text.split("'").at(-2)!);
  expect(offered).toHaveLength(1);
  expect(paths.map(excludeFilter([pattern]))).toEqual([true, true]);
  expect(paths.map(excludeFilter(offered))).toEqual([false, true]);
});
