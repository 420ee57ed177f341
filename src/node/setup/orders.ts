/**
 * Carries out `init` and `join` for clients of the control API, on the data directory of this
 * daemon, as the commands do by themselves where no daemon runs.
 * @module
 */
import { BzzzError } from '../../base/errors.ts';
import type { Effective } from '../../config/config.ts';
import { checkAgainstRoster } from '../../config/rules.ts';
import { parseInvitation } from '../../roster/invitation.ts';
import type { Role } from '../../roster/types.ts';
import { dropInvitation } from '../../storage/cluster.ts';
import { dataDirPaths } from '../../storage/datadir.ts';
import { initNode, joinNode } from '../../storage/setup.ts';
import type { SetupServices } from '../schemas/services.ts';

/**
 * @param standing what the running node is to its cluster; null while there is none.
 * @throws by its calls: BAD_CONFIG, before anything is written, for a cluster with which this
 * daemon could not go on under its settings; what {@link initNode} and {@link joinNode} throw.
 */
export function setupOrders(
  effective: Effective,
  standing: () => 'member' | 'guest' | null,
): SetupServices {
  const { dataDir, cluster: configured, nodeName: ownName } = effective.config;
  const mustSuit = (clusterName: string, role: Role | undefined): void => {
    // A node that runs refuses another cluster by itself.
    if (standing() === null) checkAgainstRoster(effective, { clusterName, role });
  };
  return {
    async init({ cluster = configured, nodeName = ownName }) {
      if (cluster === undefined) {
        throw new BzzzError('BAD_USAGE', 'no cluster is named', {
          hint: 'type `bzzz init --cluster NAME`',
        });
      }
      mustSuit(cluster, undefined);
      return initNode(dataDir, cluster, nodeName);
    },
    async join(invitation) {
      const { genesis, token } = parseInvitation(invitation);
      mustSuit(genesis.name, token.role);
      const { existed: _, ...joined } = await joinNode(dataDir, invitation);
      const running = standing();
      if (running === 'member') await dropInvitation(dataDirPaths(dataDir));
      return { ...joined, running };
    },
  };
}
