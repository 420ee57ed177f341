/**
 * Describes an unfinished host replacement. The command line imports this file at startup,
 * so it must not load any library.
 * @module
 */
import { ADD_LINES_COMMAND, UNLOCK_COMMAND } from '../../base/hints.ts';
import type { Preparation, ReplacementKeyView, ReplacementView } from '../api/replacements.ts';

/** Whether the key will move if operators approve and hosts come online. */
export const isUnderway = ({ state }: ReplacementKeyView): boolean =>
  state === 'approval' || state === 'offline' || state === 'moving';

type Hosts = Pick<ReplacementView, 'hosts'>;
type NameLookup = (peerId: string) => string;

const listOf = ({ hosts }: Hosts, side: 'old' | 'new', nameOf: NameLookup): string =>
  hosts.map((pair) => nameOf(pair[side])).join(',');

/** The changes of the members that one approval of a replacement covers. */
export const memberChangesOf = ({ hosts }: Hosts) =>
  hosts.flatMap((pair) => [
    { change: 'remove', peerId: pair.old } as const,
    { change: 'admit', peerId: pair.new } as const,
  ]);

/** The command with which an operator reviews and approves a replacement. */
export const replaceCommand = (view: Hosts, nameOf: NameLookup): string =>
  `bzzz roster replace ${listOf(view, 'old', nameOf)} ${listOf(view, 'new', nameOf)}`;

/**
 * Like {@link replaceCommand}, for the owner and with the new hosts' peer IDs. Only this form
 * approves an admission, because a compromised host can give a host of its own any name.
 */
export const replaceCommandWithIds = (view: Hosts, nameOf: NameLookup): string =>
  `sudo bzzz roster replace ${listOf(view, 'old', nameOf)} ${listOf(view, 'new', String)}`;

/** The option with which a command takes the owners' copy of the recovery list. */
export const OWN_LIST = ' --recovery hosts.txt';

/** The command that the owner of a host must run before protected keys can move. */
export function preparationCommand(
  { command, byApproval }: Preparation,
  view: Hosts,
  nameOf: NameLookup,
): string {
  if (byApproval) return replaceCommandWithIds(view, nameOf) + OWN_LIST;
  return command === 'recovery set' ? ADD_LINES_COMMAND : UNLOCK_COMMAND;
}
