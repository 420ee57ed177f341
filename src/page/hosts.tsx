/**
 * The Hosts section of the web UI. It shows each host's state, the leader, and the keys that depend
 * on each host.
 * @module
 */

import type { JSX } from 'preact';
import { learnerText } from '../base/learner-text.ts';
import { HostLink } from './cluster.tsx';
import { ago, type Label, type NameLookup, neededText, type Overview, span } from './labels.ts';
import { Badge, Card } from './layout.tsx';
import { useTruncatedList } from './truncated-list.tsx';

interface Props {
  readonly title: string;
  readonly overview: Overview;
  readonly nameOf: NameLookup;
  readonly offline: ReadonlySet<string>;
  readonly toggle: (peerId: string) => void;
}

type Host = Overview['hosts'][number];

export const HOST_STATES: Readonly<Record<Host['state'], Label>> = {
  ready: { tone: 'good', text: 'Ready' },
  'not ready': { tone: 'warn', text: 'Not ready' },
  away: { tone: 'bad', text: 'Offline' },
};

/**
 * Returns short facts about a host. Omits the role if it is the default (`persistent`), and the
 * version if it equals this host's.
 */
function factsOf(host: Host, { hosts, leader, version, at }: Overview): readonly string[] {
  const { peerId, self, state, role, voter, address, rttMs, lastSeen } = host;
  const leads = leader !== null && leader.peerId === peerId;
  return [
    self ? 'this host' : (address ?? ''),
    leads ? `leader for ${span(leader.since, at)}` : '',
    voter && hosts.some((one) => !one.voter) ? 'voter' : '',
    host.learner ? learnerText(host.learner) : '',
    role === 'persistent' ? '' : role,
    host.version === null || host.version === version ? '' : `version ${host.version}`,
    rttMs === null ? '' : `${rttMs.toFixed(1)} ms round trip`,
    state === 'ready' ? '' : lastSeen === null ? 'not seen yet' : `last seen ${ago(lastSeen, at)}`,
    state === 'away' ? 'run bzzz doctor on that host to diagnose' : '',
    neededText(host.neededFor),
  ].filter((fact) => fact !== '');
}

/**
 * Lists unavailable hosts first. Each ready host has a button that previews the Keys section
 * without it.
 */
export function Hosts({ title, overview, nameOf, offline, toggle }: Props): JSX.Element {
  const { hosts, leader } = overview;
  const isReady = ({ state }: Host): boolean => state === 'ready';
  const sorted = [...hosts.filter((host) => !isReady(host)), ...hosts.filter(isReady)];
  const { shown, button } = useTruncatedList(sorted, 10);
  return (
    <Card title={title}>
      {leader === null && (
        <p>
          <span class="state warn">No leader</span>{' '}
          <small>
            Signing still works, but hosts cannot be added or removed until a leader is elected.
          </small>
        </p>
      )}
      <ul>
        {shown.map((host) => {
          const { peerId, state } = host;
          const name = nameOf(peerId);
          return (
            <li key={peerId}>
              <div class="row">
                <span class="name">
                  <HostLink peerId={peerId} />
                </span>
                <span class="at-end">
                  {isReady(host) && (
                    <button
                      type="button"
                      class="small"
                      aria-pressed={offline.has(peerId)}
                      title={`Preview which keys could be used without ${name}`}
                      onClick={() => toggle(peerId)}
                    >
                      What if offline?
                      <span class="out"> ({name})</span>
                    </button>
                  )}
                  <Badge {...HOST_STATES[state]} />
                </span>
              </div>
              <p class="soft">{factsOf(host, overview).join(', ')}</p>
            </li>
          );
        })}
      </ul>
      {button}
    </Card>
  );
}
