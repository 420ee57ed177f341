/**
 * The network warnings of `bzzz status`: misbehaving and slow members, slow handshakes, clock skew,
 * relayed connections and high latency.
 * @module
 */
import type { PeerId } from '../base/brands.ts';
import { clockOffsetText } from '../base/duration-text.ts';
import { SET_CLOCK } from '../base/hints.ts';
import { run, type Warning, warning } from '../base/warning.ts';
import { shortNameOf } from '../roster/reference.ts';
import type { ClockSkew } from './clock-skew.ts';
import type { MemberNames } from './members/names.ts';
import type { Offender } from './members/violations.ts';
import type { PeerStatus } from './peer-status.ts';
import type { Peering } from './peering/peering.ts';

/** The parts of `Network` that the warnings use. */
export interface WarningSources {
  peers(): readonly Pick<
    PeerStatus,
    'peerId' | 'connected' | 'minRttMs' | 'clockErrorMs' | 'slow' | 'announcement'
  >[];
  readonly violations: { list(): readonly Offender[] };
  readonly peering: Pick<Peering, 'slowHandshakes' | 'relayed'>;
  readonly clockSkew: Pick<ClockSkew, 'disputed'>;
  readonly names: Pick<MemberNames, 'list'>;
}

/**
 * Warn at or above this round-trip time. A signature takes up to two round trips, and an election
 * several.
 */
const SLOW_RTT_MS = 250;

export function networkWarnings(network: WarningSources): readonly Warning[] {
  const peers = network.peers();
  const names = network.names.list();
  const nameOf = (peer: PeerId): string => shortNameOf(names, peer);
  const far = peers.flatMap(({ peerId, connected, minRttMs }) =>
    connected && minRttMs !== null && minRttMs >= SLOW_RTT_MS
      ? [`${nameOf(peerId)} (${Math.round(minRttMs)} ms)`]
      : [],
  );
  const out = network.violations.list().map(({ peer, times, reason }) => {
    const often = times === 1 ? 'once' : `${times} times`;
    const what = `${nameOf(peer)} was disconnected ${often} in the last hour for protocol violations`;
    const command = `bzzz roster remove ${peer}`;
    const remedy = `check or upgrade that host, or run ${command}`;
    return warning('peer-violations', `${what} (${reason})`, { remedy, command });
  });
  for (const peer of network.peering.slowHandshakes()) {
    const what = `${nameOf(peer)} accepts connections but is too slow to complete the handshake`;
    out.push(warning('slow-handshake', what, 'check its load and network'));
  }
  for (const { peerId, slow } of peers) {
    if (slow === undefined) continue;
    const name = nameOf(peerId);
    const times = `requests take ${Math.round(slow.latencyMs)} ms there and ${Math.round(slow.othersMs)} ms on other hosts`;
    const what = `${name} is slow: ${times}, so this host avoids it where it can`;
    const fix = run('bzzz doctor', ` on ${name}, and check its disk, CPU load and network`);
    out.push(warning('slow-host', what, fix));
  }
  for (const { peerId, connected, announcement } of peers) {
    if (!connected || announcement?.disk === undefined) continue;
    const problem = announcement.disk === 'stalled' ? 'stalled or very slow' : 'full or failing';
    const what = `the disk of ${nameOf(peerId)} is ${problem}`;
    out.push(warning('disk-elsewhere', what, run('bzzz doctor', ` on ${nameOf(peerId)}`)));
  }
  for (const { peerId, clockErrorMs } of peers) {
    if (clockErrorMs === 0) continue;
    const what = `the clock on ${nameOf(peerId)} is ${clockOffsetText(clockErrorMs)} most other hosts`;
    out.push(warning('clock-elsewhere', what, `on ${nameOf(peerId)}, ${SET_CLOCK}`));
  }
  for (const [peer, aheadMs] of network.clockSkew.disputed()) {
    const what = `the clock on ${nameOf(peer)} is ${clockOffsetText(aheadMs)} the clock on this host`;
    out.push(warning('clock', what, 'synchronize both clocks, because either could be wrong'));
  }
  const relayed = network.peering.relayed().map(nameOf);
  if (relayed.length > 0) {
    const what = `this host can reach ${relayed.join(', ')} only through a relay`;
    out.push(
      warning('detour', what, 'open TCP port 4750 on either side to allow a direct connection'),
    );
  }
  if (far.length > 0) {
    const what = `signing and elections slow down at round-trip times of ${SLOW_RTT_MS} ms or more`;
    out.push(
      warning(
        'high-latency',
        `high latency to ${far.join(', ')}: ${what}`,
        run('bzzz peers', ' to see the round-trip times'),
      ),
    );
  }
  return out;
}
