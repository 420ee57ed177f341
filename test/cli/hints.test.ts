/**
 * People type a hint as it stands. So no hint changes files, owners or processes of the host, and
 * each command that one writes out is complete and right.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { describe, expect, it } from 'vitest';
import { ERRORS } from '../../src/base/errors.ts';
import { shellQuote } from '../../src/base/shell-quote.ts';
import { isBare, MISSING_ARGUMENT, usageError } from '../support/usage-error.ts';

const root = resolve(import.meta.dirname, '../..');

interface Text {
  readonly file: string;
  readonly code: string;
}

/** The code without comments: what is left in quotes may reach a person. */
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

/** The help of a command speaks of others by name; only its hints are for typing. */
const hintsOf = ({ file, code }: Text): string =>
  file.startsWith('src/cli/commands/')
    ? code
        .split('\n')
        .filter((line) => line.includes('hint'))
        .join('\n')
    : code;

/** Commands in backticks, in plain text and in templates; what a template fills in becomes `X`. */
const commands = texts.flatMap(({ file, code }) =>
  [...hintsOf({ file, code }).matchAll(/\\?`(bzzz [a-z][^`\\]*)\\?`/g)].map(([, text = '']) => ({
    file,
    command: text.replaceAll(/\$\{(?:[^{}]|\{[^{}]*\})*\}/g, 'X'),
  })),
);

describe('hints', () => {
  it('name commands that the program has, with all that these need', async () => {
    expect(commands.length).toBeGreaterThan(60);
    const wrong: string[] = [];
    for (const { file, command } of commands) {
      const reason = await usageError(command.split(' ').slice(1));
      if (isBare(command) && MISSING_ARGUMENT.test(reason ?? '')) continue;
      if (reason !== undefined) wrong.push(`${file}: ${command}: ${reason}`);
    }
    expect(wrong).toEqual([]);
  });

  it('have no command that changes files, owners or processes', () => {
    // `bzzz rm` gives up what a member stored itself. Root may use bzzz, and let a user do so.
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

  it('stand beside every code but an interruption', () => {
    const without = Object.entries(ERRORS).filter(([, { hint }]) => hint === '');
    expect(without.map(([code]) => code)).toEqual(['INTERRUPTED']);
  });
});

describe('a word of a shell line', () => {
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
