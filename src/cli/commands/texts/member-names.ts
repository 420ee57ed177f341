/**
 * Shows peer IDs together with the hosts' names.
 * @module
 */
import type { Named } from '../../../roster/reference.ts';
import type { ControlClient } from '../../terminal/client.ts';
import type { Context } from '../../terminal/context.ts';
import { membersToShow } from '../../terminal/host-names.ts';

/** The current and former members, by peer id. */
export type Names = ReadonlyMap<string, Named>;

/** Fetches the member names, except with `--json` or `--quiet`. Never fails. */
export async function memberNames(context: Context, client: ControlClient): Promise<Names> {
  const members = await membersToShow(context, client);
  return new Map(members.map((member) => [member.peerId, member]));
}

/** Lists ids with their names on one line. */
export const idsAndNames = (context: Context, peers: readonly string[], names: Names): string =>
  peers.map((peer) => `${context.id(peer)}${nameSuffix(names, peer)}`).join(' ');

export const nameSuffix = (names: Names, peer: string): string => {
  const { name = '', isRemoved } = names.get(peer) ?? {};
  return name === '' ? '' : ` (${name}${isRemoved ? ', removed' : ''})`;
};
