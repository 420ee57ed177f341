/**
 * Implements `bzzz init` and `bzzz join`. Only those commands load this file, because its imports
 * would slow down the start of every other command.
 * @module
 */

import { parseDocument, stringify } from 'yaml';
import { toBzzzError } from '../base/errors.ts';
import { fileBytes, fileText } from '../base/file-text.ts';
import { parseInvitation } from '../roster/invitation.ts';
import type { Role } from '../roster/types.ts';
import { UserFile } from '../system/user-file.ts';
import { acceptInvitation, createCluster } from './cluster.ts';
import { createNode } from './creation.ts';
import { prepareDataDir } from './datadir.ts';
import { loadPeerId } from './identity.ts';

/** Creates or completes the data directory of a cluster's first member. */
export async function initNode(
  dir: string,
  cluster: string,
  nodeName: string,
  passphraseFile?: string,
): Promise<{
  readonly peerId: string;
  readonly cluster: string;
  readonly clusterId: string;
  readonly dataDir: string;
  readonly created: boolean;
}> {
  const paths = await prepareDataDir(dir);
  const { peerId, written } = await createNode(
    paths,
    (founder) => createCluster(paths, { cluster, founder, founderName: nodeName }),
    passphraseFile,
  );
  const { genesis, created } = written;
  const { name, clusterId } = genesis;
  return { peerId, cluster: name, clusterId, dataDir: dir, created };
}

/** Creates the data directory of an invited host. */
export async function joinNode(
  dir: string,
  text: string,
  passphraseFile?: string,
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
  const paths = await prepareDataDir(dir);
  const existed = (await loadPeerId(paths)) !== undefined;
  const { peerId } = await createNode(paths, () => acceptInvitation(paths, text), passphraseFile);
  // Write the cluster's name last. If it were left behind by a failed creation, it would block
  // joining another cluster.
  await nameCluster(paths.config, genesis.name);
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
  const text = saved && fileText(saved);
  if (text !== undefined && parseDocument(text).contents !== null) return;
  // Without a newline, a trailing comment would swallow the setting.
  const before = text === undefined || text === '' || text.endsWith('\n') ? text : `${text}\n`;
  const setting = stringify({ node: { cluster } });
  await file.write(fileBytes(`${before ?? ''}${setting}`, saved)).catch(fail);
}
