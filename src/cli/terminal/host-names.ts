/**
 * Chooses display names for hosts. Hosts pick their own names, and cloned machines share one, so an
 * ambiguous name is followed by the end of the peer id.
 * @module
 */
import { BzzzError, toBzzzError } from '../../base/errors.ts';
import { type Named, shortNameOf } from '../../roster/reference.ts';
import type { ControlClient } from './client.ts';
import type { Context } from './context.ts';
import { cutMiddle, visible } from './text.ts';

/** Returns the display name of a host. */
export type NameLookup = (peerId: string) => string;

/** Peer ids share a prefix and differ at the end. Commands accept a suffix such as `..nQ7vQb`. */
const SUFFIX_LENGTH = 6;

/**
 * Creates a name lookup. It returns a name such as `cellar`, or `raspberrypi (..nQ7vQb)` if the
 * name is ambiguous, or the peer id if the host has no name. A former member is `office (removed)`.
 * @param full whether to print complete ids.
 */
export function nameLookup(members: readonly Named[], full = false): NameLookup {
  const byId = new Map(members.map((member) => [member.peerId, member]));
  // A new host may take the name of a removed host without becoming ambiguous.
  const current = members.filter(({ isRemoved }) => !isRemoved);
  const removed = members.filter(({ isRemoved }) => isRemoved);
  return (peerId) => {
    const { name = '', isRemoved } = byId.get(peerId) ?? {};
    if (name === '') return visible(full ? peerId : cutMiddle(peerId));
    // A name that contains an id suffix could impersonate the host with that id.
    const isUnique =
      shortNameOf(isRemoved ? removed : current, peerId) === name && !name.includes('..');
    const end = full ? peerId : `..${peerId.slice(-SUFFIX_LENGTH)}`;
    const notes = [...(isRemoved ? ['removed'] : []), ...(isUnique ? [] : [end])];
    return notes.length === 0 ? visible(name) : visible(`${name} (${notes.join(', ')})`);
  };
}

/**
 * Returns a complete peer id followed by the host's name, such as `12D3KooW... (cellar)`. The id
 * comes first, so that scripts can still extract it.
 * @param notes are listed after the name.
 */
export function idWithName(
  members: readonly Named[],
  peerId: string,
  ...notes: readonly string[]
): string {
  const name = members.find((member) => member.peerId === peerId)?.name ?? '';
  const labels = name === '' ? notes : [visible(name), ...notes];
  return labels.length === 0 ? peerId : `${peerId} (${labels.join(', ')})`;
}

/**
 * Returns a host's name with the end of its id. Use it where the reader must check a host's
 * identity, because a host can choose any unused name.
 */
export function nameWithId(nameOf: NameLookup, peerId: string): string {
  const [name, end] = [nameOf(peerId), peerId.slice(-SUFFIX_LENGTH)];
  const hasId = name === peerId || name === cutMiddle(peerId) || name.endsWith(`${end})`);
  return hasId ? name : `${name} (..${end})`;
}

/** Names a host, and the user for whom it acted, as in `ada via cellar`. */
export const userVia = (user: string | undefined, host: string): string =>
  user === undefined ? host : `${visible(user)} via ${host}`;

/** A short timeout, so that fetching names does not delay an error. */
const NAMES_MS = 2_000;

/**
 * The names that a command has already fetched. Error messages reuse them, because the daemon may
 * be too slow for another request.
 */
const FETCHED = new WeakMap<Context, readonly Named[]>();

async function namedHosts(client: ControlClient): Promise<readonly Named[]> {
  if (client.login?.link.hardened) return (await import('./remote.ts')).confirmedNames(client);
  const { members, removed } = await client.invoke('GET /v1/roster');
  return [...members, ...removed.map((host) => ({ ...host, isRemoved: true }))];
}

/**
 * Fetches the current and former members. Names are optional, so this never fails: if the daemon refuses the
 * request, as it does for a token without the `read` scope, it returns the last known list or an
 * empty one.
 */
export async function fetchMembers(
  context: Context,
  client: ControlClient,
): Promise<readonly Named[]> {
  try {
    const all = await namedHosts(client);
    FETCHED.set(context, all);
    return all;
  } catch {
    return FETCHED.get(context) ?? [];
  }
}

/** Like {@link fetchMembers}, but makes no request with `--json` or `--quiet`. */
export const membersToShow = async (
  context: Context,
  client: ControlClient,
): Promise<readonly Named[]> =>
  context.json || context.quiet ? [] : fetchMembers(context, client);

/** Returns the {@link nameLookup} of the cluster's members. Never fails. */
export const fetchNames = async (context: Context, client: ControlClient): Promise<NameLookup> =>
  nameLookup(await fetchMembers(context, client), context.full);

/** Like {@link fetchNames}, but returns ids with `--json`, `--quiet` or `--full`. */
export const namesOrIds = async (context: Context, client: ControlClient): Promise<NameLookup> =>
  nameLookup(context.full ? [] : await membersToShow(context, client), context.full);

/** Matches peer ids, except those in an address such as `/p2p/ID`. */
const PEER_ID = /(?<!\/)12D3KooW[1-9A-HJ-NP-Za-km-z]{44}/g;

/** Replaces the peer ids in a message with host names, except in the form `NAME (ID)`. */
export const replaceIds = (text: string, nameOf: NameLookup): string =>
  text.replaceAll(PEER_ID, (peerId, at: number) =>
    text[at - 1] === '(' && text[at + peerId.length] === ')' ? peerId : nameOf(peerId),
  );

/** The shortest interval at which a stream fetches the names again. */
const REFETCH_MS = 1_000;

/**
 * Like {@link namesOrIds}, for streams, during which new hosts may join. Pass each item of the
 * stream to the returned function. It fetches the names again if the item mentions an unknown host.
 */
export function streamNames(
  context: Context,
  client: ControlClient,
): (item: unknown) => Promise<NameLookup> {
  let members: readonly Named[] = [];
  let fetchedAt = Number.NEGATIVE_INFINITY;
  const isUnknown = (id: string): boolean => !members.some(({ peerId }) => peerId === id);
  return async (item) => {
    const isDue = !context.full && performance.now() - fetchedAt >= REFETCH_MS;
    if (isDue && JSON.stringify(item).match(PEER_ID)?.some(isUnknown)) {
      members = await membersToShow(context, client);
      fetchedAt = performance.now();
    }
    return nameLookup(members, context.full);
  };
}

const fetchMembersQuickly = async (context: Context): Promise<readonly Named[]> =>
  fetchMembers(context, await context.client({ waitForStart: false, timeoutMs: NAMES_MS }));

/** Matches the hosts on which a hint says to run a command, as in `on ID or ID`. */
const PLACES = new RegExp(
  `\\bon (?:one of )?${PEER_ID.source}(?:(?:,| or) ${PEER_ID.source})*`,
  'g',
);

/**
 * Replaces peer ids with host names in an error's message and reason. In the hint, it replaces only
 * the hosts on which to run a command, because other ids are there to be copied.
 */
export async function withNames(context: Context, thrown: unknown): Promise<unknown> {
  const error = toBzzzError(thrown);
  const { code, message, why = '', hint, details } = error;
  const isPlain = `${message} ${why}`.match(PEER_ID) === null && hint.match(PLACES) === null;
  if (context.json || context.full || isPlain) return thrown;
  try {
    const members = FETCHED.get(context) ?? (await fetchMembersQuickly(context));
    if (members.length === 0) return thrown;
    const named = (text: string): string => replaceIds(text, nameLookup(members));
    const reason = why === '' ? {} : { why: named(why) };
    return new BzzzError(code, named(message), {
      ...reason,
      hint: hint.replaceAll(PLACES, named),
      details,
      cause: error.cause,
    });
  } catch {
    // Report the original error with its ids.
    return thrown;
  }
}
