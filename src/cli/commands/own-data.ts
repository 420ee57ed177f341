/**
 * Whose node a command is about that works without a daemon: this user's, or that of the service.
 * @module
 */
import { BzzzError } from '../../base/errors.ts';
import { type EffectiveConfig, isGiven } from '../../config/config.ts';
import {
  hasIdentity,
  hasService,
  isNodeNamed,
  SYSTEM,
} from '../../node/control-socket/find-socket.ts';
import type { Context } from '../terminal/context.ts';

/**
 * @param command for the hint, such as `restore FILE`.
 * @returns the settings of this user's node.
 * @throws BAD_USAGE where the service is installed and neither a directory was named nor this user
 * has a node: a second one, in the user's home, would serve nobody.
 */
export async function ownSettings(context: Context, command: string): Promise<EffectiveConfig> {
  const effective = await context.settings();
  if (isGiven(effective, 'dataDir') || (await hasIdentity(effective.config.dataDir))) {
    return effective;
  }
  if (!(await hasService())) return effective;
  const env = `BZZZ_DATA_DIR=${SYSTEM.dataDir} BZZZ_CONFIG=${SYSTEM.config}`;
  throw new BzzzError('BAD_USAGE', 'the node of this host is that of the service', {
    why: `its data directory is ${SYSTEM.dataDir}, and you have no node of your own`,
    hint: `once the service has stopped: sudo -u bzzz env ${env} bzzz ${command}`,
  });
}

export interface ShownSettings {
  readonly effective: EffectiveConfig;
  /** Whether they are those of the service. */
  readonly isOfService: boolean;
}

/**
 * The settings of the node that this user's other commands go to: of the service, if it is
 * installed, the user has no node and names none.
 */
export async function settingsToShow(
  context: Context,
  isInstalled: () => Promise<boolean> = hasService,
  service: Readonly<Record<'dataDir' | 'config' | 'groupSocket', string>> = SYSTEM,
): Promise<ShownSettings> {
  const effective = await context.settings();
  const isNamed = isNodeNamed(effective) || isGiven(effective, 'configFile');
  const isOwn = isNamed || (await hasIdentity(effective.config.dataDir));
  if (isOwn || !(await isInstalled())) return { effective, isOfService: false };
  // As in its unit. The variables of this shell do not reach it.
  const env = {
    BZZZ_DATA_DIR: service.dataDir,
    BZZZ_CONFIG: service.config,
    BZZZ_GROUP_SOCKET: service.groupSocket,
  };
  return { effective: await context.settings(env), isOfService: true };
}
