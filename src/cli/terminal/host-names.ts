/**
 * Chooses display names for hosts. Hosts pick their own names, and cloned machines share one, so an
 * ambiguous name is followed by the end of the peer id.
 * @module
 */
import { BzzzError, toBzzzError } from '../../base/errors.ts';
import { type Named, shortNameOf } from '../../net/members/reference.ts';
import type { ControlClient } from './client.ts';
import type { Context } from './context.ts';
import { cutMiddle, visible } from './text.ts';

/** Returns the display name of a host. */
export type NameLookup = (peerId: string) => string;

/** Peer ids share a prefix and differ at the end. Commands accept a suffix such as `..nQ7vQb`. */
const SUFFIX_LENGTH = 6;

/**
 * Creates a name lookup. It returns a name such as `cellar`, or `raspberrypi (..nQ7vQb)` if the
 * name is ambiguous, or the peer id if the host has no name.
 * @param full whether to print complete ids.
 */
export function nameLookup(members: readonly Named[], full = false): NameLookup {
  const names = new Map(members.map(({ peerId, name }) => [peerId, name ?? '']));
  return (peerId) => {
    const name = names.get(peerId) ?? '';
    if (name === '') return full ? peerId : cutMiddle(peerId);
    // A name that contains an id suffix could impersonate the host with that id.
    const isUnique = shortNameOf(members, peerId) === name && !name.includes('..');
    const end = full ? peerId : `..${peerId.slice(-SUFFIX_LENGTH)}`;
    return isUnique ? visible(name) : `${visible(name)} (${end})`;
  };
}

/** Fetches the cluster's members from the daemon and returns their {@link nameLookup}. */
export async function fetchNames(context: Context, client: ControlClient): Promise<NameLookup> {
  const { members } = await client.invoke('GET /v1/roster');
  const nameOf = nameLookup(members, context.full);
  FETCHED.set(context, nameOf);
  return nameOf;
}

/** Like {@link fetchNames}, but never fails. Returns ids with `--json`, `--quiet` or `--full`. */
export async function namesOrIds(context: Context, client: ControlClient): Promise<NameLookup> {
  const ids: NameLookup = (peerId) => context.id(peerId);
  if (context.json || context.quiet || context.full) return ids;
  // Printing the result matters more than the names, so fall back to ids.
  return fetchNames(context, client).catch(() => ids);
}

/**
 * The names that a command has already fetched. Its error message reuses them, and so has names
 * even if the daemon is too slow for another request.
 */
const FETCHED = new WeakMap<Context, NameLookup>();

const PEER_ID = /12D3KooW[1-9A-HJ-NP-Za-km-z]{44}/g;
/** A short timeout, so that fetching names does not delay an error. */
const NAMES_MS = 2_000;

const fetchNamesQuickly = async (context: Context): Promise<NameLookup> =>
  fetchNames(context, await context.client({ waitForStart: false, timeoutMs: NAMES_MS }));

/**
 * Replaces peer ids with host names in an error's message and reason. The hint is unchanged,
 * because it may contain a command to copy.
 */
export async function withNames(context: Context, thrown: unknown): Promise<unknown> {
  const error = toBzzzError(thrown);
  const { code, message, why = '', hint, details } = error;
  const isPlain = `${message} ${why}`.match(PEER_ID) === null;
  if (context.json || context.full || isPlain) return thrown;
  try {
    const nameOf = FETCHED.get(context) ?? (await fetchNamesQuickly(context));
    const named = (text: string): string => text.replaceAll(PEER_ID, nameOf);
    const reason = why === '' ? {} : { why: named(why) };
    return new BzzzError(code, named(message), { ...reason, hint, details, cause: error.cause });
  } catch {
    // Report the original error with its ids.
    return thrown;
  }
}
