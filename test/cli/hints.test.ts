/**
 * Checks the hints in error messages. Users run them verbatim, so no hint may change files, owners
 * or processes, and every command in a hint must be valid and complete.
 */

import { readdirSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { describe, expect, it } from 'vitest';
import { ERRORS } from '../../src/base/errors.ts';
import { withoutSudo } from '../../src/base/hints.ts';
import { shellQuote } from '../../src/base/shell-quote.ts';
import { pages, readPage } from '../support/pages.ts';
import { isBare, MISSING_ARGUMENT, usageError } from '../support/usage-error.ts';

const root = resolve(import.meta.dirname, '../..');

interface Text {
  readonly file: string;
  readonly code: string;
}

/** The source files without comments. Any remaining string may be shown to a user. */
const texts: readonly Text[] = ['src', 'bootstrap'].flatMap((folder) =>
  readdirSync(join(root, folder), { recursive: true, encoding: 'utf8' })
    .filter((name) => name.endsWith('.ts'))
    .map((name) => {
      const code = readFileSync(join(root, folder, name), 'utf8');
      return {
        file: `${folder}/${name}`,
        code: code.replace(/\/\*[\s\S]*?\*\/|^\s*\/\/.*$/gm, ''),
      };
    }),
);

/** The commands of warnings are plain strings, which get their backticks at run time. */
const withQuotedFixes = (code: string): string =>
  code.includes('/base/warning.ts') ? code.replaceAll(/'(bzzz [a-z][^'`]*\w)'/g, '`$1`') : code;

/**
 * Returns the text to check. Help texts mention other commands by name, so only their hints count,
 * including those that continue on further lines.
 */
const hintsOf = ({ file, code }: Text): string =>
  file.startsWith('src/cli/commands/')
    ? (code.match(/^.*hint.*(?:(?<=[:=+(])\n.*|\n\s*[?:] .*)*/gim) ?? []).join('\n')
    : withQuotedFixes(code);

/**
 * All commands in backticks, from strings and templates. A placeholder becomes `X`. A `why` template
 * that starts with the program's name is a sentence, not a command.
 */
const commands = texts.flatMap(({ file, code }) =>
  [...hintsOf({ file, code }).matchAll(/(?<!why: )\\?`(bzzz [a-z][^`\\]*)\\?`/g)].map(
    ([, text = '']) => ({
      file,
      command: text.replaceAll(/\$\{(?:[^{}]|\{[^{}]*\})*\}/g, 'X'),
    }),
  ),
);

describe('hints', () => {
  it('name existing commands with all required arguments', async () => {
    expect(commands.length).toBeGreaterThan(60);
    const wrong: string[] = [];
    for (const { file, command } of commands) {
      const reason = await usageError(
        command
          .replace(/ (?:<|>>) \S+$/, '')
          .split(' ')
          .slice(1),
      );
      if (isBare(command) && MISSING_ARGUMENT.test(reason ?? '')) continue;
      if (reason !== undefined) wrong.push(`${file}: ${command}: ${reason}`);
    }
    expect(wrong).toEqual([]);
  });

  it('have no command that changes files, owners or processes', () => {
    // `bzzz rm` only unpins the member's own content. Root may run bzzz or give a user access.
    const harmful =
      /['"`](?:[^'"\n]*[\s:;`])?(?<!bzzz )(?:chmod|chown|rm|mv|dd|kill|sudo(?! (?:bzzz|-u bzzz|adduser|systemctl (?:status|start) bzzz)\b)|truncate) +[^\s=(]/;
    const lines = texts.flatMap(({ file, code }) =>
      code.split('\n').flatMap((line) => (harmful.test(line) ? [`${file}: ${line.trim()}`] : [])),
    );
    expect(lines).toEqual([]);
    expect(harmful.test('hint: `chmod 700 /tmp`,')).toBe(true);
    expect(harmful.test("hint: 'stop it: kill 1',")).toBe(true);
    expect(harmful.test("hint: 'as root: sudo reboot',")).toBe(true);
    expect(harmful.test("hint: 'see `bzzz keys`, then rm KEY',")).toBe(true);
  });

  it('pipe recovery keys into commands that run on a host, as do the help and the docs', () => {
    const fromFile =
      /(?:recovery unlock|snapshot restore|key recover|(?:sudo|ssh \S+) bzzz)\b(?:[^`'"\n]|(?<=\\)\n)*? (?:-i|--identity)[ =](?!-(?![\w.]))[^\s`]+/g;
    const docs = [...pages(), 'SECURITY.md'].map((file) => ({ file, code: readPage(file) }));
    const found = [...texts, ...docs].flatMap(({ file, code }) =>
      (code.match(fromFile) ?? []).map((command) => `${file}: ${command}`),
    );
    expect(found).toEqual([]);
    expect('bzzz recovery unlock -i attic.key'.match(fromFile)).toHaveLength(1);
    expect('bzzz key recover ca \\\n  --from lab.snap --identity KEY'.match(fromFile)).toHaveLength(
      1,
    );
  });

  it('never install the output of `recovery show`, nor do the steps and the docs', () => {
    const reused = /recovery show(?: --?\w+)*['"]? *[>|]|output\s+of\s+\\?`[^`]*recovery show/g;
    const docs = [...pages(), 'SECURITY.md'].map((file) => ({ file, code: readPage(file) }));
    expect(
      [...texts, ...docs].filter(({ code }) => code.match(reused)).map(({ file }) => file),
    ).toEqual([]);
    for (const text of [
      'sudo bzzz recovery show > hosts.txt',
      "ssh attic 'bzzz recovery show' | bzzz recovery set -",
      'Use the saved output of\n`bzzz recovery show`',
    ])
      expect(text.match(reused), text).toHaveLength(1);
  });

  it('send the recovery keys and backups of other hosts to a machine outside the cluster', () => {
    const gathers =
      /`bzzz (?:offline \w|snapshot rehearse|backup verify FILE\.\.\.|recovery keygen \S+ --out)|(?:create [^`]*|needs [^`]*)\\?`bzzz recovery keygen|holders' recovery keys|add recovery keys|(?:with|specify) a reader's recovery key|for each recovery key|full bzzz package/;
    const found = texts.flatMap(({ file, code }) =>
      code.split('\n').flatMap((line) => (gathers.test(line) ? `${file}: ${line.trim()}` : [])),
    );
    expect(found.length).toBeGreaterThan(12);
    expect(found.filter((line) => !/OFF_CLUSTER|trusted machine/.test(line))).toEqual([]);
  });

  it('never ask for a recovery key by its recipient, which a faulty host can choose', () => {
    const asking = texts.filter(({ code }) => /hint:\s.*\$\{[\w.]*recipient\}/.test(code));
    expect(asking.map(({ file }) => file)).toEqual([]);
  });

  it('use sudo only in the form that is adapted to a temporary cluster', () => {
    const remaining = texts.flatMap(({ file, code }) =>
      (withoutSudo(code).match(/\bsudo\W+(?:-\w+ )*bzzz\b/g) ?? []).map(() => file),
    );
    // These two hints are about the packaged service.
    expect(remaining.sort()).toEqual([
      'src/cli/commands/local-node.ts',
      'src/cli/terminal/local-daemon.ts',
    ]);
  });

  it('advise a login in the words that are adapted to a login file', () => {
    const copies = texts.filter(({ code }) => /`bzzz login(?: LINK\\?`|\\?` again)/.test(code));
    // New hints import the constants. The other texts here address callers who have no login.
    expect(copies.map(({ file }) => file).sort()).toEqual([
      'src/base/hints.ts',
      'src/cli/commands/users/show.ts',
      'src/mpc/request-errors.ts',
      'src/status/doctor/start-rules.ts',
    ]);
  });

  it('exist for every error code except an interruption', () => {
    const without = Object.entries(ERRORS).filter(([, { hint }]) => hint === '');
    expect(without.map(([code]) => code)).toEqual(['INTERRUPTED']);
  });
});

describe('shellQuote', () => {
  it.each([
    ['/srv/bzzz-1.0', '/srv/bzzz-1.0'],
    ['/srv/my files', "'/srv/my files'"],
    ["/it's; reboot", String.raw`'/it'\''s; reboot'`],
    ['ucxl://a:b@c:d?stale=true&x', "'ucxl://a:b@c:d?stale=true&x'"],
    ['$(id)', "'$(id)'"],
    ['', "''"],
  ])('%s', (text, word) => {
    expect(shellQuote(text)).toBe(word);
  });
});
