/**
 * Every option and argument either takes effect, or is refused before the command runs. These are the
 * rules for all commands. A command declares its other conflicts with commander's `conflicts`, or
 * calls `refuseOptions` if they depend on a value.
 * @module
 */
import type { Command, Option } from 'commander';
import { BzzzError } from '../../base/errors.ts';
import type { SharedOptions } from './context.ts';
import { pathOf } from './examples.ts';

/** The arguments that carry data, which may be empty. */
const MAY_BE_EMPTY: ReadonlySet<string> = new Set(['message', 'value', 'program', 'args', 'words']);

/** The commands, with their subcommands, that never act on another host. */
const LOCAL =
  /^(?:daemon|dev|demo|salvage|restore|offline|queue|key passphrase|config (?:show|check)|backup verify|snapshot (?:restore|rehearse))(?: |$)/;

const usage = (message: string, hint: string): BzzzError =>
  new BzzzError('BAD_USAGE', message, { hint });

const empty = (name: string): BzzzError =>
  usage(`${name} is empty`, 'specify a value; in a script, check that its variable is set');

/** The errors quote no values other than durations, since they may be secret. */
function valueError(option: Option, text: string, isList: boolean): BzzzError | undefined {
  const { long = '', flags } = option;
  // The flag of a setting has its own parser, and an empty list overrides the configuration file.
  if (flags.endsWith('<value>')) return undefined;
  // White space is a message like any other.
  if (long === '--message' && text !== '') return undefined;
  if ((isList ? /^[\s,]*$/ : /^\s*$/).test(text)) return empty(long);
  if (!/<(?:duration|time)>/.test(flags) || !/^[\d.]+$/.test(text) || Number(text) === 0)
    return undefined;
  return usage(`${long} ${text} has no unit`, `add a unit, as in ${text}s, ${text}m or ${text}d`);
}

/**
 * Commander accepts a command's options before its subcommand too, and stores them in the command
 * even if the subcommand has the same option.
 */
function checkParentOptions({ parent, options }: Command): void {
  // `audit` passes some on, and checks the others itself.
  if (!parent?.parent || parent.name() === 'audit') return;
  const { long } =
    parent.options
      .filter((one) => !options.some((own) => own.long === one.long))
      .find((one) => parent.getOptionValueSource(one.attributeName()) === 'cli') ?? {};
  if (long !== undefined) throw usage(`${long} cannot be used with a subcommand`, `remove ${long}`);
}

function checkGlobalOptions(command: Command): void {
  const { socket, endpoint, tokenFile, login, dataDir, config } =
    command.optsWithGlobals<SharedOptions>();
  const name = pathOf(command);
  if (LOCAL.test(name)) refuseOptions({ endpoint, tokenFile, login }, `with \`bzzz ${name}\``);
  if (name === 'dev' || name === 'demo')
    refuseOptions({ socket, dataDir, config }, 'with a temporary cluster');
  if (socket !== undefined) refuseOptions({ endpoint, tokenFile, login }, 'with --socket');
  if (login === true) refuseOptions({ tokenFile }, 'with --login');
}

/**
 * Makes `program` refuse empty values, durations without a unit, an option that is given two values,
 * and options of a parent command that do not apply.
 */
export function enforceOptionRules(program: Command): void {
  let mistake: BzzzError | undefined;
  const repeated = new Set<Option>();
  const visit = (command: Command): void => {
    const values = new Map<string, unknown>();
    for (const option of command.options) {
      const attribute = option.attributeName();
      // This listener runs after commander's own, which stores the value.
      command.on(`option:${option.name()}`, (text?: string | null) => {
        const value: unknown = command.getOptionValue(attribute);
        if (typeof text === 'string') mistake ??= valueError(option, text, Array.isArray(value));
        if (typeof value !== 'object' && values.has(attribute) && values.get(attribute) !== value)
          repeated.add(option);
        values.set(attribute, value);
      });
    }
    for (const child of command.commands) visit(child);
  };
  visit(program);
  program.hook('preAction', (_, command) => {
    if (mistake !== undefined) throw mistake;
    for (const option of repeated) {
      // A parent receives the values for a subcommand's list of the same name, as in `backup verify`.
      if (command.options.some((own) => own !== option && own.long === option.long)) continue;
      const name = option.name().replace(/^no-/, '');
      throw option.required
        ? usage(`--${name} is specified more than once`, 'specify only one value')
        : usage(`--${name} is specified in two ways`, 'remove one of the options');
    }
    for (const [i, argument] of command.registeredArguments.entries()) {
      if (!MAY_BE_EMPTY.has(argument.name()) && [command.processedArgs[i]].flat().includes(''))
        throw empty(`the argument ${argument.name().toUpperCase()}`);
    }
    checkParentOptions(command);
    checkGlobalOptions(command);
  });
}

/**
 * Refuses options that would have no effect.
 * @param options maps attribute names, such as `ifVersion`, to their values. Undefined ones are skipped.
 * @param when completes the sentence, as in `with --list`.
 * @throws BAD_USAGE.
 */
export function refuseOptions(options: object, when: string): void {
  const [name] = Object.entries(options).find(([, value]) => value !== undefined) ?? [];
  if (name === undefined) return;
  const flag = `--${name.replaceAll(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`)}`;
  throw usage(`${flag} cannot be used ${when}`, `remove ${flag}`);
}
