/**
 * Checks that docs/reference/cli.md lists every command and exit code, and that
 * docs/reference/settings.md lists every setting.
 */
import type { Command } from 'commander';
import { describe, expect, it } from 'vitest';
import { currentPage, generatedPage } from '../../scripts/generate/settings.ts';
import { ERRORS, type ErrorCode } from '../../src/base/errors.ts';
import { buildProgram } from '../../src/cli/run.ts';
import { SETTING_LIST } from '../../src/config/config.ts';
import { readPage } from '../support/pages.ts';

const text = readPage('docs/reference/cli.md');

const silent = { write: () => true };
const program = await buildProgram(() => async () => undefined, {
  out: silent,
  err: silent,
  env: {},
  stdin: (async function* () {})(),
});

/** Returns the full names of all visible commands below `parent`, such as `key create`. */
const commandsOf = (parent: Command): string[] =>
  parent
    .createHelp()
    .visibleCommands(parent)
    .filter((command) => command.name() !== 'help')
    .flatMap((command) => [
      command.name(),
      ...commandsOf(command).map((child) => `${command.name()} ${child}`),
    ]);

it('docs/reference/settings.md lists the current settings; `npm run generate settings` updates it', () => {
  expect(currentPage()).toBe(generatedPage());
  const variables = [...currentPage().matchAll(/^\| `((?:BZZZ|RUSTLE)_\w+)` \|/gm)];
  expect(variables.length).toBeGreaterThan(25);
  expect(variables.map(([, name]) => name)).toEqual(SETTING_LIST.map(([, { env }]) => env));
});

describe('docs/reference/cli.md', () => {
  it('names every command', () => {
    const commands = commandsOf(program);
    expect(commands).toEqual(expect.arrayContaining(['leader', 'status', 'roster recover']));
    expect(commands.filter((name) => !new RegExp(`\`${name}[ \`]`).test(text))).toEqual([]);
  });

  it('has the same exit codes as the error catalog', () => {
    const rows = [...text.matchAll(/^\| `([A-Z_]+)` \| (\d+) \|/gm)];
    expect(rows.length).toBeGreaterThan(5);
    for (const [, code, exit] of rows) {
      expect(ERRORS[code as ErrorCode]?.exit, code).toBe(Number(exit));
    }
  });
});
