/**
 * Implements `init` and `join` for the control API. They do the same to this daemon's data
 * directory as the CLI commands do when no daemon is running.
 * @module
 */
import { BzzzError } from '../../base/errors.ts';
import type { EffectiveConfig } from '../../config/config.ts';
import { checkAgainstRoster } from '../../config/rules.ts';
import { parseInvitation } from '../../roster/invitation.ts';
import type { Role } from '../../roster/types.ts';
import { dropInvitation } from '../../storage/cluster.ts';
import { dataDirPaths } from '../../storage/datadir.ts';
import { initNode, joinNode } from '../../storage/setup.ts';
import type { SetupServices } from '../schemas/services.ts';

/**
 * Creates the `init` and `join` handlers. They throw BAD_CONFIG, before writing anything, if the
 * cluster conflicts with this daemon's settings, and any error of {@link initNode} or
 * {@link joinNode}.
 * @param status the running node's membership; null if no node is running.
 */
export function setupHandlers(
  effective: EffectiveConfig,
  status: () => 'member' | 'guest' | null,
): SetupServices {
  const { dataDir, cluster: configured, nodeName: ownName } = effective.config;
  const checkSettings = (clusterName: string, role: Role | undefined): void => {
    // A running node rejects a different cluster by itself.
    if (status() === null) checkAgainstRoster(effective, { clusterName, role });
  };
  return {
    async init({ cluster = configured, nodeName = ownName }) {
      if (cluster === undefined) {
        throw new BzzzError('BAD_USAGE', 'no cluster is named', {
          hint: 'type `bzzz init --cluster NAME`',
        });
      }
      checkSettings(cluster, undefined);
      return initNode(dataDir, cluster, nodeName);
    },
    async join(invitation) {
      const { genesis, token } = parseInvitation(invitation);
      checkSettings(genesis.name, token.role);
      const { existed: _, ...joined } = await joinNode(dataDir, invitation);
      const running = status();
      if (running === 'member') await dropInvitation(dataDirPaths(dataDir));
      return { ...joined, running };
    },
  };
}
