/**
 * Decides which node a command applies to when it works without a daemon: the user's own node, or
 * the system service that the Debian package installs.
 * @module
 */
import { stat } from 'node:fs/promises';
import { BzzzError } from '../../base/errors.ts';
import { type Config, type EffectiveConfig, isGiven } from '../../config/config.ts';
import {
  hasIdentity,
  hasService,
  isNodeNamed,
  SYSTEM,
} from '../../node/control-socket/find-socket.ts';
import { exists } from '../../storage/datadir.ts';
import type { Context } from '../terminal/context.ts';

/**
 * Returns the settings of this user's node.
 * @param command the command line for the hint, such as `restore FILE`.
 * @throws BAD_USAGE if the service is installed, no data directory was given, and the user has no
 * node. The command would otherwise create a useless second node in the user's home directory.
 */
export async function ownSettings(context: Context, command: string): Promise<EffectiveConfig> {
  const effective = await context.settings();
  if (isGiven(effective, 'dataDir') || (await hasIdentity(effective.config.dataDir))) {
    return effective;
  }
  if (!(await hasService())) return effective;
  const env = `BZZZ_DATA_DIR=${SYSTEM.dataDir} BZZZ_CONFIG=${SYSTEM.config}`;
  throw new BzzzError('BAD_USAGE', 'bzzz runs as a system service on this host', {
    why: `the service uses ${SYSTEM.dataDir}, and your user has no data directory of its own`,
    hint: `stop the service, then run: sudo -u bzzz env ${env} bzzz ${command}`,
  });
}

export interface RestoreTarget {
  readonly config: Config;
  /** Must be called once the inputs are open, and before the data directory is touched. */
  becomeOwner(): void;
}

/**
 * Like {@link ownSettings}, but lets root restore the system service. Root opens the inputs, and
 * then permanently drops its privileges, so it never writes in a directory that another user
 * controls.
 */
export async function restoreTarget(context: Context, command: string): Promise<RestoreTarget> {
  const service = await serviceSettingsOfRoot(context);
  if (service === undefined || !(await exists(SYSTEM.dataDir)))
    return { config: (await ownSettings(context, command)).config, becomeOwner() {} };
  const { uid, gid } = await stat(SYSTEM.dataDir);
  const becomeOwner = (): void => {
    process.setgroups?.([gid]);
    process.setgid?.(gid);
    process.setuid?.(uid);
  };
  const { openServicePassphrase } = await import('../service/systemd.ts');
  const keyPassphraseFile =
    (await context.settings()).config.keyPassphraseFile ??
    (await openServicePassphrase(uid)) ??
    service.config.keyPassphraseFile;
  return { config: { ...service.config, keyPassphraseFile }, becomeOwner };
}

/** Returns the settings of the system service, if root runs the command and it applies to the service. */
export async function serviceSettingsOfRoot(
  context: Context,
): Promise<EffectiveConfig | undefined> {
  const shown = process.getuid?.() === 0 ? await settingsToShow(context) : undefined;
  return shown?.isOfService ? shown.effective : undefined;
}

export interface ShownSettings {
  readonly effective: EffectiveConfig;
  /** Whether these are the settings of the system service. */
  readonly isOfService: boolean;
}

/**
 * Returns the settings of the node that this user's other commands would connect to. That is the
 * system service if it is installed, the user has no node of their own, and no setting selects
 * another node.
 */
export async function settingsToShow(
  context: Context,
  isInstalled: () => Promise<boolean> = hasService,
  service: ServicePaths = SYSTEM,
): Promise<ShownSettings> {
  const effective = await context.settings();
  const isNamed = isNodeNamed(effective) || isGiven(effective, 'configFile');
  const isOwn = isNamed || (await hasIdentity(effective.config.dataDir));
  if (isOwn || !(await isInstalled())) return { effective, isOfService: false };
  return { effective: await context.settings(serviceEnv(service)), isOfService: true };
}

type ServicePaths = Readonly<Record<'dataDir' | 'config' | 'groupSocket', string>>;

/** The environment of the systemd unit. This shell's variables do not affect the service. */
export const serviceEnv = (service: ServicePaths = SYSTEM): Record<string, string> => ({
  BZZZ_DATA_DIR: service.dataDir,
  BZZZ_CONFIG: service.config,
  BZZZ_GROUP_SOCKET: service.groupSocket,
});
