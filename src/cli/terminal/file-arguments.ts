/**
 * Converts the arguments that name files to the UCXL addresses that the API takes, and converts
 * addresses back for display. An argument is a plain path, a content hash, or an address whose
 * agent (its first name) may be a host name.
 * @module
 */
import { BzzzError, ERRORS, toBzzzError } from '../../base/errors.ts';
import { shellQuote } from '../../base/shell-quote.ts';
import { agentOf } from '../../client/agents.ts';
import { matchesMember, resolveMember } from '../../roster/reference.ts';
import {
  FILE_ROOT,
  isPlainPath,
  normalizePath,
  pathOfAddress,
  toAddress,
  toPattern,
} from '../../ucxl/file-paths.ts';
import type { ControlClient } from './client.ts';
import type { Context } from './context.ts';

/** The help text of an argument that names one file. */
export const FILE_ARGUMENT = 'Path, such as handbook/page.md, or ucxl:// address';

/**
 * Returns the address of one file or record.
 * @throws INVALID_ADDRESS; CONFLICT for an ambiguous host name.
 */
export const addressArgument = async (client: ControlClient, text: string): Promise<string> =>
  isPlainPath(text) ? toAddress(text) : expandHostName(client, text);

/**
 * Like {@link addressArgument}, but a plain path can contain wildcards, and also matches the files
 * below it.
 */
export async function patternArgument(client: ControlClient, text: string): Promise<string> {
  return isPlainPath(text) ? toPattern(text) : expandHostName(client, text);
}

/** Agents with a fixed meaning. A host cannot take one over by choosing it as its name. */
const RESERVED_AGENT = /^(?:self|shared|any|leader|mpc|roster|[ng]-[a-z2-7]{32})$/i;
const AGENT_AND_REST = /^ucxl:\/\/([\w.-]+)(:.*)$/is;
const PEER_ID = /^12D3KooW[1-9A-HJ-NP-Za-km-z]{44}$/;

/** Replaces a host name or peer ID by that host's agent. The daemon reports any other mistake. */
async function expandHostName(client: ControlClient, address: string): Promise<string> {
  const [, host, rest] = AGENT_AND_REST.exec(address) ?? [];
  if (host === undefined || RESERVED_AGENT.test(host)) return address;
  if (PEER_ID.test(host)) return `ucxl://${await agentOf(host)}${rest}`;
  const { members } = await client.invoke('GET /v1/roster').catch((thrown: unknown) => {
    // A token without the `read` scope cannot look up names.
    if (toBzzzError(thrown).code === 'UNAUTHORISED') return { members: [] };
    throw thrown;
  });
  if (!matchesMember(members, host)) return address;
  return `ucxl://${await agentOf(resolveMember(members, host))}${rest}`;
}

/** Returns the agent of a converted argument if it is a name that no host has. */
export function unknownHostIn(address: string): string | undefined {
  const [, agent] = AGENT_AND_REST.exec(address) ?? [];
  return agent === undefined || RESERVED_AGENT.test(agent) ? undefined : agent;
}

/** Inserts a version selector, such as `*~7`, into an address that has none. */
export const withSelector = (address: string, selector: string): string =>
  address.replace(/^ucxl:\/\/[^/]*/i, (names) => `${names}/${selector}`);

/** Returns the plain path of an address if it has one, and otherwise the address. */
export const displayName = (address: string): string => pathOfAddress(address) ?? address;

/** Returns the last name in an argument, or undefined for a content hash or an address without a path. */
export function fileNameOf(text: string): string | undefined {
  if (isPlainPath(text)) return normalizePath(text).normalize('NFC').split('/').findLast(Boolean);
  const path = /^ucxl:\/\/[^/]*\/([^?#]*[^/?#])/i.exec(text)?.[1];
  return path && pathOfAddress(`${FILE_ROOT}/${path}`)?.split('/').at(-1);
}

/** Adds the field `path` to a result whose address has a plain path. */
export function withPath<T extends { readonly address: string }>(
  result: T,
): T & { readonly path?: string } {
  const path = pathOfAddress(result.address);
  return path === undefined ? result : { ...result, path };
}

/** Formats an address as rows for `fields`, preceded by its plain path if it has one. */
export function addressRows(address: string): (readonly [string, string])[] {
  const path = pathOfAddress(address);
  return [...(path === undefined ? [] : [['path', path] as const]), ['address', address]];
}

/** Matches an address in a sentence, but not in a token permission (`write:ADDRESS`). */
const IN_TEXT = new RegExp(`(?<!:)${FILE_ROOT}(?:/[*~^][^/\\s]*)?/[\\w./-]+(?:\\?siblings)?`, 'g');
/** Matches an address that is an argument in a suggested command. */
const IN_COMMAND = new RegExp(`(?<= )('?)(${FILE_ROOT}/[\\w./-]+)\\1`, 'g');

const CHECK_PATH = 'check the path with `bzzz ls`';
export const NO_WILDCARDS = 'specify a file or a directory; this command does not expand "*"';

/** Replaces addresses with their plain paths in an error, except with `--json` or `--full`. */
export function withPlainPaths(context: Context, thrown: unknown): unknown {
  const { code, message, why, hint, details, cause } = toBzzzError(thrown);
  const isAboutSyntax = code === 'INVALID_ADDRESS';
  const hasAddress = `${message} ${why} ${hint}`.includes(FILE_ROOT);
  if (context.json || context.full || isAboutSyntax || !hasAddress) return thrown;
  const plain = (text: string): string =>
    text.replaceAll(IN_TEXT, (address) => displayName(address.replace('?siblings', '')));
  // The daemon sends the default reason. Any other means that the cause is known.
  const isAbsent =
    code === 'NOT_FOUND' &&
    (why ?? ERRORS.NOT_FOUND.means) === ERRORS.NOT_FOUND.means &&
    message.startsWith(`no record found at ${FILE_ROOT}/`);
  const check = plain(message).includes('*') ? NO_WILDCARDS : CHECK_PATH;
  const advice = isAbsent ? check : hint;
  return new BzzzError(code, plain(message), {
    ...(why === undefined ? {} : { why: plain(why) }),
    hint: advice.replaceAll(IN_COMMAND, (_all, _quote, address) =>
      shellQuote(displayName(address)),
    ),
    details,
    cause,
  });
}
