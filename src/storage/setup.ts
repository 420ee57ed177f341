/**
 * Implements `bzzz init` and `bzzz join`. Only those commands load this file, because its imports
 * would slow down the start of every other command.
 * @module
 */

import { parseDocument, stringify } from 'yaml';
import { BzzzError, toBzzzError } from '../base/errors.ts';
import { fileBytes, fileText } from '../base/file-text.ts';
import { parseInvitation } from '../roster/invitation.ts';
import type { Role } from '../roster/types.ts';
import { UserFile } from '../system/user-file.ts';
import { acceptInvitation, createCluster, requireSameCluster } from './cluster.ts';
import { createNode } from './creation.ts';
import { dataDirPaths, exists, prepareDataDir } from './datadir.ts';
import { loadPeerId } from './identity.ts';
import {
  checkRepeated,
  forJoining,
  NO_SETUP,
  type PendingSetup,
  planSetup,
  type SetupChoices,
  savePendingSetup,
} from './pending-setup.ts';

/** Writes nothing, so that invalid choices leave no partial node behind. */
async function plan(
  dir: string,
  name: string,
  choices: SetupChoices,
): Promise<PendingSetup | undefined> {
  const peerId = choices.recovery && (await loadPeerId(dataDirPaths(dir)));
  return planSetup(choices, { name, peerId });
}

/** Creates or completes the data directory of a cluster's first member. */
export async function initNode(
  dir: string,
  cluster: string,
  nodeName: string,
  passphraseFile?: string,
  choices: SetupChoices = {},
): Promise<{
  readonly peerId: string;
  readonly cluster: string;
  readonly clusterId: string;
  readonly dataDir: string;
  readonly created: boolean;
}> {
  const hosts = choices.recovery?.map(({ host }) => host) ?? [];
  const repeated = hosts.find((host, i) => hosts.indexOf(host) < i);
  if (repeated !== undefined) {
    throw new BzzzError('BAD_REQUEST', `recovery list: ${repeated} is listed twice`, {
      hint: 'delete its old line; a new cluster needs one line for each host',
    });
  }
  const setup = await plan(dir, nodeName, choices);
  const paths = await prepareDataDir(dir);
  const { peerId, written } = await createNode(
    paths,
    async (founder) => {
      const made = await createCluster(paths, { cluster, founder, founderName: nodeName });
      if (made.created) await savePendingSetup(paths, { ...(setup ?? NO_SETUP), isFounding: true });
      else if (setup) await checkRepeated(paths, setup);
      return made;
    },
    passphraseFile,
  );
  const { genesis, created } = written;
  const { name, clusterId } = genesis;
  return { peerId, cluster: name, clusterId, dataDir: dir, created };
}

/**
 * Creates the data directory of an invited host.
 * @param options the choices, the name that this host must have in the recovery list, and whether
 * it is known to be a member.
 */
export async function joinNode(
  dir: string,
  text: string,
  passphraseFile?: string,
  options?: SetupChoices & { readonly nodeName: string; readonly isMember?: boolean },
): Promise<{
  readonly peerId: string;
  readonly cluster: string;
  readonly clusterId: string;
  readonly role: Role;
  readonly expiresAt: string;
  readonly dataDir: string;
  /** Whether the directory already held a node of this cluster. */
  readonly existed: boolean;
}> {
  // Parse first, so that an invalid invitation leaves no partial node behind.
  const { genesis, token } = parseInvitation(text);
  // Check the cluster before the options, which are meaningless for another cluster. A genesis
  // without an identity is left from an interrupted creation.
  if (await exists(dataDirPaths(dir).identityKey))
    await requireSameCluster(await prepareDataDir(dir), genesis);
  const planned = options && (await plan(dir, options.nodeName, options));
  const setup = planned && forJoining(planned);
  const paths = await prepareDataDir(dir);
  const existed = (await loadPeerId(paths)) !== undefined;
  const writeCluster = async (): Promise<void> => {
    // The options can be corrected until the host is admitted, which deletes the invitation.
    const wasAdmitted =
      options?.isMember || ((await exists(paths.genesis)) && !(await exists(paths.invitation)));
    if (setup && wasAdmitted) await checkRepeated(paths, setup);
    await acceptInvitation(paths, text);
    if (setup && !wasAdmitted) await savePendingSetup(paths, setup);
  };
  const { peerId } = await createNode(paths, writeCluster, passphraseFile);
  // Write the cluster's name last. If it were left behind by a failed creation, it would block
  // joining another cluster. A file that a daemon has used is never recreated, because its other
  // settings would be lost unnoticed.
  if (!(await exists(paths.configLoaded))) await nameCluster(paths.config, genesis.name);
  return {
    peerId,
    cluster: genesis.name,
    clusterId: genesis.clusterId,
    role: token.role,
    expiresAt: new Date(token.expiresAt).toISOString(),
    dataDir: dir,
    existed,
  };
}

/** Writes the cluster's name to the configuration file, unless that file already has settings. */
async function nameCluster(path: string, cluster: string): Promise<void> {
  const fail = (thrown: unknown): never => {
    throw toBzzzError(thrown, 'DISK_FAILED');
  };
  await using file = await UserFile.lock(path, { mode: 0o600, force: true }).catch(fail);
  const saved = await file.read().catch(fail);
  const text = saved && fileText(saved, `configuration file ${path}`, 'BAD_CONFIG');
  if (text !== undefined && parseDocument(text).contents !== null) return;
  // Without a newline, a trailing comment would swallow the setting.
  const before = text === undefined || text === '' || text.endsWith('\n') ? text : `${text}\n`;
  const setting = stringify({ node: { cluster } });
  await file.write(fileBytes(`${before ?? ''}${setting}`, saved)).catch(fail);
}
