/**
 * Detects configuration drift. Some settings should be equal on all hosts. Members include these
 * settings in the announcements that they gossip, and this file compares them.
 * @module
 */

import type { Warning } from '../base/warning.ts';
import {
  compareSettings,
  driftWarnings,
  type HostSettings,
  type SettingComparison,
} from '../config/shared.ts';
import type { Node } from '../node/node.ts';
import { shortNameOf } from '../roster/reference.ts';
import type { ClusterSettingsResponse } from '../schemas/setting-schemas.ts';

type NodeView = Pick<Node, 'network'>;

/**
 * Returns the settings of every member. Those of an offline host are unknown, because they may
 * change before it restarts.
 */
function hostsOf({ network }: NodeView): readonly HostSettings[] {
  const { peerId, settings } = network.announcer.self();
  const others = network.peers().map(({ peerId: peer, fresh, announcement }) => ({
    peerId: peer,
    settings: fresh ? announcement?.settings : undefined,
  }));
  return [{ peerId, settings }, ...others];
}

export const differingSettings = (node: NodeView): readonly SettingComparison[] =>
  compareSettings(hostsOf(node)).filter(({ same }) => !same);

/** Returns the response for `bzzz config diff`. */
export function clusterSettings(node: NodeView): ClusterSettingsResponse {
  const hosts = hostsOf(node);
  const unknown = hosts.flatMap(({ peerId, settings }) => (settings === undefined ? peerId : []));
  return { settings: compareSettings(hosts), unknown };
}

/** Returns the warnings for `bzzz status`. */
export function settingWarnings(node: NodeView): readonly Warning[] {
  const names = node.network.names.list();
  return driftWarnings(differingSettings(node), (peer) => shortNameOf(names, peer));
}
