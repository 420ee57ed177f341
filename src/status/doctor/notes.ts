/**
 * The notes of `bzzz doctor`. A *note* describes a condition that is worth knowing about but may be
 * intended or temporary. Unlike a finding, it does not affect the exit code. Pure.
 * @module
 */

import { joinNames, truncatedList } from '../../base/counted.ts';
import { LIMITS } from '../../base/limits.ts';
import { isIgnored, isNote } from '../../base/warning-ids.ts';
import { SETTINGS } from '../../config/config.ts';
import { ELECTION_TIMING } from '../../config/shared.ts';
import type { NodeFacts, Note, RestBlocker } from '../../net/diagnostics/types.ts';

const NO_REST = 'so heartbeats do not slow down while the cluster is idle, which costs CPU time';
const TIMING_KEYS = ELECTION_TIMING.map((key) => SETTINGS[key].yaml);

/** @param ignored the setting `node.ignore_warnings`. */
export const notesOf = (node: NodeFacts, ignored: readonly string[] = []): readonly Note[] =>
  allNotes(node).filter(({ id }) => !isIgnored(id, ignored));

const SEARCH_INCOMPLETE: Note = {
  id: 'files-unchecked',
  text: 'this host could not check all files for lost content in time',
  remedy: 'run `bzzz doctor` again when the hosts are less busy; a snapshot checks every file',
};

const allNotes = (node: NodeFacts): readonly Note[] => [
  ...(node.checklistNotes ?? []),
  ...overloadNotes(node),
  ...addressNotes(node),
  ...restNotes(node),
  ...ruleNotes(node),
  ...(node.isSearchIncomplete ? [SEARCH_INCOMPLETE] : []),
  ...node.warnings.flatMap(({ id, text, remedy }) => (isNote(id) ? { id, text, remedy } : [])),
];

const ruleNotes = ({ riskyKeys = [] }: NodeFacts): readonly Note[] =>
  riskyKeys.flatMap(({ name, warnings }) =>
    warnings.map((warning) => ({
      id: 'risky-rule',
      text: `key ${name}: ${warning}`,
      remedy: `replace the rules with \`bzzz key rules ${name} --allow RULE\``,
    })),
  );

function overloadNotes({ graceMs }: NodeFacts): readonly Note[] {
  if (graceMs === 0) return [];
  const seconds = (graceMs / 1_000).toFixed(1);
  return [
    {
      id: 'overloaded',
      text: `this host is short of CPU time and has extended its timeouts by ${seconds} s`,
      remedy: 'if this persists, give the daemon more CPU time or reduce the load',
    },
  ];
}

function addressNotes({ omittedAddresses: omitted = [] }: NodeFacts): readonly Note[] {
  if (omitted.length === 0) return [];
  const limit = LIMITS.addressesPerPeer;
  return [
    {
      id: 'addresses-omitted',
      text: `this host announces only ${limit} of its ${limit + omitted.length} addresses, and leaves out ${truncatedList(omitted, 4)}`,
      remedy:
        'if other hosts or users need one of these, list the addresses to use in BZZZ_ANNOUNCE_ADDRS',
    },
  ];
}

/** Returns one note for each group of hosts that share a cause. */
function restNotes({ restBlockers, members }: NodeFacts): readonly Note[] {
  const nameOf = ({ peerId }: RestBlocker): string =>
    members.find((member) => member.peerId === peerId)?.name ?? 'this host';
  const causeOf = ({ settings }: RestBlocker): string => settings.join();
  return [...new Set(restBlockers.map(causeOf))].map((cause) => {
    const hosts = restBlockers.filter((host) => causeOf(host) === cause);
    const names = joinNames(hosts.map(nameOf));
    const keys = hosts[0]?.settings ?? [];
    const what = joinNames(keys) || TIMING_KEYS.join(' or ');
    const unwanted = joinNames(keys.length > 0 ? keys : TIMING_KEYS);
    const daemons = hosts.length > 1 ? 'their daemons' : 'its daemon';
    return {
      id: 'fixed-timing',
      text: `${what} ${keys.length > 1 ? 'are' : 'is'} set on ${names}, ${NO_REST}`,
      remedy: `unless the network has high latency, remove ${unwanted} from the configuration file or the daemon's environment on ${names}, then restart ${daemons}`,
    };
  });
}
