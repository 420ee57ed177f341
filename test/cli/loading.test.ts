/** A command line defines only the command that it names, and behaves as if all were defined. */
import { describe, expect, it } from 'vitest';
import { COMMAND_MODULES } from '../../src/cli/commands/index.ts';
import { buildProgram } from '../../src/cli/run.ts';
import { Command, namesOf } from '../../src/cli/terminal/examples.ts';

const io = { out: process.stdout, err: process.stderr, stdin: process.stdin, env: {} };
const act = () => async () => undefined;
const all = await buildProgram(act, io);
const defined = async (line: string) =>
  (await buildProgram(act, io, line.split(' '))).commands.map((command) => command.name());

describe('the index of commands', () => {
  it('lists every name and alias that a module defines', async () => {
    for (const [names, load] of COMMAND_MODULES) {
      const program = new Command('bzzz');
      (await load())(program, act);
      expect(program.commands.flatMap(namesOf)).toEqual(names);
    }
  });

  it.each([
    'key ls',
    'key --help',
    '--json -q key ls',
    '--data-dir status key ls',
    '--data-dir=status key sign',
  ])('defines only the named command for `%s`', async (line) => {
    expect(await defined(line)).toEqual(['key']);
  });

  it.each(['', '--help key', 'help key', 'kye ls', '--jsno key', '--json', 'completion bash'])(
    'defines all commands for `%s`',
    async (line) => expect(await defined(line)).toHaveLength(all.commands.length),
  );

  it.each(['--help', '-h', 'help'])('defines no command for `%s`', async (line) => {
    expect(await defined(line)).toEqual([]);
  });

  it('gives a command the same help whether or not the others are defined', async () => {
    for (const command of all.commands) {
      const alone = await buildProgram(act, io, [command.name(), '--help']);
      const same = alone.commands.find((one) => one.name() === command.name());
      expect(same?.helpInformation()).toBe(command.helpInformation());
    }
  });
});
