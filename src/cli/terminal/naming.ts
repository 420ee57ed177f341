/**
 * Names hosts for people. Hosts choose their names, and cloned machines share one: where a name
 * alone could be taken for another host, the end of the id follows it.
 * @module
 */
import { BzzzError, toBzzzError } from '../../base/errors.ts';
import { type Named, shortNameOf } from '../../net/members/reference.ts';
import type { RosterDocument } from '../../node/schemas/schemas.ts';
import type { ControlClient } from './client.ts';
import type { Context } from './context.ts';
import { cutMiddle, visible } from './text.ts';

/** Returns the name under which a host is shown. */
export type Naming = (peerId: string) => string;

/** Ids differ in their last characters. Commands take them as `..nQ7vQb`. */
const END = 6;

/**
 * Names members as `cellar`, or `raspberrypi (..nQ7vQb)` where the name could mean another host;
 * hosts without a name by their id.
 * @param full whether to print whole ids.
 */
export function naming(members: readonly Named[], full = false): Naming {
  const names = new Map(members.map(({ peerId, name }) => [peerId, name ?? '']));
  return (peerId) => {
    const name = names.get(peerId) ?? '';
    if (name === '') return full ? peerId : cutMiddle(peerId);
    // A name that contains the end of an id could pass for the host with that id.
    const isClear = shortNameOf(members, peerId) === name && !name.includes('..');
    const end = full ? peerId : `..${peerId.slice(-END)}`;
    return isClear ? visible(name) : `${visible(name)} (${end})`;
  };
}

/** {@link naming} for the members in the roster of the daemon. */
export async function namingOf(context: Context, client: ControlClient): Promise<Naming> {
  const { members } = await client.call<RosterDocument>('GET', '/v1/roster');
  const called = naming(members, context.full);
  LAST.set(context, called);
  return called;
}

/** The same for a result that has to be told in any case. `--full` is for ids. */
export async function namesOrIds(context: Context, client: ControlClient): Promise<Naming> {
  const ids: Naming = (peerId) => context.id(peerId);
  if (context.json || context.quiet || context.full) return ids;
  // The result counts, and ids name the hosts too.
  return namingOf(context, client).catch(() => ids);
}

/** The names that a command has shown: its error uses them, also when the daemon is slow. */
const LAST = new WeakMap<Context, Naming>();

const PEER_ID = /12D3KooW[1-9A-HJ-NP-Za-km-z]{44}/g;
/** An error must not wait for names. */
const NAMES_MS = 2_000;

const askNames = async (context: Context): Promise<Naming> =>
  namingOf(context, await context.client({ patient: false, timeoutMs: NAMES_MS }));

/**
 * Replaces ids of hosts by their names where an error says what happened. Its hint keeps them,
 * because it may have a command to copy.
 */
export async function withNames(context: Context, thrown: unknown): Promise<unknown> {
  const error = toBzzzError(thrown);
  const { code, message, why = '', hint, details } = error;
  const isPlain = `${message} ${why}`.match(PEER_ID) === null;
  if (context.json || context.full || isPlain) return thrown;
  try {
    const called = LAST.get(context) ?? (await askNames(context));
    const named = (text: string): string => text.replaceAll(PEER_ID, called);
    const reason = why === '' ? {} : { why: named(why) };
    return new BzzzError(code, named(message), { ...reason, hint, details, cause: error.cause });
  } catch {
    // The error itself counts, and ids name the hosts too.
    return thrown;
  }
}
