/**
 * Formats a host replacement: the list that operators review, the progress line and the result.
 * Keys with the same outcome are grouped, so that an unusual key stands out among hundreds.
 * @module
 */
import { deciderText } from '../../../base/caller-text.ts';
import { counted } from '../../../base/counted.ts';
import { ADD_LINES_COMMAND } from '../../../base/hints.ts';
import type {
  Addition,
  ReplacementKeyView,
  ReplacementView,
} from '../../../mpc/api/replacements.ts';
import {
  isUnderway,
  keyStateText,
  movedCount,
  OWN_LIST,
  preparationCommand,
  replaceCommand,
  replaceCommandWithIds,
} from '../../../mpc/replacement/underway.ts';
import { type Named, shortNameOf } from '../../../roster/reference.ts';
import { type NameLookup, nameWithId, replaceIds } from '../../terminal/host-names.ts';
import { visible } from '../../terminal/text.ts';

const NAMES_WIDTH = 76;

/** The command with which other operators approve. It needs the owner if it adds the new host. */
export function commandText(view: ReplacementView, known: readonly Named[]): string {
  const nameOf = (peerId: string): string => shortNameOf(known, peerId);
  if (view.preparations?.some(({ byApproval }) => byApproval))
    return replaceCommandWithIds(view, nameOf) + OWN_LIST;
  return (view.requested ? replaceCommand : replaceCommandWithIds)(view, nameOf);
}

/** Lists the names of the keys under the heading that `headingOf` gives each of them. */
function groups(
  keys: readonly ReplacementKeyView[],
  headingOf: (key: ReplacementKeyView) => string,
): string {
  let text = '';
  for (const [heading, group] of Map.groupBy(keys, headingOf)) {
    text += `${counted(group.length, 'key')} ${heading}\n`;
    let line = '';
    for (const { name } of group) {
      if (line !== '' && line.length + name.length >= NAMES_WIDTH) {
        text += ` ${line}\n`;
        line = '';
      }
      line += ` ${visible(name)}`;
    }
    text += ` ${line}\n`;
  }
  return text;
}

const hostList = (peers: readonly string[], nameOf: NameLookup): string =>
  peers.map(nameOf).sort().join(', ');

function stateText(key: ReplacementKeyView, nameOf: NameLookup): string {
  const { reason, waitingFor } = key;
  const text = keyStateText(key, hostList(waitingFor, nameOf));
  return reason === undefined ? text : `${text}: ${visible(replaceIds(reason, nameOf))}`;
}

function changeText(key: ReplacementKeyView, nameOf: NameLookup): string {
  const { threshold, holders, requesters, losesHolder } = key;
  const isDefault = holders.toSorted().join() === requesters.toSorted().join();
  return (
    `will have holders ${hostList(holders, nameOf)} (${threshold} of ${holders.length})` +
    (isDefault ? '' : ` and requesters ${hostList(requesters, nameOf)}`) +
    (losesHolder ? '; one holder fewer, because the new host is a holder already' : '')
  );
}

const decisionsText = ({ decisions }: ReplacementView, nameOf: NameLookup): string =>
  decisions
    .map(({ peerId, state, by, reason }) => {
      const why = reason === '' ? '' : `: ${visible(reason)}`;
      return `${state} by ${deciderText(visible(by), nameOf(peerId))}${why}\n`;
    })
    .join('');

/** Omits the commands that the approval itself makes unnecessary. */
function preparationsText(view: ReplacementView, nameOf: NameLookup): string {
  const needed = (view.preparations ?? []).filter(({ byApproval }) => !byApproval);
  const lines = [...Map.groupBy(needed, (one) => preparationCommand(one, view, nameOf))].map(
    ([command, all]) =>
      `  on ${hostList(
        all.map(({ peerId }) => peerId),
        nameOf,
      )}: ${command}\n`,
  );
  if (needed.some(({ command }) => command === 'recovery set'))
    lines.push('Copy hosts.txt there from your own machine, never from another host.\n');
  return lines.length === 0 ? '' : `Protected keys will move once you have run\n${lines.join('')}`;
}

/** Names the lines that each host's recovery list lacks, unless its approval adds them. */
export const omissionWarnings = (view: ReplacementView, nameOf: NameLookup): readonly string[] =>
  (view.preparations ?? []).flatMap(({ peerId, unlisted, byApproval }) =>
    unlisted === undefined || byApproval
      ? []
      : `the recovery list of ${nameOf(peerId)} omits ${hostList(unlisted, nameOf)}, so protected keys cannot move; copy your complete list there, and run \`${ADD_LINES_COMMAND}\``,
  );

function additionText({ peerId, name, admit, recoveryKey }: Addition, nameOf: NameLookup): string {
  const host = visible(name ?? nameOf(peerId));
  const admission = `${host} will be admitted. Check that \`bzzz join\` printed its peer ID on the new host.\n`;
  const line =
    recoveryKey &&
    "This line will be added to this host's recovery list. It must be in your own list, which --recovery checks:\n" +
      `  ${host} ${visible(recoveryKey.recipient)} ${visible(recoveryKey.passKey)}\n`;
  return (admit ? admission : '') + (line ?? '');
}

/** The list that an operator reviews. */
export function planText(view: ReplacementView, nameOf: NameLookup): string {
  const pairs = view.hosts.map(
    (pair) => `Replace ${nameWithId(nameOf, pair.old)} with ${nameWithId(nameOf, pair.new)}.\n`,
  );
  const remaining = view.keys.filter(({ state }) => state !== 'done');
  const list = groups(remaining, (key) =>
    key.changes.length > 0 ? changeText(key, nameOf) : stateText(key, nameOf),
  );
  return (
    pairs.join('') +
    (view.additions ?? []).map((one) => additionText(one, nameOf)).join('') +
    (list || 'No keys need to be moved.\n') +
    preparationsText(view, nameOf) +
    decisionsText(view, nameOf)
  );
}

const movedText = (view: ReplacementView): string => `moved ${movedCount(view)}`;

export function progressText(view: ReplacementView, nameOf: NameLookup): string {
  const waits = view.keys
    .filter((key) => isUnderway(key) && (key.state !== 'moving' || key.reason !== undefined))
    .map((key) => stateText(key, nameOf));
  return [movedText(view), ...[...new Set(waits)].slice(0, 3)].join('; ');
}

export function resultText(view: ReplacementView, nameOf: NameLookup): string {
  const others = view.keys.filter(({ state }) => state !== 'done');
  const reminder =
    others.length === view.keys.length
      ? ''
      : 'Earlier snapshots lack the new shares. Run `bzzz snapshot save FILE` on one host.\n';
  return `${movedText(view)}\n${groups(others, (key) => stateText(key, nameOf))}${decisionsText(view, nameOf)}${reminder}`;
}
