/**
 * Decides what `-` means as an output file. It is standard output if the command can write its
 * result there, and is otherwise refused before the command does any work. It never names a file.
 * @module
 */
import type { Command } from 'commander';
import { BzzzError } from '../../base/errors.ts';
import { pathOf } from './examples.ts';

/** The commands that print their result unless `--out` is given. */
const PRINT_BY_DEFAULT: ReadonlySet<string> = new Set([
  'invite',
  'key export',
  'token certificate',
  'token create',
  'token rotate',
]);

/** The commands that need a file, with the reason. It is their `--out`, or else their argument. */
const NEED_FILE: ReadonlyMap<string, string> = new Map([
  ['audit archive', 'the archive is read back and verified before any entry is deleted'],
  ['bundle', "standard output receives the list of the bundle's contents"],
  ['key share', 'the daemon erases its copy of the share, so the share must be on disk first'],
  ['session show', 'the message may be binary, and may come with a second file'],
  ['user add', 'the private key must be on disk before the hosts accept it'],
  ['user edit', 'the private key must be on disk before the hosts accept it'],
]);

export const notToStdout = (subject: string, why: string): BzzzError =>
  new BzzzError('BAD_USAGE', `${subject} cannot write its file to standard output`, {
    why,
    hint: 'specify a file instead of -; for a file with that name, use ./-',
  });

/**
 * Removes `--out -` from a command that prints by default. Commands that are not listed above
 * handle `-` themselves, or else `writeOutput` refuses it.
 * @throws BAD_USAGE if the command needs a file.
 */
export function resolveDashOutput(command: Command): void {
  const name = pathOf(command);
  const hasOption = command.options.some(({ long }) => long === '--out');
  if ((hasOption ? command.getOptionValue('out') : command.args[0]) !== '-') return;
  const why = NEED_FILE.get(name);
  if (why !== undefined) throw notToStdout(`\`bzzz ${name}\``, why);
  if (PRINT_BY_DEFAULT.has(name)) command.setOptionValue('out', undefined);
}
