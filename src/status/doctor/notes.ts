/**
 * The notes of `bzzz doctor`. A *note* describes a condition that is worth knowing about but may be
 * intended or temporary. Unlike a finding, it does not affect the exit code. Pure.
 * @module
 */
import type { NodeFacts, Note, RestBlocker } from '../../net/diagnostics/types.ts';

const NO_REST = 'so the leader does not slow its heartbeats while the cluster is idle';

export const notesOf = (node: NodeFacts): readonly Note[] => [
  ...overloadNotes(node),
  ...restNotes(node),
];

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

/** Returns one note for each group of hosts that share a cause. */
function restNotes({ restBlockers, members }: NodeFacts): readonly Note[] {
  const nameOf = ({ peerId }: RestBlocker): string =>
    members.find((member) => member.peerId === peerId)?.name ?? 'this host';
  const causeOf = ({ isOld, settings }: RestBlocker): string => (isOld ? 'old' : settings.join());
  return [...new Set(restBlockers.map(causeOf))].map((cause) => {
    const hosts = restBlockers.filter((host) => causeOf(host) === cause);
    const names = hosts.map(nameOf).join(', ');
    if (cause === 'old') {
      const text = `bzzz 0.2 or earlier runs on ${names}, ${NO_REST}`;
      return { id: 'old-heartbeats', text, remedy: `upgrade ${names}` };
    }
    const keys = hosts[0]?.settings ?? [];
    const what = keys.join(' and ') || 'election.heartbeat_interval or election.timeout';
    const [is, it] = keys.length > 1 ? ['are', 'them'] : ['is', 'it'];
    return {
      id: 'fixed-timing',
      text: `${what} ${is} set on ${names}, ${NO_REST}`,
      remedy: `unless the network has high latency, remove ${it} there and restart the daemon; \`bzzz config show --origin\` shows where a setting comes from`,
    };
  });
}
