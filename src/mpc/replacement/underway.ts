/**
 * Describes an unfinished host replacement. The command line imports this file at startup,
 * so it must not load any library.
 * @module
 */
import type { Preparation, ReplacementKeyView, ReplacementView } from '../api/replacements.ts';

/** Whether the key will move if operators approve and hosts come online. */
export const isUnderway = ({ state }: ReplacementKeyView): boolean =>
  state === 'approval' || state === 'offline' || state === 'moving';

/** The command with which an operator reviews and approves a replacement. */
export function replaceCommand(
  { hosts }: Pick<ReplacementView, 'hosts'>,
  nameOf: (peerId: string) => string,
): string {
  const list = (side: 'old' | 'new'): string => hosts.map((pair) => nameOf(pair[side])).join(',');
  return `bzzz roster replace ${list('old')} ${list('new')}`;
}

/**
 * Like {@link replaceCommand}, for the owner and with the new hosts' peer IDs. Only this form approves an admission,
 * because a compromised host can give a host of its own any name.
 */
export const replaceCommandWithIds = (
  view: Pick<ReplacementView, 'hosts'>,
  nameOf: (peerId: string) => string,
): string =>
  replaceCommand(view, (peer) =>
    view.hosts.some((pair) => pair.new === peer) ? peer : nameOf(peer),
  ).replace('bzzz', 'sudo bzzz');

/** The command that the owner of a host must run before protected keys can move. */
export function preparationCommand(
  { command, byApproval }: Preparation,
  view: Pick<ReplacementView, 'hosts'>,
  nameOf: (peerId: string) => string,
): string {
  if (byApproval) return replaceCommandWithIds(view, nameOf);
  return `sudo bzzz ${command} ${command === 'recovery set' ? 'LIST' : '-i - < KEY'}`;
}
