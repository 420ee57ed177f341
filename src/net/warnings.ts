/**
 * The network warnings of `bzzz status`: misbehaving members, slow handshakes, clock skew, relayed
 * connections and high latency.
 * @module
 */
import type { PeerId } from '../base/brands.ts';
import { clockOffsetText } from '../base/duration-text.ts';
import type { Clocks } from './clocks.ts';
import type { MemberNames } from './members/names.ts';
import type { Offender } from './members/offences.ts';
import { shortNameOf } from './members/reference.ts';
import type { PeerStatus } from './peer-status.ts';
import type { Peering } from './peering/peering.ts';

/** The parts of `Network` that the warnings use. */
export interface Links {
  peers(): readonly Pick<PeerStatus, 'peerId' | 'connected' | 'lineMs' | 'clockErrorMs'>[];
  readonly offences: { list(): readonly Offender[] };
  readonly peering: Pick<Peering, 'slowToGreet' | 'relayed'>;
  readonly clocks: Pick<Clocks, 'disputed'>;
  readonly names: Pick<MemberNames, 'list'>;
}

/**
 * Warn from this round-trip time on. A signature takes two round trips, and an election several.
 */
const SLOW_LINE_MS = 250;

/** Returns one sentence per warning, most with a remedy. */
export function linkWarnings(network: Links): readonly string[] {
  const peers = network.peers();
  const names = network.names.list();
  const called = (peer: PeerId): string => shortNameOf(names, peer);
  const slow = peers.flatMap(({ peerId, connected, lineMs }) =>
    connected && lineMs !== null && lineMs >= SLOW_LINE_MS
      ? [`${called(peerId)} (${Math.round(lineMs)} ms)`]
      : [],
  );
  const out = network.offences.list().map(({ peer, times, reason }) => {
    const often = times === 1 ? 'once' : `${times} times`;
    const what = `${called(peer)} was disconnected ${often} within the hour for what it sends`;
    return `${what} (${reason}): check or update it, or run bzzz roster remove ${peer}`;
  });
  for (const peer of network.peering.slowToGreet()) {
    const what = `${called(peer)} takes connections, but answers too slowly to be connected`;
    out.push(`${what}: look at its load, and at the line to it`);
  }
  for (const { peerId, clockErrorMs } of peers) {
    if (clockErrorMs === 0) continue;
    out.push(
      `the clock of ${called(peerId)} is ${clockOffsetText(clockErrorMs)} those of most members`,
    );
  }
  for (const [peer, aheadMs] of network.clocks.disputed()) {
    const what = `the clock of ${called(peer)} is ${clockOffsetText(aheadMs)} that of this host`;
    out.push(`${what}, and no majority says which is right: set both`);
  }
  const relayed = network.peering.relayed().map(called);
  if (relayed.length > 0) {
    const what = `this host reaches ${relayed.join(', ')} only by way of other hosts`;
    out.push(`${what}, as neither can dial the other: open port 4750/tcp on one of them`);
  }
  if (slow.length > 0) {
    const what = `from ${SLOW_LINE_MS} ms on, signatures and elections take longer`;
    out.push(`slow lines to ${slow.join(', ')}: ${what}; see bzzz peers`);
  }
  return out;
}
