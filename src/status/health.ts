/**
 * Computes the health of each component of a node, for `bzzz health`, `bzzz status` and the
 * metrics. The names of components and states are part of the API.
 * @module
 */
import { mainBackend } from '../base/switch.ts';
import { sentenceOf } from '../base/warning.ts';
import type { WarningId } from '../base/warning-ids.ts';
import type { HealthStatus } from '../dht/health.ts';
import { type HealthCheck, toHealthStatus } from '../dht/health.ts';
import type { Announcer } from '../net/announcer.ts';
import type { GossipProbe } from '../net/gossip-probe.ts';
import type { MemberNames } from '../net/members/names.ts';
import type { PeerStatus } from '../net/peer-status.ts';
import type { Node } from '../node/node.ts';
import { shortNameOf } from '../roster/reference.ts';
import { rosterBlocks } from './roster-blocks.ts';

type Finding = Pick<HealthCheck, 'status' | 'reason'>;

const HEALTHY: Finding = { status: 'healthy' };
const degraded = (reason: string): Finding => ({ status: 'degraded', reason });

/**
 * Returns the current health of every component. The record store reports the result of its last
 * probe.
 */
export function healthOf(node: Node): readonly HealthStatus[] {
  const wallMs = node.deps.clock.wallMs();
  const of = (component: string, finding: Finding, errors: number): HealthStatus =>
    toHealthStatus({ component, backend: 'real', ...finding, wallMs, errors });
  const { direct } = node.network;
  const tasks = node.leadership.taskHealth();
  return [
    of('network', network(node), direct.counters.faults + direct.counters.overloads),
    discovery(node, wallMs),
    announceHealth(node.network, wallMs),
    of('roster', roster(node), 0),
    of(
      'election',
      electionHealth(node),
      tasks.reduce((sum, task) => sum + task.errors, 0),
    ),
    node.records.backends.health,
    ...node.records.switched.map(({ health }) => health),
    of('mpc', mpc(node), 0),
  ];
}

function network({ network }: Node): Finding {
  if (network.addresses().length > 0) return HEALTHY;
  return { status: 'failed', reason: 'this host has no reachable address' };
}

/**
 * Reports the result of the last search for peers. If the network cannot locate missing members,
 * the status is `failed` for the backend `real`. It is only `degraded` for `hybrid`, which has a
 * local fallback.
 */
function discovery({ network }: Node, now: number): HealthStatus {
  const { choice, live, failure } = network.discovery;
  const backend = mainBackend(choice.state);
  const { last } = live;
  const peers = network.peers();
  const missing = peers.filter((peer) => !peer.connected).length;
  const away = `not connected to ${missing} of ${peers.length} other hosts`;
  const found: Finding =
    failure !== undefined
      ? { status: backend === 'real' ? 'failed' : 'degraded', reason: failure }
      : missing === 0
        ? HEALTHY
        : degraded(away);
  return toHealthStatus({
    component: 'discovery',
    backend,
    ...found,
    wallMs: last?.wallMs ?? now,
    ms: last?.ms,
    errors: live.errors,
  });
}

/** Gossip counts as degraded after this many consecutive announcements were not acknowledged. */
const MAX_UNACKNOWLEDGED = 2;

/**
 * Reports the health of gossip. Every host gossips announcements of its state, and each
 * announcement names one member that must acknowledge it. This also checks that the
 * announcements of connected members keep arriving.
 */
function announceHealth(network: AnnounceView, now: number): HealthStatus {
  const { announcer, gossip, names } = network;
  const { roundTripMs, answeredAt, silent, missed } = announcer.probe.state;
  const connected = network.peers().filter((peer) => peer.connected);
  const quiet = connected.filter((peer) => !peer.fresh).length;
  const since = answeredAt === undefined ? '' : ` since ${new Date(answeredAt).toISOString()}`;
  const named = [...new Set(silent)].map((peer) => shortNameOf(names.list(), peer)).join(', ');
  const finding =
    silent.length >= MAX_UNACKNOWLEDGED
      ? degraded(
          `no announcement from this host was acknowledged${since}: ${named} did not respond`,
        )
      : quiet > 0
        ? degraded(`no recent announcement from ${quiet} of ${connected.length} connected hosts`)
        : HEALTHY;
  return toHealthStatus({
    component: 'announce',
    backend: 'real',
    ...finding,
    wallMs: answeredAt ?? now,
    ms: roundTripMs,
    errors: announcer.counters.forged + gossip.counters.rejected + missed,
  });
}

/** The parts of the network that `announceHealth` reads. */
interface AnnounceView {
  peers(): readonly Pick<PeerStatus, 'connected' | 'fresh'>[];
  readonly announcer: Pick<Announcer, 'counters'> & { readonly probe: Pick<GossipProbe, 'state'> };
  readonly gossip: { readonly counters: { readonly rejected: number } };
  readonly names: Pick<MemberNames, 'list'>;
}

/** These states last until an operator acts, so their reasons include the remedy. */
const PERMANENT: readonly WarningId[] = [
  'invitation',
  'cluster-mismatch',
  'awaiting-approval',
  'removed',
  'election-stopped',
];

/** The reasons that the readiness probe reports. */
export const unreadyReasons = (node: Node): readonly string[] =>
  node.unready().map((one) => (PERMANENT.includes(one.id) ? sentenceOf(one) : one.text));

function roster(node: Node): Finding {
  const { status } = node.roster;
  if (status === 'member') {
    const [block] = rosterBlocks(node);
    return block === undefined ? HEALTHY : degraded(block.text);
  }
  const failed = status === 'removed' || (node.clusterMismatch ?? node.joinRefusal) !== undefined;
  return { status: failed ? 'failed' : 'degraded', reason: unreadyReasons(node).join('; ') };
}

/**
 * Without a majority of the voters the election is degraded. The node stays ready, because signing
 * needs no leader.
 */
export function electionHealth({
  leadership,
  roster,
  abstention,
}: Pick<Node, 'leadership' | 'roster' | 'abstention'>): Finding {
  if (abstention?.stage !== undefined) return degraded(abstention.reason);
  if (!leadership.isEnabled) {
    const alone = roster.view.voters.length === 1;
    return alone ? HEALTHY : degraded('elections are disabled, so the roster cannot change');
  }
  const { status, reason = '' } = leadership.election.health();
  if (status !== 'healthy') return { status, reason };
  const reasons = leadership.taskHealth().flatMap((task) => task.reason ?? []);
  return reasons.length === 0 ? HEALTHY : degraded(reasons.join('; '));
}

function mpc({ party, readiness }: Node): Finding {
  const reasons = [
    ...party.unready().map(({ text }) => text),
    ...readiness.failedChecks().map(({ reason }) => reason),
  ];
  return reasons.length === 0 ? HEALTHY : degraded(reasons.join('; '));
}
