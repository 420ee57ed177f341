/**
 * The Hosts section of the web UI. It shows each host's state, the leader, and the keys that depend
 * on each host.
 * @module
 */

import type { JSX } from 'preact';
import { learnerText } from '../base/learner-text.ts';
import { useCluster } from './cluster.tsx';
import { ago, type Label, neededText, type Overview, span } from './labels.ts';
import { Badge, Card } from './layout.tsx';
import { HostLink } from './links.tsx';
import { TextWithCode } from './text.tsx';
import { useTruncatedList } from './truncated-list.tsx';

interface Props {
  readonly title: string;
  readonly offline: ReadonlySet<string>;
  readonly toggle: (peerId: string) => void;
}

type Host = Overview['hosts'][number];

const HOST_STATES: Readonly<Record<Host['state'], Label>> = {
  ready: { tone: 'good', text: 'Ready' },
  'not ready': { tone: 'warn', text: 'Not ready' },
  away: { tone: 'bad', text: 'Offline' },
};

export const HostBadge = ({ state }: Pick<Host, 'state'>): JSX.Element => (
  <StateBadge {...HOST_STATES[state]} />
);

/** The state of a host or a key. Without a connection, the page knows only what it was. */
export function StateBadge(label: Label): JSX.Element {
  if (!useCluster().isLost) return <Badge {...label} />;
  return <span class="state unknown">Unknown, was {label.text.toLowerCase()}</span>;
}

/**
 * Returns short facts about a host. Omits the role if it is the default (`persistent`), and the
 * version if it equals this host's.
 */
function factsOf(host: Host, overview: Overview, isLost: boolean): readonly string[] {
  const { hosts, leader, version, at } = overview;
  const { peerId, self, state, role, voter, address, rttMs, lastSeen } = host;
  const leads = leader !== null && leader.peerId === peerId;
  const seen = lastSeen === null ? 'not seen yet' : `last seen ${ago(lastSeen, at)}`;
  return [
    self ? 'this host' : (address ?? ''),
    leads ? (isLost ? 'was leader' : `leader for ${span(leader.since, at)}`) : '',
    voter && hosts.some((one) => !one.voter) ? 'voter' : '',
    host.learner ? learnerText(host.learner) : '',
    role === 'persistent' ? '' : role,
    host.version === null || host.version === version ? '' : `version ${host.version}`,
    rttMs === null || isLost ? '' : `${rttMs.toFixed(1)} ms round trip`,
    state === 'ready' || self ? '' : seen,
    state === 'away' ? 'run bzzz doctor on that host to diagnose' : '',
    neededText(host.neededFor),
  ].filter((fact) => fact !== '');
}

/**
 * Lists unavailable hosts first. Each ready host has a button that previews the Keys section
 * without it.
 */
export function Hosts({ title, offline, toggle }: Props): JSX.Element {
  const { overview, nameOf, isLost } = useCluster();
  const { hosts, leader, keys, warnings } = overview;
  const whyNoLeader = warnings.find(({ id }) => id === 'no-leader');
  const isReady = ({ state }: Host): boolean => state === 'ready';
  const sorted = [...hosts.filter((host) => !isReady(host)), ...hosts.filter(isReady)];
  const { shown, button } = useTruncatedList(sorted, 10);
  return (
    <Card title={title}>
      {leader === null && !isLost && (
        <p>
          <span class="state warn">No leader</span>{' '}
          {whyNoLeader && (
            <small>
              <TextWithCode of={whyNoLeader.text.replace(/^no leader /, '')} />
            </small>
          )}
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
                  {isReady(host) && keys.total > 0 && (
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
                  <HostBadge state={state} />
                </span>
              </div>
              <p class="soft">{factsOf(host, overview, isLost).join(', ')}</p>
            </li>
          );
        })}
      </ul>
      {button}
    </Card>
  );
}
