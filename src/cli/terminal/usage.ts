/**
 * Handles the arguments around the command parser. It accepts the usual spellings of help and
 * version, and turns commander's errors into messages that suggest the closest valid command or
 * option.
 * @module
 */

import { type Command, CommanderError } from 'commander';
import { BzzzError, toBzzzError } from '../../base/errors.ts';
import { nearest } from '../../config/nearest.ts';
import { toCliError } from './cli-error.ts';
import { namesOf, pathOf } from './examples.ts';
import { synonymOf } from './suggestions.ts';

const VERSION = new Set(['-v', '-V', '--version']);

/** Replaces `--version` by `version`, and `help key create` by `key create --help`. */
export function normalizeArgs(argv: readonly string[], program: Command): readonly string[] {
  return argv[0] === 'help' ? helpArgs(argv.slice(1), program) : withVersionCommand(argv);
}

/** Replaces `--version` by `version` if it comes first, or if there are only options. */
export function withVersionCommand(argv: readonly string[]): readonly string[] {
  const at = argv.findIndex((word) => VERSION.has(word));
  const isCommand = at === 0 || (at > 0 && argv.every((word) => word.startsWith('-')));
  return isCommand ? ['version', ...argv.filter((_, i) => i !== at)] : argv;
}

/**
 * Converts the words after `help` to arguments that end in `--help`. An unknown command name is
 * passed on, so that the parser reports it. The arguments of a known command are dropped.
 */
function helpArgs(topic: readonly string[], program: Command): readonly string[] {
  const path: string[] = [];
  let command = program;
  for (const word of topic.filter((one) => !one.startsWith('-'))) {
    const next = command.commands.find((one) => namesOf(one).includes(word));
    if (next === undefined) {
      if (command.registeredArguments.length === 0) return [...path, word];
      break;
    }
    path.push(word);
    command = next;
  }
  return [...path, '--help'];
}

/** Returns the most specific existing command that `argv` names. */
function commandIn(program: Command, argv: readonly string[]): Command {
  let command = program;
  for (const word of argv) {
    // The parser has stored the words that it read, unless it failed at an option. In `host ls`,
    // it never got to `ls`.
    if (word !== (command.args[0] ?? word)) continue;
    command = command.commands.find((one) => namesOf(one).includes(word)) ?? command;
  }
  return command;
}

/** Converts any error of a command into the form that is shown to the user. */
export function usageError(thrown: unknown, program: Command, argv: readonly string[]): BzzzError {
  const typed = commandIn(program, argv);
  return toCliError(asError(thrown, typed, argv), typed, argv);
}

const helpOf = (typed: Command): string => `see \`${`bzzz ${pathOf(typed)}`.trim()} --help\``;

/** Matches a typographic dash that a web page or word processor substituted for hyphens. */
const LONG_DASH = /^[\u2010-\u2015\u2212]+(?=[a-z])/i;

/** Converts commander's errors to BAD_USAGE, with the closest valid word in the hint. */
function asError(thrown: unknown, typed: Command, argv: readonly string[]): BzzzError {
  if (!(thrown instanceof CommanderError)) return toBzzzError(thrown);
  if (thrown.code === 'commander.help') {
    const below = typed.parent === null ? '' : ` after \`${pathOf(typed)}\``;
    return new BzzzError('BAD_USAGE', `missing command${below}`);
  }
  const dashed = argv.find((word) => LONG_DASH.test(word));
  if (dashed !== undefined) {
    return new BzzzError('BAD_USAGE', `${dashed} starts with a typographic dash`, {
      why: 'options start with hyphens, which some programs replace when you copy text',
      hint: `use ${dashed.replace(LONG_DASH, '--')}`,
    });
  }
  // Commander reports a missing required option first, even if it is present but misspelled.
  const option = typed.args.find((word) => /^-./.test(word));
  const isOption =
    thrown.code === 'commander.unknownOption' ||
    thrown.code === 'commander.missingMandatoryOptionValue';
  if (isOption && option !== undefined) return unknownOption(option, typed);
  const word = typed.args[0] ?? '';
  const isCommand = ['commander.unknownCommand', 'commander.excessArguments'].includes(thrown.code);
  if (isCommand && typed.commands.length > 0) {
    const names = typed.createHelp().visibleCommands(typed);
    return unknown('command', word, names.flatMap(namesOf), typed);
  }
  // Commander would quote the words, and these values are secret.
  const isSecret = typed.args.some((one) => /\bbzzz(?:1|-join1|-token1|-login1)/i.test(one));
  if (thrown.code === 'commander.excessArguments' && isSecret) {
    return new BzzzError('BAD_USAGE', 'too many arguments', {
      hint: 'if the value was wrapped onto several lines, put it in quotes',
    });
  }
  const [first = ''] = thrown.message.replace(/^error: /, '').split('\n');
  return new BzzzError('BAD_USAGE', first);
}

function unknownOption(word: string, typed: Command): BzzzError {
  const [flag = word] = word.split('=', 1);
  const known = [typed, typed.parent, typed.parent?.parent].flatMap((one) => one?.options ?? []);
  const names = known.flatMap(({ long, hidden }) => (hidden ? [] : (long ?? [])));
  const program = typed.opts().exec === undefined ? '-- PROGRAM' : '--exec PROGRAM --';
  const runsProgram =
    typed.opts().exec !== undefined || ['leader run', 'lock'].includes(pathOf(typed));
  if (runsProgram && nearest(flag, names) === undefined) {
    return new BzzzError('BAD_USAGE', `unknown option '${flag}'`, {
      why: 'bzzz parses all options before -- as its own',
      hint: `to pass the option to the program, put it after --, as in ${program} ${flag}`,
    });
  }
  if (flag === '--may' && pathOf(typed) === 'user edit') {
    return new BzzzError('BAD_USAGE', `unknown option '${flag}'`, {
      why: "`bzzz user edit` keeps the user's other permissions",
      hint: 'use --add PERMISSIONS or --remove PERMISSIONS',
    });
  }
  return unknown('option', flag, names, typed);
}

/** These are deliberately not aliases, because each could mean either of two different commands. */
const KEY_DELETION: ReadonlySet<string> = new Set([
  'key delete',
  'key del',
  'key remove',
  'key rm',
  'key revoke',
  'key drop',
]);
const KEY_DELETION_HINT =
  'use `bzzz key retire NAME` to retire a key permanently, or `bzzz key forget NAME` to remove a key for which this host holds no share';

function unknown(
  what: 'command' | 'option',
  word: string,
  known: readonly string[],
  typed: Command,
): BzzzError {
  const synonym = what === 'command' ? synonymOf(typed, typed.args) : undefined;
  const meant = synonym === undefined ? nearest(word, known) : `\`bzzz ${synonym}\``;
  const scope = typed.parent === null ? 'bzzz' : `\`bzzz ${pathOf(typed)}\``;
  const runsProgram = typed.registeredArguments.some((one) => one.name() === 'program');
  const help = runsProgram
    ? `if the option is for the program, put \`--\` before it, or ${helpOf(typed)}`
    : helpOf(typed);
  const hint = meant === undefined ? help : `did you mean ${meant}? If not, ${help}`;
  return new BzzzError('BAD_USAGE', `unknown ${what} '${word}'`, {
    why: `${scope} has no such ${what}`,
    hint: KEY_DELETION.has(`${pathOf(typed)} ${word}`) ? KEY_DELETION_HINT : hint,
  });
}
