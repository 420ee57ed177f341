/** Tests the generated files of the Debian package, and its systemd unit. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Command } from 'commander';
import { expect, it } from 'vitest';
import { manualPage } from '../../scripts/package/manual.ts';
import { buildProgram } from '../../src/cli/run.ts';
import { examplesOf, pathOf } from '../../src/cli/terminal/examples.ts';
import { normalizeArgs } from '../../src/cli/terminal/usage.ts';

const io = { out: process.stdout, err: process.stderr, stdin: process.stdin, env: {} };
const program = await buildProgram(() => async () => undefined, io);

it('the manual page has every command and every option', () => {
  const page = manualPage(program, '1.2.3').replaceAll('\\-', '-');
  const shown = (command: Command): readonly Command[] =>
    command
      .createHelp()
      .visibleCommands(command)
      .filter((c) => c.name() !== 'help');
  const all = (command: Command, path: string): void => {
    for (const { flags } of command.options.filter((o) => !o.hidden)) {
      const name = flags.split(' ').find((word) => word.startsWith('--')) ?? flags;
      expect(page, `${path}${name}`).toMatch(new RegExp(`^\\.B .*${name}\\b`, 'm'));
    }
    for (const child of shown(command)) {
      const name = `${path}${child.name()}`;
      expect(page).toMatch(new RegExp(`^\\.B ${name}(?: |$)`, 'm'));
      all(child, `${name} `);
    }
  };
  expect(shown(program).length).toBeGreaterThan(20);
  all(program, '');
});

it('every command has examples, and they all parse', async () => {
  const quiet = { write: () => true };
  const leaves = (command: Command): readonly Command[] => [
    ...(command.commands.length === 0 || command.registeredArguments.length > 0 ? [command] : []),
    ...command
      .createHelp()
      .visibleCommands(command)
      .filter((child) => child.name() !== 'help')
      .flatMap(leaves),
  ];
  // A new command must call `.examples(...)`.
  const bare = leaves(program).filter((command) => examplesOf(command).length === 0);
  expect(bare.map(pathOf)).toEqual([]);
  for (const command of leaves(program)) {
    for (const example of examplesOf(command)) {
      const one = await buildProgram(() => async () => undefined, {
        ...io,
        out: quiet,
        err: quiet,
      });
      expect(example.startsWith(`bzzz ${pathOf(command)}`), example).toBe(true);
      const typed = (example.replace(/ < \S+$/, '').match(/"[^"]*"|\S+/g) ?? []).map((word) =>
        word.replaceAll('"', ''),
      );
      const words = normalizeArgs(typed.slice(1), one);
      await expect(one.parseAsync([...words], { from: 'user' }), example).resolves.toBeDefined();
    }
  }
});

it('the service restarts without limit, supports reload, and keeps shares out of swap', () => {
  const unit = readFileSync(join(import.meta.dirname, '../../packaging/bzzz.service'), 'utf8');
  // By default systemd gives up after five starts within ten seconds.
  for (const line of [
    ...['Restart=on-failure', 'RestartSec=5', 'StartLimitIntervalSec=0'],
    ...['ExecReload=/bin/kill -HUP $MAINPID', 'MemorySwapMax=0', 'LimitCORE=0'],
  ]) {
    expect(unit).toContain(`\n${line}\n`);
  }
});
