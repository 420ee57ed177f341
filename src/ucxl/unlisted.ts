/**
 * Explains why a search does not find built-in records. They are stored in the DHT under the hash of
 * their address, so no host has an index or a feed of them.
 * @module
 */

import { BzzzError, toBzzzError } from '../base/errors.ts';
import { type Address, ANY, series } from './address.ts';
import { parse } from './parse.ts';

interface Unlisted {
  readonly agent: RegExp;
  readonly role: string;
  readonly what: string;
  readonly hint: string;
}

const ANNOUNCEMENTS: Unlisted = {
  agent: /^(?:n-|self$)/,
  role: 'node',
  what: 'announcements',
  hint: 'run `bzzz peers` to list the hosts, or `bzzz events --follow` to follow them',
};

/** No file can have one of these agents. */
const IN_DHT: readonly Unlisted[] = [
  {
    agent: /^mpc$/,
    role: 'sign',
    what: 'signatures',
    hint: 'run `bzzz resolve ADDRESS` with the address that signing returned; `bzzz session ls` lists recent requests, and `bzzz events --follow` reports new ones',
  },
  {
    agent: /^mpc$/,
    role: 'session',
    what: 'session records',
    hint: 'run `bzzz session ls` to list the sessions, or `bzzz events --follow` to follow them',
  },
  {
    agent: /^g-[a-z2-7]{32}$/,
    role: 'group',
    what: 'key certificates',
    hint: 'run `bzzz key ls --json` to list the keys with their addresses',
  },
  {
    agent: /^roster$/,
    role: 'chain',
    what: 'roster entries',
    hint: 'run `bzzz roster history` to list the entries',
  },
  {
    agent: /^leader$/,
    role: 'slurp',
    what: 'election results',
    hint: 'run `bzzz leader --history` to list the leaders, or `bzzz events --follow` to follow them',
  },
];

/** `list` includes announcements. */
export type Search = 'list' | 'watch';

/** Returns the kind of record, if the pattern can match no file. */
function onlyKind({ agent, role, task, path }: Address): Unlisted | undefined {
  if (role === 'node' && task === 'registry' && path === 'self' && ANNOUNCEMENTS.agent.test(agent))
    return ANNOUNCEMENTS;
  const kinds = IN_DHT.filter((one) => one.agent.test(agent));
  return kinds.find((one) => one.role === role) ?? kinds[0];
}

const explanation = ({ what, hint }: Unlisted) => ({
  why: `${what} are built-in records, which are read by their exact address`,
  hint,
});

/** @throws NOT_SUPPORTED if the pattern can match only built-in records that the search omits. */
export function requireSearchable(pattern: Address, search: Search): void {
  const kind = onlyKind(pattern);
  if (kind === undefined || (kind === ANNOUNCEMENTS && search === 'list')) return;
  throw new BzzzError('NOT_SUPPORTED', `cannot ${search} ${series(pattern)}`, explanation(kind));
}

/** Returns a rejection handler for a read of an address's versions or links. */
export const explainUnversioned =
  (address: string) =>
  (thrown: unknown): never => {
    const kind = toBzzzError(thrown).code === 'NOT_FOUND' && onlyKind(parse(address));
    if (!kind) throw thrown;
    throw new BzzzError('NOT_FOUND', `${address} has no versions or links`, explanation(kind));
  };

/**
 * Returns a warning for a pattern that can match files, but seems to be meant for built-in records.
 * @param isEmpty whether the search found nothing.
 */
export function unlistedWarning(
  { agent, role, path }: Address,
  search: Search,
  isEmpty = false,
): string | undefined {
  // No built-in record has a path such as `notes/**`.
  const isAnyRecord = path === 'result' || (isEmpty && /^\*\*?$/.test(path));
  const wanted = role === ANY && isAnyRecord ? 'sign' : role;
  const kind = (search === 'list' ? IN_DHT : [...IN_DHT, ANNOUNCEMENTS]).find(
    (one) =>
      one.role === wanted && (agent === ANY || (one === ANNOUNCEMENTS && one.agent.test(agent))),
  );
  return kind && `built-in records such as ${kind.what} are not included; ${kind.hint}`;
}

/** A stream has no place for warnings, so its client derives them. */
export function watchWarnings(text: string): readonly string[] {
  let pattern: Address;
  try {
    pattern = parse(text);
  } catch {
    return []; // The host reports the invalid pattern.
  }
  const warning = onlyKind(pattern) === undefined && unlistedWarning(pattern, 'watch');
  return warning ? [warning] : [];
}
