/**
 * Describes an unfinished host replacement. The command line imports this file at startup,
 * so it must not load any library.
 * @module
 */
import { counted } from '../../base/counted.ts';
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

/** The options of an owner's approval, wherever the daemon suggests the command. */
export const approvalOptions = (hasRecoveryList: boolean): string =>
  `${hasRecoveryList ? OWN_LIST : ''} --no-wait`;

/** The command with which an owner approves a replacement, and the changes of the members in it. */
export const replacementApproval = (
  view: Hosts,
  nameOf: NameLookup,
  hasRecoveryList: boolean,
): string => replaceCommandWithIds(view, nameOf) + approvalOptions(hasRecoveryList);

/**
 * Describes a key's progress, without its reason.
 * @param hosts the names of the hosts in `waitingFor`.
 */
export const keyStateText = ({ state, reason }: ReplacementKeyView, hosts: string): string =>
  ({
    approval: `waiting for approval on ${hosts}`,
    // Only a missing preparation gives this state a reason.
    offline:
      reason === undefined
        ? `waiting for ${hosts} to be online and ready`
        : `waiting for a missing step on ${hosts}`,
    moving: 'in progress',
    done: 'moved',
    denied: 'not moved',
    blocked: 'cannot be moved',
    retired: 'skipped: retired',
  })[state];

/** Counts the moved keys, as in `2 of 3 keys`. Retired keys do not move. */
export function movedCount({ keys }: Pick<ReplacementView, 'keys'>): string {
  const inUse = keys.filter(({ state }) => state !== 'retired');
  const done = inUse.filter(({ state }) => state === 'done');
  return `${done.length} of ${counted(inUse.length, 'key')}`;
}

/** The command that the owner of a host must run before protected keys can move. */
export function preparationCommand(
  { command, byApproval }: Preparation,
  view: Hosts,
  nameOf: NameLookup,
): string {
  if (byApproval) return replaceCommandWithIds(view, nameOf) + OWN_LIST;
  return command === 'recovery set' ? ADD_LINES_COMMAND : UNLOCK_COMMAND;
}
