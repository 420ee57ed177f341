/**
 * Rewrites API errors in terms of the command line. It replaces a route with the command, and a
 * request field with the option that supplied it. It also adds the command's usage line to usage errors.
 * @module
 */

import type { Command } from 'commander';
import { fillPermission } from '../../access/advice.ts';
import { durationText } from '../../base/duration-text.ts';
import { BzzzError, ERRORS } from '../../base/errors.ts';
import { pathOf } from './examples.ts';

export const toCliError = (
  error: BzzzError,
  command: Command,
  argv: readonly string[],
): BzzzError => {
  const named = withCommandName(withOldDaemon(error, command), command);
  const advised = withMissingLogin(withPermission(named, command), command);
  return withUsage(withOptionName(advised, command, argv), command);
};

const CHANGES_USERS = /^(?:user (?:add|edit|remove)|access (?:apply|quorum))$/;

/** The daemon suggests a permission from the route alone. This names the one that the command needs. */
function withPermission(error: BzzzError, command: Command): BzzzError {
  if (error.code !== 'UNAUTHORISED') return error;
  const { scope } = error.details;
  // These commands first read the list, for which `operate` is enough.
  if (scope === 'operate' && CHANGES_USERS.test(pathOf(command))) {
    return changed(error, {
      why: 'only administrators can change the access list',
      hint: 'ask an administrator to run this command',
    });
  }
  if (scope !== 'sign' && scope !== 'decrypt') return error;
  const key: unknown =
    command.registeredArguments[0]?.name() === 'key'
      ? command.args[0]
      : command.getOptionValue('ca');
  // A user's permission cannot contain a key ID.
  if (typeof key !== 'string' || !/^[\w.-]+$/.test(key) || /^[\da-f]{8,}$/.test(key)) return error;
  return changed(error, fillPermission(error, scope, key));
}

/** The client package tries a local socket last, which is not what its user needs to hear about. */
function withMissingLogin(error: BzzzError, command: Command): BzzzError {
  if (error.details.loginMissing !== true) return error;
  if (pathOf(command) === 'access init')
    return changed(error, { hint: 'run this command on each host of the cluster' });
  return changed(error, {
    message: 'you are not logged in',
    why: 'no login, API token or local daemon was found',
  });
}

function withCommandName(error: BzzzError, command: Command): BzzzError {
  const { route } = error.details;
  if (typeof route !== 'string') return error;
  // `rm --purge` needs more rights than `rm`.
  const option = command.getOptionValue('purge') === true ? ' --purge' : '';
  const message = error.message.replace(route, `\`${nameOf(command)}${option}\``);
  return message === error.message ? error : changed(error, { message });
}

/**
 * Commands call only routes of their own release, so a daemon that lacks one is older. A path with
 * an empty segment results from an empty argument instead.
 */
function withOldDaemon(error: BzzzError, command: Command): BzzzError {
  const { unknownRoute: path } = error.details;
  if (typeof path !== 'string' || path.split('/').includes('', 1)) return error;
  return new BzzzError(
    'NOT_SUPPORTED',
    `the running daemon is too old for \`${nameOf(command)}\``,
    {
      why: 'it runs an earlier release than this command',
      hint: 'upgrade and restart the daemon',
    },
  );
}

const nameOf = (command: Command): string => `bzzz ${pathOf(command)}`.trim();

/** Returns a usage line, such as `bzzz key share <name> --out <file> [options]`. */
function usageLine(command: Command): string {
  // Everything after `--` is an argument, so the options must come first.
  if (command.usage().includes(' -- ')) return `${nameOf(command)} ${command.usage()}`;
  const shown = command.options.filter(({ hidden }) => !hidden);
  const isGroup =
    command.parent === null || shown.length + command.registeredArguments.length === 0;
  if (command.commands.length > 0 && isGroup) return `${nameOf(command)} <command>`;
  const [needed, others] = [true, false].map((is) =>
    shown.filter((options) => options.mandatory === is),
  );
  return [
    nameOf(command),
    ...command.registeredArguments.map((one) => {
      const name = one.variadic ? `${one.name()}...` : one.name();
      return one.required ? `<${name}>` : `[${name}]`;
    }),
    ...(needed ?? []).map(({ flags }) => flags),
    ...(others?.length === 0 ? [] : ['[options]']),
  ].join(' ');
}

interface Changes {
  readonly message?: string;
  readonly why?: string;
  readonly hint?: string;
}

/** Returns a copy of the error with other texts. */
export function changed(error: BzzzError, changes: Changes): BzzzError {
  const { code, details, cause } = error;
  const why = changes.why ?? error.why;
  return new BzzzError(code, changes.message ?? error.message, {
    ...(why === undefined ? {} : { why }),
    hint: changes.hint ?? error.hint,
    details,
    cause,
  });
}

/**
 * If a usage error has no `why`, sets it to the usage line. Replaces a generic hint with a pointer
 * to the command's `--help`.
 */
function withUsage(error: BzzzError, command: Command): BzzzError {
  const isUsage = error.code === 'BAD_USAGE';
  const isGeneral = isUsage || error.code === 'BAD_REQUEST';
  const why =
    isUsage && error.why === undefined ? { why: `the syntax is ${usageLine(command)}` } : {};
  const isOwn = !isGeneral || error.hint !== ERRORS[error.code].hint;
  return changed(error, {
    ...why,
    ...(isOwn ? {} : { hint: `see \`${nameOf(command)} --help\`` }),
  });
}

/** Request fields whose option has a different name. */
const OPTIONS: Readonly<Record<string, string>> = {
  messageBytes: 'max-message',
  perMinute: 'max-rate',
  requesters: 'requester',
  composition: 'role',
};

const wordOf = (field: string): string =>
  OPTIONS[field] ??
  field.replace(/Ms$/, '').replaceAll(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`);

/** If the daemon rejected a request field, names the option or argument that it came from. */
function withOptionName(error: BzzzError, command: Command, argv: readonly string[]): BzzzError {
  const { field, wants } = error.details;
  if (error.code !== 'BAD_REQUEST' || typeof field !== 'string') return error;
  const last = field.split('.').findLast((part) => !/^\d+$/.test(part)) ?? '';
  const word = wordOf(last);
  const name = namedIn(command, word);
  if (name === undefined) return error;
  const given = name.startsWith('--') ? valueGiven(name, argv) : undefined;
  const inWords = last.endsWith('Ms')
    ? String(wants).replace(/\d+/, (ms) => durationText(Number(ms)))
    : String(wants);
  return changed(error, {
    message: `invalid value${given === undefined ? '' : ` "${given}"`} for ${name}`,
    why: `${name} expects ${inWords}`,
  });
}

function namedIn(command: Command, word: string): string | undefined {
  // The API's field `peer` is the argument `<host>`.
  const argument = word === 'peer' ? 'host' : word;
  if (command.registeredArguments.some((one) => one.name() === argument)) return `<${argument}>`;
  for (let at: Command | null = command; at !== null; at = at.parent) {
    if (at.options.some(({ long }) => long === `--${word}`)) return `--${word}`;
  }
  return undefined;
}

/** Returns the value that the user typed for an option. */
function valueGiven(option: string, argv: readonly string[]): string | undefined {
  const at = argv.findLastIndex((word) => word === option || word.startsWith(`${option}=`));
  const word = argv[at];
  return word === option ? argv[at + 1] : word?.slice(option.length + 1);
}
