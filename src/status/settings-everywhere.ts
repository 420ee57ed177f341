/**
 * Settings that should be the same on every host, by the announcements of connected members.
 * @module
 */
import {
  compareSettings,
  driftWarnings,
  type HostSettings,
  type SettingComparison,
} from '../config/shared.ts';
import { shortNameOf } from '../net/members/reference.ts';
import type { Node } from '../node/node.ts';
import type { SettingsEverywhereDocument } from '../node/schemas/setting-schemas.ts';

type Watched = Pick<Node, 'network'>;

/** This host and all other members. Of one that is away nobody knows what its next start brings. */
function hostsOf({ network }: Watched): readonly HostSettings[] {
  const { peerId, settings } = network.announcer.self();
  const others = network.peers().map(({ peerId: peer, fresh, announcement }) => ({
    peerId: peer,
    settings: fresh ? announcement?.settings : undefined,
  }));
  return [{ peerId, settings }, ...others];
}

export const differingSettings = (node: Watched): readonly SettingComparison[] =>
  compareSettings(hostsOf(node)).filter(({ same }) => !same);

/** For `bzzz config diff`. */
export function settingsEverywhere(node: Watched): SettingsEverywhereDocument {
  const hosts = hostsOf(node);
  const unknown = hosts.flatMap(({ peerId, settings }) => (settings === undefined ? peerId : []));
  return { settings: compareSettings(hosts), unknown };
}

/** For `bzzz status`. */
export function settingWarnings(node: Watched): readonly string[] {
  const names = node.network.names.list();
  return driftWarnings(differingSettings(node), (peer) => shortNameOf(names, peer));
}
