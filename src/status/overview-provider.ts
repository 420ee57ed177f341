/**
 * Gathers the state of a running node and passes it to `overviewOf`, which builds the cluster
 * overview for `bzzz top` and the web UI.
 * @module
 */

import type { PeerId } from '../base/brands.ts';
import { BzzzError } from '../base/errors.ts';
import { olderThan } from '../mpc/keys/key-age.ts';
import { isReady } from '../net/peer-status.ts';
import { memoizedAvailability } from '../node/key-availability.ts';
import type { Node } from '../node/node.ts';
import type { OverviewResponse } from '../schemas/overview-schemas.ts';
import type { LeaderResponse } from '../schemas/schemas.ts';
import { healthOf } from './health.ts';
import { memberChangeFacts } from './member-change-facts.ts';
import { leaderOf, peersOf, rosterOf } from './member-views.ts';
import type { Viewer } from './overview/member-changes.ts';
import { limitedOverview, type OverviewInput, overviewOf } from './overview/overview.ts';
import { RecentAuditEvents } from './overview/recent-events.ts';
import { pendingApprovalsOf } from './pending-approvals.ts';
import { progressOf } from './step-facts.ts';
import { type WarningContext, warningsOf } from './warnings.ts';

export function overviewProvider(
  context: WarningContext,
): (
  viewer: Viewer,
  find?: string,
  maySeeKey?: (keyId: string) => boolean,
) => Promise<OverviewResponse> {
  const { node, settings } = context;
  const { party, roster, network, backends, deps } = node;
  const events = new RecentAuditEvents(
    (query) => node.audit.reader.page(query),
    () => deps.clock.wallMs(),
    ['key.signed', 'backend.switched'],
  );
  const availability = memoizedAvailability();
  return async (viewer, find, maySeeKey) => {
    const peers = network.peers();
    const silent = new Map(peers.map(({ peerId, silentMs }) => [peerId, silentMs]));
    const pending = pendingApprovalsOf(node);
    const progress = progressOf(node);
    const working = peers
      .filter((peer) => isReady({ ...peer, clockErrorMs: 0 }))
      .map(({ peerId }) => peerId);
    const { keyMaxAge } = settings.effective.config;
    const overdue = olderThan(party.keyAges(), keyMaxAge);
    const input: OverviewInput = {
      working: new Set(node.acceptsSessions() ? [roster.self, ...working] : working),
      self: roster.self,
      version: deps.version,
      wallMs: deps.clock.wallMs(),
      find,
      uptimeMs: deps.clock.now() - node.startedAt,
      unready: node.unready(),
      learner: node.learner,
      roster: rosterOf(node),
      peers: peersOf(node),
      leader: leaderIfAny(node),
      isUnverified: (keyId) => party.key(keyId).unverifiedHolders !== undefined,
      overdue: new Set(overdue.map(({ keyId }) => keyId)),
      silentMs: (peerId) =>
        silent.get(peerId as PeerId) ?? network.presence.goneMs(peerId as PeerId),
      keys: party.keySummaries(),
      sessions: pending.sessions,
      userRequests: pending.userRequests,
      warnings: await warningsOf(context, progress, pending),
      memberChanges: await memberChangeFacts(node, progress, viewer),
      auditEvents: await events.newest(),
      health: healthOf(node),
      metrics: backends.metrics(),
    };
    return maySeeKey ? limitedOverview(input, maySeeKey) : overviewOf(input, availability);
  };
}

function leaderIfAny(node: Node): LeaderResponse | undefined {
  try {
    return leaderOf(node);
  } catch (thrown) {
    if (thrown instanceof BzzzError && thrown.code === 'NO_LEADER') return undefined;
    throw thrown;
  }
}
