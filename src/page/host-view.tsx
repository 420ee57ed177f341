/**
 * The view of one host in the web UI: its state, the keys that it holds, and its recent activity.
 * @module
 */
import type { JSX } from 'preact';
import { verbsOf } from '../mpc/keys/key-labels.ts';
import { RecentEvents } from './audit.tsx';
import { useCluster } from './cluster.tsx';
import { Command } from './command.tsx';
import { HostBadge } from './hosts.tsx';
import { KeyList } from './keys.tsx';
import { ago, capitalized, type KeyRow, neededText, type Overview, span } from './labels.ts';
import { Card, Properties, Title } from './layout.tsx';
import { Hidden } from './loaded.tsx';
import { href, type Route } from './route.ts';
import { ThisHost } from './this-host.tsx';

/** Says how the keys depend on a host. `held` are the keys of the overview that the host holds. */
function redundancyText(
  { neededFor }: Overview['hosts'][number],
  held: readonly KeyRow[],
  { cannot, rows }: Overview['keys'],
): string {
  const unusable = held.filter(({ spare }) => spare < 0);
  const isPartial = cannot > rows.length;
  const sentences = [
    unusable.length > 0 &&
      `${isPartial ? 'At least ' : ''}${unusable.length} of its keys cannot ${verbsOf(unusable)}`,
    capitalized(neededText(neededFor)),
  ].filter(Boolean);
  return sentences.join('. ') || 'No usable key depends on this host alone';
}

export function HostView({ id }: Route): JSX.Element {
  const { overview, nameOf, may, isLost } = useCluster();
  const { hosts, keys, leader, signatures, at } = overview;
  const host = hosts.find(({ peerId }) => peerId === id) ?? hosts.find(({ name }) => name === id);
  const parents = [{ text: 'Hosts', href: href('hosts') }];
  if (host === undefined) {
    return (
      <Title text="Host not found" parents={parents}>
        <p class="soft">This host is not a member of the cluster.</p>
      </Title>
    );
  }
  const { peerId, self, rttMs, lastSeen } = host;
  const held = keys.rows.filter(({ holders }) => holders.some((one) => one.peerId === peerId));
  const follower = host.voter ? 'Voter' : 'Not a voter';
  const leading = (since: string): string =>
    isLost ? 'Was leader' : `Leader for ${span(since, at)}`;
  return (
    <>
      <Title text={nameOf(peerId)} parents={parents}>
        <HostBadge state={host.state} />
      </Title>
      <div class="columns">
        <Card title="Keys held">
          <KeyList rows={held} offline={new Set()} />
          {keys.total > keys.rows.length ? (
            <p class="soft">
              Only the {keys.rows.length} keys with the fewest spare holders were searched.
            </p>
          ) : (
            held.length === 0 && may('read') && <p class="empty">This host holds no keys.</p>
          )}
          {!may('read') && (
            <Hidden what={held.length > 0 ? 'any other keys of this host' : "this host's keys"} />
          )}
        </Card>
        <Card title="Details">
          <Properties
            of={{
              Address: self ? 'This host' : host.address,
              Role: host.role,
              Election: leader?.peerId === peerId ? leading(leader.since) : follower,
              Version: host.version,
              'Round-trip time': rttMs !== null && !isLost && `${rttMs.toFixed(1)} ms`,
              'Last seen': !self && (lastSeen === null ? 'Not seen yet' : ago(lastSeen, at)),
              Redundancy: may('read')
                ? redundancyText(host, held, keys)
                : 'Hidden by your permissions',
              'Peer ID': <Command text={peerId} label="peer ID" />,
            }}
          />
        </Card>
      </div>
      {self && may('read') && <ThisHost />}
      <RecentEvents
        title="Recent activity"
        filter={self ? {} : { peer: peerId }}
        signatures={signatures.filter(({ asker }) => asker === peerId)}
      />
    </>
  );
}
