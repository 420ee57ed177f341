/**
 * Implements the control API's `init` (found a cluster) and `join` (join one with an invitation).
 * They write the same files to this daemon's data directory as `bzzz init` and `bzzz join` do when
 * no daemon is running.
 * @module
 */
import { BzzzError } from '../../base/errors.ts';
import type { EffectiveConfig } from '../../config/config.ts';
import { checkAgainstRoster } from '../../config/rules.ts';
import { parseInvitation } from '../../roster/invitation.ts';
import type { Role } from '../../roster/types.ts';
import type { SetupServices } from '../../schemas/services.ts';
import { dropInvitation } from '../../storage/cluster.ts';
import { dataDirPaths } from '../../storage/datadir.ts';
import { initNode, joinNode } from '../../storage/setup.ts';

/**
 * Creates the `init` and `join` handlers. If the cluster conflicts with this daemon's settings,
 * they throw BAD_CONFIG before writing anything. They also throw any error of {@link initNode} or
 * {@link joinNode}.
 * @param status returns whether the running node has been admitted (`member`) or not (`guest`);
 * null if no node is running.
 * @param supersede makes a running node restart with the options that `save` stores.
 */
export function setupHandlers(
  effective: EffectiveConfig,
  status: () => 'member' | 'guest' | null,
  supersede: <T>(save: () => Promise<T>) => Promise<T> = (save) => save(),
): SetupServices {
  const { dataDir, cluster: configured, nodeName: ownName, keyPassphraseFile } = effective.config;
  const checkSettings = (clusterName: string, role: Role | undefined): void => {
    // Skip the check if a node is running, because any cluster other than its own is rejected
    // anyway.
    if (status() === null) checkAgainstRoster(effective, { clusterName, role, isNew: true });
  };
  return {
    async init({ cluster = configured, nodeName = ownName, ...choices }) {
      if (cluster === undefined) {
        throw new BzzzError('BAD_USAGE', 'no cluster name specified', {
          hint: 'run `bzzz init --cluster NAME`',
        });
      }
      checkSettings(cluster, undefined);
      return initNode(dataDir, cluster, nodeName, keyPassphraseFile, choices);
    },
    async join(invitation, choices = {}) {
      const { genesis, token } = parseInvitation(invitation);
      checkSettings(genesis.name, token.role);
      const save = (): ReturnType<typeof joinNode> =>
        joinNode(dataDir, invitation, keyPassphraseFile, {
          ...choices,
          nodeName: ownName,
          isMember: status() === 'member',
        });
      const { existed: _, ...joined } = await (choices.admins ? supersede(save) : save());
      const running = status();
      if (running === 'member') await dropInvitation(dataDirPaths(dataDir));
      return { ...joined, running };
    },
  };
}
